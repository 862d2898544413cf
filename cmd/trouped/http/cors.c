/* cors.c - checks the Host and Origin headers of a request, responds to CORS preflights, and adds
 * the CORS response headers. */
#include "cmd/trouped/http/cors.h"

#include <string.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"

/* The value of Access-Control-Expose-Headers. "*" lets scripts read any header, including an
 * application's own. Troupe's headers are also listed by name, for browsers that do not support
 * "*". */
#define EXPOSED                                                                        \
	"ETag, Location, Allow, Retry-After, WWW-Authenticate, X-Position, X-Parked, " \
	"Idempotent-Replayed, *"

static bool cors_header_is(const struct td_parser *head, enum td_header header, const char *value)
{
	return head->known[header] != NULL && strcmp(head->known[header], value) == 0;
}

static bool cors_reads(const struct td_parser *head)
{
	return strcmp(head->method, "GET") == 0 || strcmp(head->method, "HEAD") == 0;
}

void td_cors_begin(struct td_request *request)
{
	const struct td_parser *head = &request->head;
	const char *origin = head->known[TD_HEADER_ORIGIN];
	struct td_cors *cors = &request->cors;
	*cors = (struct td_cors){0};
	if (origin == NULL) {
		/* Images, scripts, frames and links send no Origin. A prefetch may even send
		 * Sec-Fetch-Site: none. */
		cors->foreign = cors_header_is(head, TD_HEADER_FETCH_SITE, "cross-site") ||
				cors_header_is(head, TD_HEADER_FETCH_SITE, "same-site") ||
				(cors_header_is(head, TD_HEADER_FETCH_SITE, "none") &&
					td_fields_find(head->headers, "Sec-Purpose") != NULL);
		return;
	}
	/* Behind a proxy that rewrites Host, Origin differs from Host, so only Sec-Fetch-Site shows
	 * that the request comes from one of the node's own pages. */
	bool own = td_origins_same(origin, head->known[TD_HEADER_HOST]) ||
		   (cors_reads(head) && cors_header_is(head, TD_HEADER_FETCH_SITE, "same-origin"));
	cors->allowed = td_origins_find(&request->server->options.origins, origin);
	cors->foreign = !own && cors->allowed == NULL;
}

/* Every browser names Gecko in User-Agent; programs that only say "Mozilla" do not. */
static bool cors_is_browser(const struct td_parser *head)
{
	const char *agent = head->known[TD_HEADER_USER_AGENT];
	return head->known[TD_HEADER_ORIGIN] != NULL || head->known[TD_HEADER_FETCH_SITE] != NULL ||
	       (agent != NULL && strstr(agent, "Gecko") != NULL);
}

static bool cors_admit_host(struct td_request *request, const char *host)
{
	const struct td_http_server_options *options = &request->server->options;
	const struct td_sender sender = {.browser = cors_is_browser(&request->head),
		.loopback = td_caller_is_loopback(&request->conn->auth_state.caller),
		.verified =
			request->conn->base.stream.tls != NULL || td_auth_required(options->auth)};
	if (host == NULL || td_origins_allow_host(&options->origins, host, sender)) {
		return true;
	}
	/* Load balancers send health checks with a Host header of their own. */
	if (!sender.browser && td_health_is_path(request->path)) {
		request->cors.unknown_host = true;
		return true;
	}
	troupe_http_fail(&request->http, 403,
		"the host \"%.200s\" is not allowed; if it is a name of this node, add it without "
		"its port to --allowed-hosts",
		host);
	return false;
}

/* A target in absolute form names the host a second time (RFC 9112, 3.2.2). */
static const char *cors_target_host(struct td_request *request)
{
	const char *target = request->head.path;
	const char *host = target == request->path ? NULL : strstr(target, "://");
	return host == NULL ? NULL
			    : rt_arena_copy(&request->arena, host + 3, strcspn(host + 3, "/"));
}

static bool cors_reject(struct td_request *request)
{
	const char *origin = request->head.known[TD_HEADER_ORIGIN];
	const char *host = request->head.known[TD_HEADER_HOST];
	troupe_http_fail(&request->http, 403,
		"a page of %.100s may not %s here, which is Host %.100s; add its origin to "
		"--allowed-origins%s",
		origin != NULL ? origin : "another origin",
		cors_reads(&request->head) ? "read" : "write", host != NULL ? host : "(none)",
		origin == NULL
			? ", and let it use CORS (fetch, or the attribute crossorigin)"
			: ", or let a proxy in between pass on the Host that the browser sent, "
			  "with its port (nginx: proxy_set_header Host $http_host)");
	return false;
}

static void cors_preflight(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	const char *headers = request->head.known[TD_HEADER_CORS_HEADERS];
	if (request->cors.allowed == NULL) {
		troupe_http_fail(http, 403,
			"the origin %.200s is not allowed; add it to --allowed-origins",
			request->head.known[TD_HEADER_ORIGIN]);
		return;
	}
	troupe_http_header(
		http, "Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE");
	troupe_http_header(http, "Access-Control-Allow-Headers", headers != NULL ? headers : "");
	troupe_http_header(http, "Access-Control-Max-Age", "600");
	troupe_http_header(http, "Vary", "Access-Control-Request-Headers");
	if (td_fields_find(request->head.headers, "Access-Control-Request-Private-Network") !=
		NULL) {
		troupe_http_header(http, "Access-Control-Allow-Private-Network", "true");
	}
	troupe_http_respond(http, 204, NULL);
}

bool td_cors_admit(struct td_request *request)
{
	const struct td_parser *head = &request->head;
	if (!cors_admit_host(request, head->known[TD_HEADER_HOST]) ||
		(head->path != request->path &&
			!cors_admit_host(request, cors_target_host(request)))) {
		return false;
	}
	if (head->known[TD_HEADER_CORS_METHOD] != NULL && head->known[TD_HEADER_ORIGIN] != NULL &&
		strcmp(head->method, "OPTIONS") == 0) {
		cors_preflight(request);
		return false;
	}
	if (!request->cors.foreign || td_auth_required(request->server->options.auth)) {
		return true;
	}
	/* Allow navigation by a link: the linking page cannot read the response, and
	 * td_http_submit_call rejects any command. */
	return (cors_reads(head) && cors_header_is(head, TD_HEADER_FETCH_DEST, "document")) ||
	       cors_reject(request);
}

bool td_cors_admit_write(struct td_request *request)
{
	return !request->cors.foreign || request->http.want != AC_EXCHANGE_NOTHING ||
	       request->head.known[TD_HEADER_ORIGIN] == NULL || cors_reads(&request->head) ||
	       cors_reject(request);
}

void td_cors_add_headers(const struct td_request *request, struct pr_buffer *out)
{
	if (request->server->options.origins.origin_count > 0) {
		pr_buffer_str(out, "Vary: Origin\r\n");
	}
	if (request->cors.allowed != NULL) {
		pr_buffer_str(out, "Access-Control-Allow-Origin: ");
		pr_buffer_str(out, request->cors.allowed);
		pr_buffer_str(out, "\r\nAccess-Control-Expose-Headers: " EXPOSED "\r\n");
	}
}
