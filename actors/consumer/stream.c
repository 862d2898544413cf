/*
 * stream.c - reads the feed for one projection, ahead of its workers, into a queue for each shard.
 *
 * One read is in flight at a time, for all shards whose queues have capacity. An empty queue always
 * has capacity, so that no shard starves another and an event's cause can always be read.
 */
#include <stdio.h>

#include "actors/consumer/consumers_core.h"
#include "actors/system/removal_log.h"
#include "proto/field.h"
#include "proto/position.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define SPAN_MAX          4096u /* most events read past a shard's oldest unfinished event */
#define STREAM_BYTES      (8u << 20)
#define NODE_BYTES        (64u << 20)
#define PAGE_BYTES        (512u * 1024u)
#define OUTLET_PAGE_BYTES (2u << 20) /* larger pages need fewer seeks to catch up */
/* the size of a feed page while the queued events exceed STREAM_BYTES or NODE_BYTES */
#define SMALL_PAGE_BYTES  (16u * 1024u)
/* The long poll is short: the position moves past filtered-out events only when it returns. */
#define WAIT_MS           250u
#define HURRY_MS          5u
#define RETRY_MS          100u
#define GONE_MS           2000u
#define PAGE_EVENT        1u /* field number in EventPage */

/* ---- selections ---- */

void ac_selection_init(struct ac_selection *selection, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions)
{
	Troupe__ReadFeed filter = TROUPE__READ_FEED__INIT;
	filter.types = join->types;
	filter.n_types = join->n_types;
	filter.tag = join->tag;
	filter.notices = join->forgets && join->kind != TROUPE__CONSUMERS__KIND__KIND_PROCESS;
	filter.changes = join->changes && join->kind == TROUPE__CONSUMERS__KIND__KIND_PROJECTION;
	*selection =
		(struct ac_selection){pr_pack(&filter.base), rt_bytes_dup(permissions), join->json};
}

void ac_selection_done(struct ac_selection *selection)
{
	rt_bytes_free(selection->filter);
	rt_bytes_free(selection->permissions);
	*selection = (struct ac_selection){0};
}

bool ac_selection_equal(const struct ac_selection *a, const struct ac_selection *b)
{
	return a->json == b->json && rt_bytes_equal(a->filter, b->filter) &&
	       rt_bytes_equal(a->permissions, b->permissions);
}

static bool stream_may_read(const struct ac_stream *stream, const struct pr_event *event)
{
	bool may = stream->selection.permissions.size == 0;
	for (uint32_t i = 0; !may && i < stream->permission_count; i++) {
		const struct ac_pattern *parts = stream->permissions[i].parts;
		may = ac_pattern_covers(&parts[0], event->type) &&
		      ac_pattern_covers(&parts[1], event->id);
	}
	return may;
}

/* ---- queues ---- */

void ac_stream_remove(struct ac_consumer *consumer, struct ac_queued_event *pending)
{
	TAILQ_REMOVE(&consumer->shards[pending->event.shard].queue, pending, in_shard);
	consumer->stream.count--;
	consumer->stream.bytes -= sizeof(*pending) + pending->size;
	consumer->host->options.load->queued_bytes -= sizeof(*pending) + pending->size;
	free(pending->error);
	free(pending);
}

static bool stream_wants(const struct ac_consumer *consumer, const struct pr_event *event)
{
	return event->shard < ac_consumer_shard_count(consumer) &&
	       event->offset > consumer->shards[event->shard].read &&
	       stream_may_read(&consumer->stream, event);
}

/* Queues an event if the consumer wants it. `item` is the packed event with its protobuf tag and
 * length. `marks` are the history marks at the end of its page. */
