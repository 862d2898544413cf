/* timers.c - the routes for timers, schedules and effects: `troupe timers`, `troupe schedule` and
 * `troupe effects` over HTTP. Names are passed as query parameters, because a path such as
 * /v1/schedules/NAME would address an entity of a type called "schedules". */
#include <strings.h>

#include "actors/call/timer_calls.h"
#include "cmd/text.h"
#include "cmd/timer_json.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define ITEMS_MAX 1000u /* the largest `limit` that timers.proto allows */
#define TIMES_MAX 100u

static const char *const kind_names[] = {
	[CMD_TIMERS] = "timers", [CMD_SCHEDULES] = "schedules", [CMD_EFFECTS] = "effects"};

/* ---- the response ---- */

/* Returns the kind of item that the route is about, which is the path's segment after /v1. */
static enum cmd_timer_kind timers_kind(const struct td_request *request)
{
	enum cmd_timer_kind kind = CMD_TIMERS;
	while (kind < CMD_EFFECTS &&
		strcmp(kind_names[kind], request->match.route->segments[1]) != 0) {
		kind++;
	}
	return kind;
}

static void timers_print(struct pr_buffer *text, const struct td_request *request,
	const Troupe__Timers__Listing *listing)
{
	enum cmd_timer_kind kind = timers_kind(request);
	pr_buffer_printf(text, "{\"%s\":[", kind_names[kind]);
	for (size_t i = 0; i < listing->n_items; i++) {
		pr_buffer_str(text, i > 0 ? ",\n" : "");
		cmd_timer_json_add(text, kind, listing->items[i]);
	}
	pr_buffer_str(text, "],\"missed\":[");
	for (size_t i = 0; i < listing->n_missed; i++) {
		pr_buffer_str(text, i > 0 ? "," : "");
		pr_json_print_message(&listing->missed[i]->base, text);
	}
	pr_buffer_str(text, "]");
	pr_json_uint(text, "nowMs", listing->now_ms);
	pr_json_bool(text, "more", listing->more);
	if (request->call.in.kind == TROUPE__KIND__KIND_COMMAND) {
		pr_json_uint(text, "changed", listing->changed);
	} else if (listing->more) {
		pr_json_text(text, "next", listing->next);
	}
	pr_buffer_str(text, "}");
}

static void timers_respond(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	if (td_v1_failed(request, 422)) {
		return;
	}
	struct pr_buffer text = {0};
	Troupe__Timers__Listing *listing =
		pr_validate_unpack_large(&troupe__timers__listing__descriptor, NULL,
			rt_bytes_of(answer->json, answer->json_size));
	if (listing != NULL) {
		timers_print(&text, request, listing);
	}
	if (listing == NULL || text.failed) {
		troupe_http_fail(
			&request->http, 500, "cannot decode the list that the node returned");
	} else {
		troupe_http_respond_text(&request->http, 200, NULL, text.data, text.size);
	}
	pr_buffer_clear(&text);
	troupe__timers__listing__free_unpacked(listing, NULL);
}

/* ---- the call ---- */

static char *timers_bare(struct td_request *request, const char *text)
{
	struct rt_bytes bare = rt_text_trim(rt_bytes_str(cmd_text_field(text)));
	return RT_MUST(rt_arena_copy(&request->arena, bare.data, bare.size));
}

static char *timers_parameter(struct td_request *request, const char *name)
{
	return timers_bare(request, troupe_http_parameter(&request->http, name));
}

static bool timers_read_all(struct td_request *request, protobuf_c_boolean *out)
{
	const char *text = timers_parameter(request, "all");
	*out = strcasecmp(text, "true") == 0;
	if (!*out && text[0] != '\0' && strcasecmp(text, "false") != 0) {
		troupe_http_invalid(
			&request->http, "all", "expected true or false, found \"%s\"", text);
		return false;
	}
	return true;
}

/* Rejects an empty filter, such as from an unset shell variable: it would clear too many timers. */
static bool timers_check_filters(struct td_request *request)
{
	static const char *const filters[] = {"entity", "type", "name", "state"};
	for (size_t i = 0; i < sizeof(filters) / sizeof(filters[0]); i++) {
		const char *text = troupe_http_parameter(&request->http, filters[i]);
		if (text != NULL && timers_bare(request, text)[0] == '\0') {
			troupe_http_invalid(&request->http, filters[i],
				"is empty; with all=true give it a value, or leave it out");
			return false;
		}
	}
	return true;
}

