/* sse.c - long-polls the feed for a client, and formats its pages as server-sent events. */
#include "cmd/trouped/http/sse.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/module/crash_blame.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/route_groups.h"
#include "proto/pack.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/shard.h"

#define STREAM_WAIT_MS 15000u
#define PAGE_BYTES     65536u
#define TAGS_MAX       16u

struct td_sse {
	char *position;          /* the feed position where the next page begins */
	struct rt_bytes payload; /* the packed ReadFeed of the last call; owned */
	bool begun, ended;
	bool caught_up; /* The client has been told that it has caught up. */
	bool owes_id;   /* Events were sent since the last "id:" line. */
	uint64_t id_ms; /* when the last "id:" line was sent */
};

/* The position within the page that is being formatted, and that page's end. All streams share one
 * cursor. */
struct td_sse_cursor {
	uint64_t offsets[SH_SHARDS_MAX], end_offsets[SH_SHARDS_MAX];
	uint32_t marks[SH_SHARDS_MAX], end_marks[SH_SHARDS_MAX];
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
};

static void move_to(struct td_sse *stream, struct rt_bytes position)
{
	free(stream->position);
	stream->position = RT_MUST(strndup((const char *)position.data, position.size));
}

/* ---- reading the feed ---- */
void td_sse_fetch(struct td_request *request)
{
	struct td_sse *stream = request->stream;
	const struct troupe_http_feed *feed = &request->http.feed;
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = stream->position;
	read.type = cmd_text_field(feed->type);
	read.id = cmd_text_field(feed->id);
	read.tag = cmd_text_field(feed->tag);
	read.max_bytes = PAGE_BYTES;
	read.marked = true;
	read.notices = request->deletions;
	read.limit = stream->begun ? 0 : 1;
	read.wait_ms = stream->caught_up ? STREAM_WAIT_MS : 0;
	rt_bytes_free(stream->payload);
	stream->payload = pr_pack(&read.base);
	request->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_FEED,
		.json = feed->show == NULL,
		.payload = stream->payload};
	if (td_route_example_state(request->server->options.registry, request->match.route) !=
		AC_EXAMPLE_NONE) {
		request->call.in.after = AC_EXAMPLE_ONLY;
	}
	td_http_submit_call(request, STREAM_WAIT_MS + TD_DEADLINE_MS, false);
}

void td_sse_respond_retry(struct td_request *request, const char *why)
{
	char text[300];
	int size = snprintf(text, sizeof(text), "retry: 5000\n: %.200s\n\n", why);
	ac_exchange_begin(&request->http);
	troupe_http_header(&request->http, "Cache-Control", "no-store");
	troupe_http_respond_text(&request->http, 200, "text/event-stream", text,
		request->is_head ? 0 : (size_t)size);
}

void td_sse_start(struct td_request *request, const char *position)
{
	const char *last = request->head.known[TD_HEADER_LAST_EVENT_ID];
	if (last != NULL && last[0] != '\0') {
		position = last;
	}
	if (request->is_head) {
		td_sse_respond_retry(request, "");
		return;
	}
	if (!td_request_count_as_stream(request, true)) {
		return;
	}
	request->stream = RT_MUST(calloc(1, sizeof(*request->stream)));
	position = position == NULL ? "end" : position[0] == '\0' ? "f1." : position;
	move_to(request->stream, rt_bytes_str(position));
	td_sse_fetch(request);
}

void td_sse_free(struct td_request *request)
{
	if (request->stream != NULL) {
		free(request->stream->position);
		rt_bytes_free(request->stream->payload);
		free(request->stream);
		request->stream = NULL;
	}
}

/* ---- formatting events ---- */

/* Returns a NUL-terminated copy of the bytes in the codec's arena, or "" if memory runs out. */
static const char *sse_word(struct ac_codec *codec, struct rt_bytes bytes)
{
	const char *copy = rt_arena_copy(&codec->arena, bytes.data, bytes.size);
	return copy == NULL ? "" : copy;
}