static void stream_add(
	struct ac_consumer *consumer, struct rt_bytes item, size_t body_size, const uint32_t *marks)
{
	struct ac_queued_event *pending = RT_MUST(malloc(sizeof(*pending) + item.size));
	memset(pending, 0, sizeof(*pending));
	memcpy(pending->bytes, item.data, item.size);
	struct rt_bytes body = rt_bytes_of(pending->bytes + item.size - body_size, body_size);
	bool read = pr_event_read(body, &pending->event);
	RT_ASSERT(read); /* Our own feed packed the event. */
	if (!stream_wants(consumer, &pending->event)) {
		free(pending);
		return;
	}
	struct ac_consumer_shard *shard = &consumer->shards[pending->event.shard];
	pending->size = (uint32_t)item.size;
	pending->serial = shard->serial++;
	/* If the shard's history marks (proto/position.h) at the page's start and end differ, it is
	 * unknown which of them applies to the event, so it gets 0. */
	pending->mark = shard->mark == marks[pending->event.shard] ? shard->mark : 0;
	TAILQ_INSERT_TAIL(&shard->queue, pending, in_shard);
	consumer->stream.count++;
	consumer->stream.bytes += sizeof(*pending) + item.size;
	consumer->host->options.load->queued_bytes += sizeof(*pending) + item.size;
	consumer->stream.meta_offset = ac_consumers_meta_offset(consumer->host);
	consumer->stream.catalog_need = ac_catalog_needs_so_far(consumer->host->options.registry);
	if (pending->event.depends_on.size > 0) {
		const struct pr_shard_offset place = {pending->event.shard, pending->event.offset};
		pending->wait = ac_cause_wait_begin(place, pending->event.time_ms);
	}
}

/* ---- reads ---- */

bool ac_stream_page_end(
	const struct pr_page *page, uint32_t shard_count, uint64_t *offsets, uint32_t *marks)
{
	char *position = RT_MUST(strndup(rt_bytes_chars(page->position), page->position.size));
	bool valid = pr_position_parse_marked(position, offsets, marks, shard_count);
	free(position);
	return valid;
}

static void stream_take_page(struct ac_consumer *consumer, struct rt_bytes bytes)
{
	struct ac_stream *stream = &consumer->stream;
	uint32_t count = ac_consumer_shard_count(consumer);
	uint64_t *offsets = RT_MUST(calloc(count, sizeof(*offsets)));
	uint32_t *marks = RT_MUST(calloc(count, sizeof(*marks)));
	struct pr_page page;
	bool read = pr_page_read(bytes, &page);
	RT_ASSERT(read);
	read = ac_stream_page_end(&page, count, offsets, marks);
	RT_ASSERT(read);
	struct pr_field field;
	for (const uint8_t *at = bytes.data; pr_field_next(&bytes, &field) > 0; at = bytes.data) {
		if (field.number == PAGE_EVENT) {
			stream_add(consumer, rt_bytes_of(at, (size_t)(bytes.data - at)),
				field.bytes.size, marks);
		}
	}
	for (uint32_t i = 0; i < count; i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		if (shard->reading && offsets[i] >= shard->read) {
			shard->read = offsets[i];
			shard->mark = marks[i];
			shard->exhausted_ms = page.more ? shard->exhausted_ms : stream->began_ms;
		}
	}
	stream->hurry = stream->hurry || page.more;
	free(marks);
	free(offsets);
}

static void stream_note_missed(struct ac_consumer *consumer, struct rt_bytes error)
{
	const char *kind = ac_consumer_kind_name(consumer), *name = consumer->entry->name;
	char *why = rt_text_format("%.*s; rebuild it, or go on without them: troupe %s skip %s",
		RT_BYTES_ARG(error), kind, name);
	ac_consumers_keep_text(&consumer->error, rt_bytes_str(why));
	if (!consumer->stream.has_missed) {
		rt_log(RT_LOG_ERROR, "consumer", "%s %s stops: %s", kind, name, why);
	}
	consumer->stream.has_missed = true;
	free(why);
}