static void timers_call(
	struct td_request *request, const char *name, const Troupe__Timers__Ask *ask)
{
	if (strcmp(request->match.route->route->method, "GET") == 0) {
		td_v1_call(request, TROUPE__KIND__KIND_QUERY, AC_TIMERS_TYPE, AC_TIMERS_ALL, name,
			&ask->base);
	} else {
		troupe_http_command(
			&request->http, AC_TIMERS_TYPE, AC_TIMERS_ALL, name, &ask->base);
	}
	request->json = false;
}

/* Serves all routes of timers, schedules and effects. It reads every parameter, since those that
 * the matched route does not declare have already been rejected. */
void td_timers_serve(struct td_request *request)
{
	Troupe__Timers__Ask ask = TROUPE__TIMERS__ASK__INIT;
	uint64_t limit = 0, times = 0;
	if (request->in.step > 0) {
		timers_respond(request);
		return;
	}
	if (!td_v1_number(request, "limit", ITEMS_MAX, &limit) ||
		!td_v1_number(request, "times", TIMES_MAX, &times) ||
		!td_v1_number(request, "until", UINT64_MAX / 2, &ask.until_ms) ||
		!td_v1_duration(request, "due", &rt_duration_long_ms, &ask.within_ms) ||
		!timers_read_all(request, &ask.all) ||
		(ask.all && !timers_check_filters(request))) {
		return;
	}
	ask.limit = (uint32_t)limit;
	ask.times = (uint32_t)times;
	ask.entity = timers_parameter(request, "entity");
	ask.name = timers_parameter(request, "name");
	ask.type = timers_parameter(request, "type");
	ask.after = timers_parameter(request, "after");
	ask.state = timers_parameter(request, "state");
	ask.destination = timers_parameter(request, "destination");
	ask.key = timers_parameter(request, "key");
	char *name = timers_bare(request, td_v1_operation(request));
	name[0] = (char)(name[0] - 'a' + 'A');
	timers_call(request, name, &ask);
}

/* ---- a new schedule ---- */

/* Returns false, and responds with 400, if the field is unknown or has the wrong type. */
static bool timers_read_field(
	struct td_request *request, const char *name, const json_t *value, Troupe__Timers__Ask *ask)
{
	char **field = strcmp(name, "name") == 0      ? &ask->name
		       : strcmp(name, "rule") == 0    ? &ask->rule
		       : strcmp(name, "entity") == 0  ? &ask->entity
		       : strcmp(name, "command") == 0 ? &ask->command
		       : strcmp(name, "payload") == 0 ? &ask->payload
		       : strcmp(name, "missed") == 0  ? &ask->missed
						      : NULL;
	if (field == NULL) {
		troupe_http_invalid(&request->http, name,
			"there is no such field; there are name, rule, entity, command, payload, "
			"missed");
		return false;
	}
	if (field == &ask->payload && json_is_object(value)) {
		char *text = RT_MUST(json_dumps(value, JSON_COMPACT));
		*field = timers_bare(request, text);
		free(text);
	} else if (json_is_string(value) &&
		   strlen(json_string_value(value)) == json_string_length(value)) {
		*field = timers_bare(request, json_string_value(value));
	} else if (!json_is_null(value)) {
		troupe_http_invalid(&request->http, name, "expected %s",
			field == &ask->payload ? "an object" : "text without NUL");
		return false;
	}
	return true;
}

void td_timers_add_schedule(struct td_request *request)
{
	Troupe__Timers__Ask ask = TROUPE__TIMERS__ASK__INIT;
	struct rt_errinfo info = {0};
	json_t *body = NULL, *value;
	const char *name;
	if (request->in.step > 0) {
		timers_respond(request);
		return;
	}
	bool good = pr_json_load(rt_bytes_of(request->body.text.data, request->body.text.size),
			    &body, &info) == RT_OK &&
		    json_is_object(body);
	if (!good) {
		ac_exchange_invalid(
			&request->http, "", info.code != RT_OK ? info.text : "expected an object");
	}
	json_object_foreach(body, name, value)
	{
		good = good && timers_read_field(request, name, value, &ask);
	}
	json_decref(body);
	if (good) {
		timers_call(request, "Add", &ask);
	}
}
