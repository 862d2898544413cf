/* Where the events stand that a request has to see (X-Position) or rests on (X-Depends-On). */
#include <string.h>

#include "cmd/trouped/gateway/request.h"
#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* One event, or a wait for it. */
static void lookup_ask(struct td_request *request)
{
	const struct td_position *position = request->places.looking;
	Troupe__ReadEvents read = TROUPE__READ_EVENTS__INIT;
	read.from_seq = position->seq;
	read.limit = 1;
	read.wait_ms = TD_PATIENCE_MS;
	size_t size = troupe__read_events__get_packed_size(&read);
	uint8_t *payload = RT_MUST(rt_arena_alloc(&request->arena, size));
	troupe__read_events__pack(&read, payload);
	request->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_EVENTS,
		.type = position->type,
		.id = position->id,
		.payload = rt_bytes_of(payload, size)};
	td_request_call(request, TD_PATIENCE_MS + 1000);
}

/* All that was named, as one position of a feed. */
static void lookup_end(struct td_request *request, struct rt_bytes *out)
{
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
	pr_position_print_marked(request->places.looking->offsets, request->places.looking->marks,
		SH_SHARDS_MAX, token);
	request->places.looking = NULL;
	*out = rt_bytes_of(rt_arena_copy(&request->arena, token, strlen(token)), strlen(token));
}

/* True: see td_lookup. */
static bool lookup_go_on(struct td_request *request, const char *header, struct rt_bytes *out)
{
	switch (td_position_next(request->places.looking)) {
	case TD_POSITION_EVENT:
		lookup_ask(request);
		return true;
	case TD_POSITION_MALFORMED:
		ac_exchange_invalid(&request->http, header,
			"needs TYPE|ID:SEQ as a write answered it, SHARD:OFFSET or a feed's "
			"position; several with commas");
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
	if (request->places.looking == NULL) {
		const char *text = td_request_header(request, header);
		if (text == NULL) {
			*out = rt_bytes_str("");
			return false;
		}
		request->places.looking =
			RT_MUST(rt_arena_alloc(&request->arena, sizeof(*request->places.looking)));
		td_position_begin(request->places.looking, text);
	}
	return lookup_go_on(request, header, out);
}

bool td_lookup(struct td_request *request)
{
	return lookup_begin(request, "X-Position", &request->places.sees) ||
	       lookup_begin(request, "X-Depends-On", &request->places.rests_on);
}

void td_lookup_answered(struct td_request *request)
{
	struct td_position *position = request->places.looking;
	struct rt_bytes page = request->call.out.payload;
	struct pr_event event = {0};
	bool found = request->call.out.code == TROUPE__CODE__CODE_OK &&
		     pr_page_next(&page, &event) == 1 && event.seq == position->seq;
	if (!found) {
		troupe_http_fail(&request->http, 504, "there is no event %llu of %.*s|%.*s yet",
			(unsigned long long)position->seq, (int)position->type.size,
			(const char *)position->type.data, (int)position->id.size,
			(const char *)position->id.data);
	} else {
		td_position_add(position, (struct pr_place){event.shard, event.offset});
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
	request->places.seeks_end = true;
	request->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
		.payload = rt_bytes_of(rt_arena_copy(&request->arena, payload, size), size)};
	td_request_call(request, TD_PATIENCE_MS);
}

void td_lookup_end_answered(struct td_request *request)
{
	struct pr_page page;
	request->places.seeks_end = false;
	if (pr_page_read(request->call.out.payload, &page)) {
		request->places.sees = rt_bytes_of(
			rt_arena_copy(&request->arena, page.position.data, page.position.size),
			page.position.size);
	}
	ac_call_clear(&request->call);
}