void ac_stream_set_gone(struct ac_consumer *consumer, char *why)
{
	ac_consumers_keep_text(&consumer->stream.gone, rt_bytes_str(why));
	ac_consumers_keep_text(&consumer->error, rt_bytes_str(why));
	free(why);
}

void ac_stream_accept_removals(struct ac_consumer *consumer)
{
	consumer->entry->since_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	consumer->entry->has_skipped = false;
	consumer->dirty = true;
	if (consumer->stream.has_missed) {
		free(consumer->error);
		consumer->error = NULL;
	}
	consumer->stream.has_missed = false;
	consumer->stream.retry_ms = 0;
	ac_consumer_wake(consumer);
}

static void stream_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	struct ac_stream *stream = &consumer->stream;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	ac_consumer_wake(consumer);
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		free(stream->gone);
		stream->gone = NULL;
		stream->failing_ms = 0;
		stream->has_missed = false;
		stream_take_page(consumer, call->out.payload);
		return;
	}
	bool gone = call->out.code == TROUPE__CODE__CODE_GONE;
	if (gone && rt_bytes_has_prefix(call->out.error, AC_MISSED_EVENTS)) {
		stream->retry_ms = now + GONE_MS;
		stream_note_missed(consumer, call->out.error);
		return;
	}
	stream->retry_ms = now + (gone ? GONE_MS : RETRY_MS);
	stream->failing_ms = stream->failing_ms != 0 ? stream->failing_ms : now;
	if (gone || now - stream->failing_ms >= AC_CONSUMER_STALL_MS) {
		ac_consumers_keep_text(&consumer->error, call->out.error);
	}
	if (gone && stream->gone == NULL) {
		ac_consumers_keep_text(&stream->gone, call->out.error);
		rt_log(RT_LOG_ERROR, "consumer", "%s %s cannot continue: %s",
			ac_consumer_kind_name(consumer), consumer->entry->name, stream->gone);
	}
}

static bool stream_is_within_budget(const struct ac_consumer *consumer)
{
	return consumer->stream.bytes < STREAM_BYTES &&
	       consumer->host->options.load->queued_bytes < NODE_BYTES;
}

static bool stream_has_capacity(const struct ac_consumer *consumer, uint32_t index)
{
	const struct ac_consumer_shard *shard = &consumer->shards[index];
	const struct ac_queued_event *first = TAILQ_FIRST(&shard->queue);
	return first == NULL ||
	       (shard->serial - first->serial < SPAN_MAX && stream_is_within_budget(consumer));
}

static void stream_submit_read(struct ac_consumer *consumer, Troupe__ReadFeed *request)
{
	struct ac_stream *stream = &consumer->stream;
	struct rt_bytes filter = stream->selection.filter;
	uint8_t *bytes = RT_MUST(malloc(filter.size + troupe__read_feed__get_packed_size(request)));
	memcpy(bytes, filter.data, filter.size);
	size_t size = filter.size + troupe__read_feed__pack(request, bytes + filter.size);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_FEED,
		.json = stream->selection.json,
		.payload = rt_bytes_of(bytes, size)};
	stream->long_poll = request->wait_ms > 0;
	stream->hurry = false;
	stream->began_ms = rt_clock_wall_ms();
	ac_request_send(&consumer->host->port, &stream->request, &in, stream_answered, consumer);
	free(bytes);
}

