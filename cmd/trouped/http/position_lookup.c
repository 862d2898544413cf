/*
 * position_lookup.c - looks up the shard and offset of the events that X-Position and X-Depends-On
 * name by entity.
 *
 * The server makes these lookups with its own permissions. That an event exists reveals how many
 * events its entity has, which only a caller with a permission for that entity may learn. For other
 * callers the lookup is blind: it does not wait, and ignores a missing event (an event from the
 * response to a write is found at once). A command's dependencies are stored and cannot be ignored,
 * so X-Depends-On needs the permission.
 */
#include <stdio.h>
#include <string.h>

#include "cmd/trouped/http/http_core.h"
#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* this many lookups count as one call against the token's rate limit */
#define LOOKUPS_PER_CALL 16u

static bool lookup_may_know(const struct td_request *request, const struct td_position *position)
{
	static const uint32_t kinds[] = {
		TROUPE__KIND__KIND_EVENTS, TROUPE__KIND__KIND_COMMAND, TROUPE__KIND__KIND_QUERY};
	bool may = false;
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]) && !may; i++) {
		const struct pr_call in = {
			.kind = kinds[i], .type = position->type, .id = position->id};
		may = td_auth_may(request->server->options.auth, &request->identity.caller, &in);
	}
	return may;
}

/* Reads the event that the request's header names. Waits for the event to appear only if the caller
 * has permission to learn whether it exists. `rests` is true for the header X-Depends-On, which is
 * rejected without that permission. */
static void lookup_ask(struct td_request *request, bool rests)
{
	const struct td_position *position = request->positions.looking;
	request->positions.blind = !lookup_may_know(request, position);
	if (request->positions.blind && rests) {
		char permission[PR_TYPE_MAX + PR_ID_MAX + 16];
		snprintf(permission, sizeof(permission), "events %.*s/%.*s",
			RT_BYTES_ARG(position->type), RT_BYTES_ARG(position->id));
		td_http_auth_forbid(request, permission);
		return;
	}
	if (++request->positions.lookups % LOOKUPS_PER_CALL == 0) {
		td_auth_charge(&request->identity.caller);
	}
	Troupe__ReadEvents read = TROUPE__READ_EVENTS__INIT;
	read.from_seq = position->seq;
	read.limit = 1;
	read.wait_ms = request->positions.blind ? 0 : TD_POSITION_WAIT_MS;
	size_t size = troupe__read_events__get_packed_size(&read);
	uint8_t *payload = RT_MUST(rt_arena_alloc(&request->arena, size));
	troupe__read_events__pack(&read, payload);
	request->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_EVENTS,
		.type = position->type,
		.id = position->id,
		.payload = rt_bytes_of(payload, size)};
	td_http_submit_call(request, TD_POSITION_WAIT_MS + 1000, true);
}

/* Ends the lookup: combines all positions that the request header lists into one feed position, and
 * sets *out to its text. */
static void lookup_end(struct td_request *request, struct rt_bytes *out)
{
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
	pr_position_print_marked(request->positions.looking->offsets,
		request->positions.looking->marks, SH_SHARDS_MAX, token);
	request->positions.looking = NULL;
	*out = rt_bytes_of(rt_arena_copy(&request->arena, token, strlen(token)), strlen(token));
}

/* Resolves the header's next item. Returns true if it has started a lookup or rejected the header.
 * Returns false, with the resulting position in *out, once all items are resolved. */
static bool lookup_go_on(struct td_request *request, const char *header, struct rt_bytes *out)
{
	switch (td_position_next(request->positions.looking)) {
	case TD_POSITION_EVENT:
		lookup_ask(request, out == &request->positions.depends_on);
		return true;
	case TD_POSITION_MALFORMED:
		ac_exchange_invalid(&request->http, header,
			"must be a comma-separated list of TYPE|ID:SEQ (from the response to a "
			"write), SHARD:OFFSET, or up to 64 feed positions");
		return true;
	default:
		lookup_end(request, out);
		return false;
	}
}

static bool lookup_begin(struct td_request *request, const char *header, struct rt_bytes *out)
{
	if (out->data != NULL) {
		return false;
	}
	if (request->positions.looking == NULL) {
		const char *text =
			request->head
				.known[out == &request->positions.must_see ? TD_HEADER_POSITION
									   : TD_HEADER_DEPENDS_ON];
		if (text == NULL) {
			*out = rt_bytes_str("");
			return false;
		}
		request->positions.looking = RT_MUST(
			rt_arena_alloc(&request->arena, sizeof(*request->positions.looking)));
		td_position_begin(request->positions.looking, text);
	}
	return lookup_go_on(request, header, out);
}

bool td_lookup(struct td_request *request)
{
	const struct td_builtin_route *builtin = request->match.route->builtin;
	if (builtin != NULL && builtin->open &&
		!td_http_auth_may(request, TROUPE__KIND__KIND_TYPES, "", "", "")) {
		/* This route needs no token, so do not look up events for an unauthenticated
		 * caller. */
		return false;
	}
	return lookup_begin(request, "X-Position", &request->positions.must_see) ||
	       lookup_begin(request, "X-Depends-On", &request->positions.depends_on);
}

void td_lookup_answered(struct td_request *request)
{
	struct td_position *position = request->positions.looking;
	struct rt_bytes page = request->call.out.payload;
	struct pr_event event = {0};
	bool found = request->call.out.code == TROUPE__CODE__CODE_OK &&
		     pr_page_next(&page, &event) == 1 && event.seq == position->seq;
	if (found) {
		td_position_add(position, (struct pr_shard_offset){event.shard, event.offset});
	} else if (!request->positions.blind) {
		troupe_http_fail(&request->http, 504, "there is no event %llu of %.*s|%.*s yet",
			(unsigned long long)position->seq, RT_BYTES_ARG(position->type),
			RT_BYTES_ARG(position->id));
	}
	ac_call_clear(&request->call);
}

void td_lookup_end(struct td_request *request)
{
	static char end[] = "end";
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	uint8_t payload[16];
	read.position = end;
	read.marked = true;
	size_t size = troupe__read_feed__pack(&read, payload);
	request->positions.seeks_end = true;
	request->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
		.stale = true,
		.payload = rt_bytes_of(rt_arena_copy(&request->arena, payload, size), size)};
	td_http_submit_call(request, TD_POSITION_WAIT_MS, true);
}

void td_lookup_end_answered(struct td_request *request)
{
	struct pr_page page;
	request->positions.seeks_end = false;
	if (pr_page_read(request->call.out.payload, &page)) {
		request->positions.must_see = rt_bytes_of(
			rt_arena_copy(&request->arena, page.position.data, page.position.size),
			page.position.size);
	}
	ac_call_clear(&request->call);
}
