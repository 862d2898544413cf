/* projections.c - the routes that show and control projections and read models: `troupe projection`
 * over HTTP. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/position.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/shard.h"

/* Calls an operation (a verb) of projections.h with the arguments `fields`, and frees `fields`.
 * `name` is the projection, or NULL for a verb that takes no projection. */
static void projections_api_call(
	struct td_request *request, const char *verb, const char *name, json_t *fields)
{
	json_object_update_new(fields, json_pack("{s:s*, s:s*}", "projection", name, "database",
					       troupe_http_parameter(&request->http, "database")));
	char *text = RT_MUST(json_dumps(fields, JSON_COMPACT));
	td_v1_call(request, TROUPE__KIND__KIND_PROJECTION, "", "", verb, NULL);
	request->http.payload =
		rt_bytes_of(rt_arena_copy(&request->arena, text, strlen(text)), strlen(text));
	free(text);
	json_decref(fields);
}

/* Calls the operation that the URL path names, on the projection that it names. */
static void projections_api_call_by_path(struct td_request *request, json_t *fields)
{
	projections_api_call(request, td_v1_operation(request), request->in.path[0], fields);
}

/* Returns the result of the last call. Returns NULL, and sets an error response, if it failed. */
static json_t *projections_api_take_answer(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	if (td_v1_failed(request, 409)) {
		return NULL;
	}
	json_t *json = json_loadb(answer->json, answer->json_size, 0, NULL);
	if (json == NULL) {
		troupe_http_fail(
			&request->http, 500, "the projection's response is not valid JSON");
	}
	return json;
}

static void projections_api_respond(struct td_request *request, int status, json_t *body)
{
	char *text = RT_MUST(json_dumps(body, JSON_COMPACT | JSON_ENCODE_ANY));
	troupe_http_respond_text(&request->http, status, NULL, text, strlen(text));
	free(text);
	json_decref(body);
}

/* Returns the summary of a projection. Its "strategy" is "transactional" for a view, which commits
 * its rows and its position together, and "feed" for a read model. A shard's log has no gaps, so
 * "gapsFilled" is always 0. */
static json_t *model_of(const json_t *projection)
{
	bool view = json_object_get(projection, PR_FIELD(generation)) != NULL;
	json_int_t duplicates = cmd_number_of(projection, PR_FIELD(duplicates));
	json_t *model = json_pack("{s:O?, s:s, s:O?, s:O?, s:O?, s:O?, s:I, s:i, s:O?}", "name",
		json_object_get(projection, PR_FIELD(name)), "strategy",
		view ? "transactional" : "feed", "state",
		json_object_get(projection, PR_FIELD(state)), "position",
		json_object_get(projection, PR_FIELD(position)), "lagMs",
		json_object_get(projection, PR_FIELD(lagMs)), "eventsApplied",
		json_object_get(projection, PR_FIELD(applied)), "duplicatesSkipped", duplicates,
		"gapsFilled", 0, "rebuild", json_object_get(projection, PR_FIELD(rebuild)));
	return RT_MUST(model);
}

static void respond_list(struct td_request *request, json_t *(*show)(const json_t *projection))
{
	if (request->in.step == 0) {
		projections_api_call(request, "list", NULL, json_object());
		return;
	}
	json_t *answer = projections_api_take_answer(request);
	if (answer == NULL) {
		return;
	}
	json_t *list = json_array();
	size_t i;
	const json_t *projection;
	json_array_foreach(json_object_get(answer, PR_FIELD(projections)), i, projection)
	{
		json_array_append_new(list, show(projection));
	}
	json_decref(answer);
	projections_api_respond(request, 200, list);
}

void td_projections_list(struct td_request *request)
{
	respond_list(request, model_of);
}

/* Returns {"id","offset","head"}: the number of records of all shards that the projection has read,
 * and the number that exist. */
static json_t *consumer_of(const json_t *projection)
{
	uint64_t offsets[SH_SHARDS_MAX] = {0};
	const char *position = json_string_value(json_object_get(projection, PR_FIELD(position)));
	json_int_t shards = cmd_number_of(projection, PR_FIELD(shardCount));
	const json_t *lag = json_object_get(projection, PR_FIELD(lagEvents));
	json_int_t sum = 0;
	if (position != NULL && shards > 0 && shards <= SH_SHARDS_MAX &&
		pr_position_parse(position, offsets, (uint32_t)shards)) {
		for (json_int_t i = 0; i < shards; i++) {
			sum += (json_int_t)offsets[i];
		}
	}
	json_t *consumer = json_pack("{s:O, s:I, s:o}", "id",
		json_object_get(projection, PR_FIELD(name)), "offset", sum, "head",
		json_is_integer(lag) ? json_integer(sum + json_integer_value(lag)) : json_null());
	return RT_MUST(consumer);
}

void td_projections_consumers(struct td_request *request)
{
	respond_list(request, consumer_of);
}