static void stream_read(struct ac_consumer *consumer)
{
	struct ac_stream *stream = &consumer->stream;
	uint32_t count = ac_consumer_shard_count(consumer);
	uint64_t *offsets = RT_MUST(calloc(count, sizeof(*offsets)));
	uint32_t *marks = RT_MUST(calloc(count, sizeof(*marks)));
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.shards = RT_MUST(calloc(count, sizeof(*request.shards)));
	request.position = RT_MUST(malloc(PR_POSITION_MAX(count)));
	for (uint32_t i = 0; i < count; i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		shard->reading = (stream->only == 0 || stream->only == i + 1) &&
				 stream_has_capacity(consumer, i);
		if (shard->reading) {
			request.shards[request.n_shards++] = i;
			offsets[i] = shard->read;
			marks[i] = shard->mark;
		}
	}
	request.marked = true;
	/* With since_ms, the feed reports events that a sweep removed before they were read.
	 * Outlets do not need it, because sweeps always wait for them. */
	if (!ac_consumer_is_outlet(consumer)) {
		const Troupe__Consumer__Registration *entry = consumer->entry;
		request.since_ms = entry->since_ms != 0 ? entry->since_ms : entry->created_ms + 1;
	}
	pr_position_print_marked(offsets, marks, count, request.position);
	request.max_bytes = !stream_is_within_budget(consumer) ? SMALL_PAGE_BYTES
			    : ac_consumer_is_outlet(consumer)  ? OUTLET_PAGE_BYTES
							       : PAGE_BYTES;
	request.wait_ms = stream->hurry || stream->only != 0 ? 0 : WAIT_MS;
	stream->only = 0;
	if (request.n_shards > 0) {
		stream_submit_read(consumer, &request);
	}
	free(request.position);
	free(request.shards);
	free(marks);
	free(offsets);
}

/* Returns true if some shard's queue has capacity for more events, and no read in flight covers
 * that shard. */
static bool stream_misses_a_shard(const struct ac_consumer *consumer)
{
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		if ((consumer->stream.request == NULL || !consumer->shards[i].reading) &&
			stream_has_capacity(consumer, i)) {
			return true;
		}
	}
	return false;
}

void ac_stream_run(struct ac_consumer *consumer)
{
	struct ac_stream *stream = &consumer->stream;
	if (!stream->open || ac_consumers_now_ms(consumer->host) < stream->retry_ms ||
		(stream->request != NULL && !stream->long_poll) ||
		!ac_readers_are_ready(consumer)) {
		return;
	}
	/* A long poll cannot be changed, so start a new read and ignore the old poll's response. */
	if (stream->hurry || stream_misses_a_shard(consumer)) {
		stream->hurry = stream->hurry || stream->request != NULL;
		ac_request_cancel(&stream->request);
		stream_read(consumer);
	}
}

void ac_stream_hurry(struct ac_consumer *consumer)
{
	struct ac_stream *stream = &consumer->stream;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (now >= stream->hurried_ms + HURRY_MS) {
		stream->hurried_ms = now;
		stream->hurry = true;
		ac_consumer_wake(consumer);
	}
}

/* ---- life cycle ---- */

void ac_stream_open(struct ac_consumer *consumer, const struct ac_selection *selection)
{
	struct ac_stream *stream = &consumer->stream;
	RT_ASSERT(!stream->open);
	free(stream->gone);
	*stream = (struct ac_stream){.open = true,
		.hurry = true,
		.selection = {rt_bytes_dup(selection->filter), rt_bytes_dup(selection->permissions),
			selection->json}};
	stream->permissions = ac_scope_parse(selection->permissions, &stream->permission_count);
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		shard->read = shard->origin;
		shard->mark = shard->origin == shard->stored ? shard->stored_mark : 0;
		shard->exhausted_ms = shard->absence.seen_ms = 0;
	}
}

void ac_stream_close(struct ac_consumer *consumer)
{
	struct ac_stream *stream = &consumer->stream;
	if (!stream->open) {
		return;
	}
	ac_consumer_projection_rewind(consumer);
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_queued_event *pending, *next;
		TAILQ_FOREACH_SAFE (pending, &consumer->shards[i].queue, in_shard, next) {
			ac_stream_remove(consumer, pending);
		}
	}
	consumer->failing = 0;
	ac_request_cancel(&stream->request);
	ac_selection_done(&stream->selection);
	free(stream->permissions);
	free(stream->gone);
	*stream = (struct ac_stream){0};
}