static void sse_show(struct td_request *request, const struct pr_event *event)
{
	struct ac_codec *codec = &request->server->codec;
	const char *tags[TAGS_MAX];
	size_t tag_count = 0;
	struct rt_bytes cursor = event->tags, tag;
	while (tag_count < TAGS_MAX && pr_event_next_tag(&cursor, &tag)) {
		tags[tag_count++] = sse_word(codec, tag);
	}
	const struct ac_type *type = ac_registry_find(codec->registry, event->type);
	const struct ps_event stored = {
		.manifest = event->manifest, .version = event->version, .payload = event->payload};
	struct troupe_event read = {0};
	codec->id = event->id;
	if (type == NULL || ac_codec_read(codec, type, &stored, &read, NULL) != RT_OK) {
		read.message = NULL; /* This node does not know the event's type or version. */
	}
	const struct troupe_view_event view = {.type = sse_word(codec, event->type),
		.id = sse_word(codec, event->id),
		.seq = event->seq,
		.shard = event->shard,
		.offset = event->offset,
		.index = event->index,
		.time_ms = event->time_ms,
		.manifest = sse_word(codec, event->manifest),
		.version = event->version,
		.payload = event->payload.data,
		.payload_size = event->payload.size,
		.message = read.message,
		.command_id = event->command_id.data,
		.command_id_size = event->command_id.size,
		.by = sse_word(codec, event->by),
		.metadata = sse_word(codec, event->metadata),
		.together = sse_word(codec, event->together),
		.together_events = event->together_events,
		.tags = tags,
		.tag_count = tag_count};
	if (ac_blame_event("show", request->http.route->path, &view, NULL) == RT_OK) {
		request->http.feed.show(&request->http, &view);
		rt_crash_leave();
	}
	rt_arena_reset(&codec->arena);
}

static void show_as_json(struct td_request *request, const struct pr_event *event)
{
	ac_exchange_event(&request->http, NULL);
	cmd_event_add(&request->http.text, event);
	pr_buffer_str(&request->http.text, "}\n");
}

static void put_id(struct td_request *request, const char *position)
{
	struct troupe_http *http = &request->http;
	pr_buffer_str(&http->text, "id: ");
	pr_buffer_str(&http->text, position);
	pr_buffer_str(&http->text, "\n\n");
	http->event_open = false;
	request->stream->owes_id = false;
	request->stream->id_ms = rt_clock_now_ms();
}

/* Sets the cursor's offset in one shard, and updates that shard's mark, which tells apart logs that
 * have diverged after a restore. If the page has the same mark at its start and its end, that mark
 * is valid for every offset in between. Otherwise those offsets get the mark 0 (unknown). */
static void move_shard(struct td_sse_cursor *sse_cursor, uint32_t shard, uint64_t offset)
{
	sse_cursor->offsets[shard] = offset;
	if (offset == sse_cursor->end_offsets[shard]) {
		sse_cursor->marks[shard] = sse_cursor->end_marks[shard];
	} else if (sse_cursor->marks[shard] != sse_cursor->end_marks[shard]) {
		sse_cursor->marks[shard] = 0;
	}
}

/* Advances the cursor past a record. If an event was sent, sends the new position as its id. */
static void end_record(struct td_request *request, const struct pr_event *event)
{
	struct td_sse *stream = request->stream;
	struct td_sse_cursor *sse_cursor = request->server->sse_cursor;
	if (event->shard < SH_SHARDS_MAX) {
		move_shard(sse_cursor, event->shard, event->offset);
	}
	if (stream->owes_id) {
		pr_position_print_marked(
			sse_cursor->offsets, sse_cursor->marks, SH_SHARDS_MAX, sse_cursor->token);
		put_id(request, sse_cursor->token);
	}
}

/* Tells the client, once, that the stream has reached the end of the feed. */
static void say_caught_up(struct td_request *request, bool is_stale)
{
	struct td_sse *stream = request->stream;
	if (!stream->caught_up) {
		stream->caught_up = true;
		pr_buffer_str(&request->http.text, ": caught up\n\n");
		if (request->announces) {
			pr_buffer_printf(&request->http.text, "event: caught-up\ndata: {%s}\n",
				is_stale ? "\"stale\":true" : "");
			put_id(request, stream->position);
		}
	}
}

static bool sse_same_record(const struct pr_event *a, const struct pr_event *b)
{
	return a->shard == b->shard && a->offset == b->offset;
}

static bool sse_begin_page(
	const struct td_sse *stream, struct td_sse_cursor *sse_cursor, struct rt_bytes end)
{
	snprintf(sse_cursor->token, sizeof(sse_cursor->token), "%.*s", RT_BYTES_ARG(end));
	return pr_position_parse_marked(sse_cursor->token, sse_cursor->end_offsets,
		       sse_cursor->end_marks, SH_SHARDS_MAX) &&
	       pr_position_parse_marked(
		       stream->position, sse_cursor->offsets, sse_cursor->marks, SH_SHARDS_MAX);
}