/* ---- actions ---- */
void td_projections_control(struct td_request *request)
{
	if (request->in.step == 0) {
		projections_api_call_by_path(request, json_object());
		return;
	}
	json_t *projection = projections_api_take_answer(request);
	if (projection != NULL) {
		bool rebuilds = strcmp(td_v1_operation(request), "rebuild") == 0;
		projections_api_respond(request, rebuilds ? 202 : 200, model_of(projection));
		json_decref(projection);
	}
}

/* Rebuilds every view. Each step (invocation) of this handler starts one rebuild, and
 * request->in.keep counts them. Step 0 first checks that the caller may rebuild every view. */
void td_projections_rebuild_all(struct td_request *request)
{
	const struct ac_registry *registry = request->server->options.registry;
	uint32_t step = request->in.step;
	uint32_t *count = request->in.keep;
	for (uint32_t i = 0; step == 0 && i < ac_registry_projection_count(registry); i++) {
		const char *name = ac_registry_projection_at(registry, i)->name;
		projections_api_call(request, "rebuild", name, json_object());
		const struct pr_call in = {.kind = request->kind,
			.name = rt_bytes_str(request->http.name),
			.payload = request->http.payload,
			.json = true};
		if (!td_auth_may(request->server->options.auth, &request->identity.caller, &in)) {
			/* The caller may not make this rebuild call. Leave it prepared as the
			 * handler's next call, so that authorization rejects the whole request
			 * before any rebuild starts. */
			return;
		}
		ac_exchange_begin(&request->http);
	}
	*count += step > 0 && request->in.answer.found ? 1 : 0;
	if (step < ac_registry_projection_count(registry)) {
		projections_api_call(request, "rebuild",
			ac_registry_projection_at(registry, step)->name, json_object());
	} else {
		projections_api_respond(
			request, 202, json_pack("{s:i}", "rebuilding", (int)*count));
	}
}

/* ---- verbs whose result is returned unchanged ---- */
/* Responds with the result of the call that this handler made in its previous step, and returns
 * true. Returns false in step 0, when no call has been made yet. */
static bool projections_api_pass_answer(struct td_request *request)
{
	json_t *answer = request->in.step == 0 ? NULL : projections_api_take_answer(request);
	if (answer != NULL) {
		projections_api_respond(request, 200, answer);
	}
	return request->in.step > 0;
}

void td_projections_status(struct td_request *request)
{
	if (!projections_api_pass_answer(request)) {
		projections_api_call(request, "list", NULL, json_object());
	}
}

void td_projections_action(struct td_request *request)
{
	if (!projections_api_pass_answer(request)) {
		projections_api_call_by_path(request, json_object());
	}
}

void td_projections_parked(struct td_request *request)
{
	uint64_t limit = 0;
	if (!projections_api_pass_answer(request) &&
		td_v1_number(request, "limit", INT32_MAX, &limit)) {
		projections_api_call_by_path(request,
			limit > 0 ? json_pack("{s:i}", "limit", (int)limit) : json_object());
	}
}

void td_projections_reset(struct td_request *request)
{
	const char *to = troupe_http_parameter(&request->http, "to");
	bool has_clear = troupe_http_parameter(&request->http, "clear") != NULL, clear;
	uint64_t time_ms = 0;
	if (projections_api_pass_answer(request) || !td_v1_time(request, "time", &time_ms)) {
		return;
	}
	if ((to == NULL) == (time_ms == 0)) {
		troupe_http_invalid(&request->http, "to",
			"give either to (beginning, end or a position) or time, in the URL");
	} else if (td_v1_boolean(request, "clear", &clear)) {
		projections_api_call_by_path(
			request, json_pack("{s:s*, s:o*, s:o*}", "to", to, "time_ms",
					 time_ms > 0 ? json_integer((json_int_t)time_ms) : NULL,
					 "clear", has_clear ? json_boolean(clear) : NULL));
	}
}

/* Parses "all" or an event's SHARD:OFFSET:INDEX into the JSON arguments of an operation on a
 * projection. Returns NULL for other text. */
static json_t *projections_api_read_event(const char *text)
{
	static const char *const names[] = {"shard", "offset", "index"};
	if (strcmp(text, "all") == 0) {
		return json_pack("{s:b}", "all", 1);
	}
	json_t *fields = json_object();
	for (size_t i = 0; i < 3; i++) {
		size_t digits = strspn(text, "0123456789");
		if (digits == 0 || digits > (i == 1 ? 18 : 9) ||
			text[digits] != (i < 2 ? ':' : '\0')) {
			json_decref(fields);
			return NULL;
		}
		json_object_set_new(fields, names[i], json_integer(strtoll(text, NULL, 10)));
		text += digits + 1;
	}
	return fields;
}

void td_projections_parked_action(struct td_request *request)
{
	if (projections_api_pass_answer(request)) {
		return;
	}
	const char *event = td_v1_text(request, "event");
	json_t *fields = projections_api_read_event(event);
	if (fields == NULL) {
		troupe_http_invalid(&request->http, "event",
			"expected SHARD:OFFSET:INDEX or all in the URL, found \"%s\"", event);
	} else {
		projections_api_call_by_path(request, fields);
	}
}
