/* pages.c - embeds the files of web/ in the program, and serves them with an ETag and a content
 * security policy. */
#include "cmd/trouped/http/pages.h"

#include <stdio.h>
#include <string.h>

#include "actors/catalog/declared.h"
#include "actors/catalog/example_names.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/route_groups.h"
#include "runtime/base/hash.h"

#define OWN_PAGES "cmd/trouped/http/web/" /* all other files belong to the examples */

/* Pages show untrusted data, so the Content-Security-Policy lets them load only this node's
 * files, and call only this node and the providers of logins. */
#define POLICY                                                                      \
	"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " \
	"connect-src 'self'"
#define POLICY_END "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

struct page {
	const char *path;
	const unsigned char *data;
	size_t size;
};
/* The build generates pages.inc. It embeds each file, and defines `pages`, which ends with a NULL
 * path. */
#include "cmd/trouped/http/pages.inc"

static const char *pages_type_of(const char *name)
{
	static const char *const known[][2] = {{".html", "text/html; charset=utf-8"},
		{".css", "text/css; charset=utf-8"}, {".js", "text/javascript; charset=utf-8"},
		{".svg", "image/svg+xml"}, {".json", "application/json"}, {".png", "image/png"},
		{".txt", "text/plain; charset=utf-8"}};
	const char *dot = strrchr(name, '.');
	for (size_t i = 0; dot != NULL && i < sizeof(known) / sizeof(known[0]); i++) {
		if (strcmp(dot, known[i][0]) == 0) {
			return known[i][1];
		}
	}
	return "application/octet-stream";
}

/* The examples count as loaded even if --routes has turned their routes off: their pages are then
 * served, and explain why they do not work. */
bool td_pages_have_examples(const struct td_http_server *server)
{
	/* The examples are registered before any other type, so if they are loaded, the first type
	 * is an example's. */
	const struct ac_registry *registry = server->options.registry;
	return ac_example_state_of_type(registry, ac_registry_known_at(registry, 0)) !=
	       AC_EXAMPLE_NONE;
}

static const struct page *pages_find(const char *path)
{
	const char *name = path + 1; /* skips the leading slash */
	name = name[0] == '\0' ? "index" : name;
	size_t size = strlen(name);
	for (const struct page *page = pages; page->path != NULL; page++) {
		const char *file = strrchr(page->path, '/') + 1;
		if (strncmp(file, name, size) == 0 &&
			(file[size] == '\0' || strcmp(file + size, ".html") == 0)) {
			return page;
		}
	}
	return NULL;
}

bool td_pages_show(struct td_request *request, const char *path)
{
	struct troupe_http *http = &request->http;
	const struct page *page =
		(request->server->groups & TD_GROUP_PAGES) != 0 ? pages_find(path) : NULL;
	if (page == NULL || (!rt_bytes_has_prefix(rt_bytes_str(page->path), OWN_PAGES) &&
				    !td_pages_have_examples(request->server))) {
		return false;
	}
	char tag[24];
	snprintf(tag, sizeof(tag), "\"%016llx\"",
		(unsigned long long)rt_hash(page->data, page->size));
	troupe_http_header(http, "ETag", tag);
	troupe_http_header(http, "Cache-Control", "no-cache"); /* always revalidate */
	struct pr_buffer policy = {0};
	pr_buffer_str(&policy, POLICY);
	td_issuers_print_origins(td_auth_issuers(request->server->options.auth), &policy);
	pr_buffer_add(&policy, POLICY_END, sizeof(POLICY_END));
	troupe_http_header(
		http, "Content-Security-Policy", policy.failed ? POLICY POLICY_END : policy.data);
	pr_buffer_clear(&policy);
	troupe_http_header(http, "X-Content-Type-Options", "nosniff");
	troupe_http_header(http, "Referrer-Policy", "no-referrer");
	const char *has = request->head.known[TD_HEADER_IF_NONE_MATCH];
	if (has != NULL && strstr(has, tag) != NULL) {
		troupe_http_respond(http, 304, NULL);
	} else {
		troupe_http_respond_text(
			http, 200, pages_type_of(page->path), (const char *)page->data, page->size);
	}
	return true;
}