static bool show_page(struct td_request *request, struct rt_bytes body)
{
	struct td_http_server *server = request->server;
	struct td_sse *stream = request->stream;
	struct pr_page page;
	struct pr_event event, next;
	if (server->sse_cursor == NULL) {
		server->sse_cursor = RT_MUST(calloc(1, sizeof(*server->sse_cursor)));
	}
	if (!pr_page_read(body, &page) ||
		!sse_begin_page(stream, server->sse_cursor, page.position)) {
		return false;
	}
	int more = pr_page_next(&body, &event);
	while (more == 1) {
		size_t size = request->http.text.size;
		if (request->http.feed.show != NULL) {
			sse_show(request, &event);
		} else {
			show_as_json(request, &event);
		}
		stream->owes_id = stream->owes_id || request->http.text.size > size;
		more = pr_page_next(&body, &next);
		if (more != 1 || !sse_same_record(&event, &next)) {
			end_record(request, &event);
		}
		event = next;
	}
	if (more != 0) {
		return false;
	}
	move_to(stream, page.position);
	if (!page.more) {
		say_caught_up(request, page.stale);
	}
	return true;
}

/* ---- the response ---- */
static void sse_refuse(struct td_request *request)
{
	uint32_t code = request->call.out.code;
	td_sse_free(request);
	ac_exchange_begin(&request->http);
	if (code == TROUPE__CODE__CODE_BUSY || code == TROUPE__CODE__CODE_UNAVAILABLE ||
		code == TROUPE__CODE__CODE_TIMEOUT) {
		char why[200];
		snprintf(why, sizeof(why), "%.*s", RT_BYTES_ARG(request->call.out.error));
		td_sse_respond_retry(request, why);
		request->limited = request->call.auth.limited;
		ac_call_clear(&request->call);
	} else if (!td_answer_failed(request)) {
		troupe_http_fail(&request->http, 404, "there is no such feed");
	}
}

/* Begins the response once the feed has confirmed the starting position by returning a first page.
 * That page's events are not sent yet; they are read again later. */
static void sse_begin(struct td_request *request)
{
	struct td_sse *stream = request->stream;
	struct rt_bytes rest = request->call.out.payload;
	struct pr_page page = {0};
	struct pr_event event;
	bool from_now = strcmp(stream->position, "end") == 0;
	if (!pr_page_read(rest, &page)) {
		stream->ended = true;
	} else if (from_now && page.position.size > 0) {
		move_to(stream, page.position);
	}
	stream->begun = true;
	pr_buffer_str(&request->http.text, "retry: 1000\n");
	put_id(request, stream->position);
	if (from_now || (!page.more && pr_page_next(&rest, &event) == 0)) {
		say_caught_up(request, page.stale);
	}
}

/* Sends an SSE comment as a keepalive after a page without matching events. Every STREAM_WAIT_MS it
 * sends the position instead, so that a client which reconnects does not rescan skipped events. */
static void say_alive(struct td_request *request)
{
	struct td_sse *stream = request->stream;
	if (rt_clock_now_ms() - stream->id_ms >= STREAM_WAIT_MS) {
		put_id(request, stream->position);
	} else {
		pr_buffer_str(&request->http.text, ":\n\n");
	}
}

/* Tells the client why its token was rejected, since an EventSource would otherwise reconnect in
 * vain. */
static void sse_say_why(struct td_request *request)
{
	const struct ac_call *call = &request->call;
	struct pr_buffer *text = &request->http.text;
	int status = call->out.code == TROUPE__CODE__CODE_UNAUTHENTICATED ? 401
		     : call->out.code == TROUPE__CODE__CODE_FORBIDDEN     ? 403
		     : call->auth.limited                                 ? 429
									  : 0;
	if (status != 0) {
		pr_buffer_printf(text, "event: refused\ndata: {\"status\":%d,\"error\":", status);
		pr_buffer_json_string(text, call->out.error);
		pr_buffer_str(text, "}\n\n");
	}
}

void td_sse_answered(struct td_request *request)
{
	struct td_sse *stream = request->stream;
	struct troupe_http *http = &request->http;
	http->text.size = 0;
	if (!stream->begun && request->call.out.code != TROUPE__CODE__CODE_OK) {
		sse_refuse(request);
		return;
	}
	if (!stream->begun) {
		sse_begin(request);
	} else if (request->call.out.code != TROUPE__CODE__CODE_OK ||
		   !show_page(request, request->call.out.payload) || http->text.failed) {
		/* Ends the stream. The client then reconnects with its last event id. */
		http->text.size = 0;
		stream->ended = true;
		sse_say_why(request);
	} else if (http->text.size == 0) {
		say_alive(request);
	}
	ac_call_clear(&request->call);
}

bool td_sse_ends(const struct td_request *request)
{
	return request->stream->ended || request->server->net.stopping;
}
