/* entity_state_and_search.c - the routes that read an entity's current or past state
 * (/v1/{type}/{id}), list entities (/v1/{type}) and search for them (/v1/find). */
#include <jansson.h>
#include <string.h>

#include "actors/access/permissions.h"
#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sharding/find/find.h"

/* ---- the state ---- */
void td_v1_state(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	Troupe__ReadState read = TROUPE__READ_STATE__INIT;
	if (request->in.step > 0) {
		td_v1_relay(request, 422);
		return;
	}
	if (!td_v1_number(request, "at", UINT64_MAX / 2, &read.at_seq) ||
		!td_v1_time(request, "time", &read.at_time_ms)) {
		return;
	}
	if (read.at_seq == 0 && troupe_http_parameter(http, "at") != NULL) {
		troupe_http_invalid(
			http, "at", "must be at least 1, the number of the first event");
	} else if (read.at_seq > 0 && read.at_time_ms > 0) {
		troupe_http_invalid(http, "time", "cannot be combined with the parameter at");
	} else {
		td_v1_call(request, TROUPE__KIND__KIND_STATE, request->in.path[0],
			request->in.path[1], "", &read.base);
	}
}

/* ---- the list ---- */
void td_v1_entities(struct td_request *request)
{
	struct pr_buffer json = {0};
	uint64_t limit;
	if (request->in.step > 0) {
		td_v1_relay(request, 422);
		return;
	}
	if (!td_v1_number(request, "limit", SH_FIND_LIST_HITS, &limit)) {
		return;
	}
	pr_buffer_str(&json, "{");
	pr_json_text(&json, "after", td_v1_text(request, "after"));
	pr_json_text(&json, "prefix", td_v1_text(request, "prefix"));
	if (limit > 0) {
		pr_json_uint(&json, "limit", limit);
	}
	pr_buffer_str(&json, "}");
	td_v1_call(request, TROUPE__KIND__KIND_ENTITIES, request->in.path[0], "", "", NULL);
	td_v1_set_payload(request, &json);
}

/* ---- the search ---- */
static char *entities_scope(struct rt_arena *arena, struct ac_pattern type, struct ac_pattern id)
{
	struct pr_buffer text = {0};
	pr_buffer_add(&text, (const char *)type.text.data, type.text.size);
	pr_buffer_str(&text, type.open ? "*/" : "/");
	pr_buffer_add(&text, (const char *)id.text.data, id.text.size);
	pr_buffer_str(&text, id.open ? "*" : "");
	char *scope = RT_MUST(rt_arena_copy(arena, text.data, text.size));
	pr_buffer_clear(&text);
	return scope;
}

/* Limits the search to the entities of `type` whose events the caller may read. If the caller may
 * read none, searches the whole type, so that the rejection names the missing permission. */
static void entities_add_scopes(
	struct td_request *request, const char *type, Troupe__Find__Search *search)
{
	const struct ac_pattern asked = {rt_bytes_str(type), type[0] == '\0'};
	const struct ac_pattern all = {rt_bytes_str(""), true};
	struct pr_buffer text = {0};
	td_auth_describe(request->server->options.auth, &request->identity.caller, &text);
	json_t *caller = json_loadb(text.data, text.size, 0, NULL);
	const json_t *may = json_object_get(caller, "may");
	search->scopes = RT_MUST(
		rt_arena_alloc(&request->arena, (json_array_size(may) + 1) * sizeof(char *)));
	for (size_t i = 0; i < json_array_size(may); i++) {
		struct ac_permission permission[AC_VERBS];
		if (ac_permission_expand(json_string_value(json_array_get(may, i)), permission) ==
				1 &&
			permission->verb == AC_MAY_EVENTS &&
			(asked.open || ac_pattern_covers(&permission->parts[0], asked.text))) {
			search->scopes[search->n_scopes++] = entities_scope(&request->arena,
				asked.open ? permission->parts[0] : asked, permission->parts[1]);
		}
	}
	if (search->n_scopes == 0) {
		search->scopes[search->n_scopes++] = entities_scope(&request->arena, asked, all);
	}
	json_decref(caller);
	pr_buffer_clear(&text);
}

/* Returns a query parameter without surrounding whitespace, or "" if it is absent. */
static char *entities_parameter(struct td_request *request, const char *name)
{
	const char *text = td_v1_text(request, name);
	text += strspn(text, " \t\r\n");
	size_t size = strlen(text);
	while (size > 0 && strchr(" \t\r\n", text[size - 1]) != NULL) {
		size--;
	}
	return RT_MUST(rt_arena_copy(&request->arena, text, size));
}

static void entities_add_hit(struct pr_buffer *text, const Troupe__Find__Hit *hit)
{
	pr_buffer_str(text, "{");
	pr_json_text(text, "type", hit->type);
	pr_json_text(text, "id", hit->id);
	if (hit->seq > 0) {
		pr_json_uint(text, "seq", hit->seq);
		pr_json_uint(text, "timeMs", hit->time_ms);
		pr_json_text(text, "event", hit->event);
		pr_json_text(text, "excerpt", hit->excerpt);
	}
	pr_buffer_str(text, "}");
}

static void entities_respond(struct td_request *request, const Troupe__Find__Found *found)
{
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "{\"found\":[");
	for (size_t i = 0; i < found->n_hits; i++) {
		pr_buffer_str(&text, i > 0 ? ",\n" : "");
		entities_add_hit(&text, found->hits[i]);
	}
	pr_buffer_str(&text, "],\"missed\":[");
	for (size_t i = 0; i < found->n_missed; i++) {
		pr_buffer_str(&text, i > 0 ? "," : "");
		pr_json_print_message(&found->missed[i]->base, &text);
	}
	pr_buffer_str(&text, "]");
	pr_json_bool(&text, "more", found->more);
	if (found->more) {
		pr_json_text(&text, "next", found->next);
	}
	if (entities_parameter(request, "text")[0] != '\0') {
		pr_json_uint(&text, "looked", found->looked);
		pr_json_uint(&text, "left", found->left);
		pr_json_uint(&text, "backToMs", found->back_to_ms);
	}
	pr_buffer_str(&text, "}");
	td_v1_respond(request, 200, &text);
}

static void entities_take_answer(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &request->arena};
	const Troupe__Find__Found *found = pr_validate_unpack(&troupe__find__found__descriptor,
		&allocator, rt_bytes_of(answer->json, answer->json_size));
	if (!answer->found || found == NULL) {
		troupe_http_fail(&request->http, 503,
			"the node that stores the events does not support searching");
	} else {
		entities_respond(request, found);
	}
}

void td_v1_find(struct td_request *request)
{
	Troupe__Find__Search search = TROUPE__FIND__SEARCH__INIT;
	const char *type = entities_parameter(request, "type");
	uint64_t limit = 0;
	if (td_v1_fetch_types(request, td_v1_is_type(request, type) ? NULL : type)) {
		return;
	}
	if (request->in.step > 0) {
		entities_take_answer(request);
	} else if (!td_v1_is_type(request, type) || strpbrk(type, "/*") != NULL) {
		troupe_http_invalid(
			&request->http, "type", "there is no aggregate \"%s\" here", type);
	} else if (td_v1_number(request, "limit", SH_FIND_HITS, &limit)) {
		search.id = entities_parameter(request, "id");
		search.text = entities_parameter(request, "text");
		search.after = entities_parameter(request, "after");
		search.limit = (uint32_t)limit;
		entities_add_scopes(request, type, &search);
		td_v1_call(request, TROUPE__KIND__KIND_QUERY, SH_FIND_TYPE, SH_FIND_ALL, "Search",
			&search.base);
	}
}
