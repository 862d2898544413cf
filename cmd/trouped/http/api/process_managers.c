/* process_managers.c - the routes that control the process managers (sagas) of workers: `troupe
 * process` over HTTP. */
#include <ctype.h>
#include <string.h>

#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

bool td_processes_check_event(struct td_request *request, const char *text)
{
	size_t shard = strspn(text, "0123456789");
	size_t offset = text[shard] == ':' ? strspn(text + shard + 1, "0123456789") : 0;
	bool good = shard > 0 && shard <= 9 && offset > 0 && offset <= 18 &&
		    text[shard + 1 + offset] == '\0';
	if (!good) {
		troupe_http_invalid(&request->http, "event",
			"expected SHARD:OFFSET in the URL, found \"%s\"", text);
	}
	return good;
}

/* Sends the command whose name is `verb` with its first letter in upper case. */
static void processes_command(struct td_request *request, const char *verb)
{
	bool at_event = strcmp(verb, "skip") == 0 || strcmp(verb, "continue") == 0;
	const char *event = td_v1_text(request, "event");
	if (at_event && !td_processes_check_event(request, event)) {
		return;
	}
	struct pr_buffer json = {0};
	char *name = RT_MUST(rt_arena_copy(&request->arena, verb, strlen(verb)));
	pr_buffer_printf(
		&json, "{\"kind\":\"process\",\"position\":\"%s\"}", at_event ? event : "");
	name[0] = (char)toupper((unsigned char)name[0]);
	troupe_http_command(&request->http, AC_CONSUMERS_TYPE, request->in.path[0], name, NULL);
	td_v1_set_payload(request, &json);
}

void td_processes_start(struct td_request *request)
{
	const char *from = td_v1_text(request, "from");
	const char *after = td_v1_text(request, "after");
	const bool named = strcmp(from, "now") == 0 || strcmp(from, "beginning") == 0;
	if (request->in.step > 0) {
		if (!td_v1_failed(request, 409)) {
			troupe_http_respond(&request->http, 204, NULL);
		}
	} else if (after[0] != '\0' ? from[0] != '\0' : !named) {
		troupe_http_invalid(&request->http, "from",
			"expected one of from=now, from=beginning and after=NAME");
	} else {
		struct pr_buffer json = {0};
		pr_buffer_str(&json, "{\"kind\":\"process\"");
		pr_json_text(&json, "position", from);
		pr_json_text(&json, "arguments", after);
		pr_buffer_str(&json, "}");
		troupe_http_command(
			&request->http, AC_CONSUMERS_TYPE, request->in.path[0], "Start", NULL);
		td_v1_set_payload(request, &json);
	}
}

static bool processes_is_listed(const struct troupe_http_answer *answer)
{
	json_t *listing =
		answer->found && !answer->refused
			? json_loadb(answer->json, answer->json_size, JSON_ALLOW_NUL, NULL)
			: NULL;
	bool listed = json_array_size(json_object_get(listing, "consumers")) > 0;
	json_decref(listing);
	return listed;
}

/* Sends an operator's command to a process manager. The cluster accepts a Skip for any name, so
 * this handler first checks that the process manager exists. */
void td_processes_action(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	const char *name = request->in.path[0];
	const char *verb = td_v1_operation(request);
	/* Check that the name exists only if the caller may send Skip, which needs the same
	 * permission as Continue. Other callers' commands go on, for authorization to reject. */
	bool looks =
		strcmp(verb, "skip") == 0 && td_http_auth_may(request, TROUPE__KIND__KIND_COMMAND,
						     AC_CONSUMERS_TYPE, name, "Continue");
	if (looks && request->in.step == 0) {
		td_v1_call(
			request, TROUPE__KIND__KIND_QUERY, AC_CONSUMERS_TYPE, name, "List", NULL);
		request->http.payload = rt_bytes_str("{\"kind\":\"process\"}");
	} else if (looks && request->in.step == 1 && !processes_is_listed(answer)) {
		troupe_http_fail(&request->http, 404,
			"no worker has joined as the process manager \"%s\"; for a process manager "
			"that runs in the nodes, use POST /v1/process/NAME/Skip",
			name);
	} else if (request->in.step == (looks ? 1 : 0)) {
		processes_command(request, verb);
	} else if (!td_v1_failed(request, 409)) {
		troupe_http_respond(&request->http, 204, NULL);
	}
}
