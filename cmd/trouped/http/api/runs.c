/* runs.c - the routes that list the runs of process managers, return their results and cancel
 * them. */

#include "actors/system/run_rows.h"
#include "cmd/run_json.h"
#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/runs.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define RUNS_MAX    1000u /* the largest `limit` that runs.proto allows */
#define WAIT_MAX_MS 25000u

/* Parses the parameter `event` (SHARD:OFFSET). Returns false, and responds 400, if malformed. */
static bool runs_read_event(struct td_request *request, const char **shard, uint64_t *offset)
{
	const char *event = td_v1_text(request, "event");
	if (!td_processes_check_event(request, event)) {
		return false;
	}
	const size_t size = strcspn(event, ":");
	*shard = RT_MUST(rt_arena_copy(&request->arena, event, size));
	return cmd_text_number(event + size + 1, offset);
}

static void runs_call(struct td_request *request, uint32_t kind, const char *shard,
	const char *name, const Troupe__Runs__Ask *ask)
{
	struct pr_buffer json = {0};
	pr_json_print_message(&ask->base, &json);
	if (kind == TROUPE__KIND__KIND_COMMAND) {
		troupe_http_command(&request->http, AC_RUNS_TYPE, shard, name, NULL);
	} else {
		td_v1_call(request, kind, AC_RUNS_TYPE, shard, name, NULL);
	}
	td_v1_set_payload(request, &json);
}

static void runs_respond(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	if (td_v1_failed(request, 409)) {
		return;
	}
	json_t *listing = cmd_runs_parse(answer->json, answer->json_size);
	char *text = json_dumps(listing, JSON_COMPACT);
	if (text == NULL) {
		troupe_http_fail(
			&request->http, 500, "cannot decode the runs that the node returned");
	} else if (request->call.in.kind == TROUPE__KIND__KIND_COMMAND &&
		   json_array_size(json_object_get(listing, "runs")) == 0) {
		troupe_http_fail(&request->http, 404, "%s has no unfinished run at %s",
			request->in.path[0], td_v1_text(request, "event"));
	} else {
		troupe_http_respond_text(&request->http, 200, NULL, text, strlen(text));
	}
	free(text);
	json_decref(listing);
}

void td_runs_list(struct td_request *request)
{
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	const char *shard = AC_RUNS_ALL;
	const char *entity = troupe_http_parameter(&request->http, "entity");
	uint64_t limit = 0;
	bool operations = false;
	if (request->in.step > 0) {
		runs_respond(request);
		return;
	}
	if (!td_v1_number(request, "limit", RUNS_MAX, &limit) ||
		!td_v1_boolean(request, "operations", &operations) ||
		(troupe_http_parameter(&request->http, "event") != NULL &&
			!runs_read_event(request, &shard, &ask.offset))) {
		return;
	}
	if (entity != NULL) {
		const size_t size = strcspn(entity, "/");
		if (size == 0 || entity[size] == '\0' || entity[size + 1] == '\0') {
			troupe_http_invalid(
				&request->http, "entity", "expected TYPE/ID, found \"%s\"", entity);
			return;
		}
		ask.type = RT_MUST(rt_arena_copy(&request->arena, entity, size));
		ask.id = cmd_text_field(entity + size + 1);
	}
	ask.process = td_v1_text(request, "process");
	ask.state = td_v1_text(request, "state");
	ask.after = td_v1_text(request, "after");
	ask.limit = (uint32_t)limit;
	ask.operations = operations;
	runs_call(request, TROUPE__KIND__KIND_QUERY, shard, "Runs", &ask);
}

void td_runs_result(struct td_request *request)
{
	static const struct rt_duration_limits limits = {
		.unit = RT_UNIT_MS, .bare = RT_UNIT_MS, .max = WAIT_MAX_MS};
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	const char *shard = NULL;
	uint64_t wait_ms = 0;
	if (request->in.step > 0) {
		runs_respond(request);
	} else if (runs_read_event(request, &shard, &ask.offset) &&
		   td_v1_duration(request, "wait", &limits, &wait_ms) &&
		   (wait_ms == 0 || td_request_count_as_stream(request, false))) {
		ask.process = cmd_text_field(request->in.path[0]);
		ask.wait_ms = (uint32_t)wait_ms;
		runs_call(request, TROUPE__KIND__KIND_QUERY, shard, "Result", &ask);
	}
}

void td_runs_cancel(struct td_request *request)
{
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	const char *shard = NULL;
	if (request->in.step > 0) {
		runs_respond(request);
	} else if (runs_read_event(request, &shard, &ask.offset)) {
		ask.process = cmd_text_field(request->in.path[0]);
		runs_call(request, TROUPE__KIND__KIND_COMMAND, shard, "Cancel", &ask);
	}
}
