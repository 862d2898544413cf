/* feed_parts.c - reads the shards of a feed request that are on other nodes; each such read is a
 * "part". Merges the parts' pages into the response, or keeps them for the same client's next
 * request. */
#include "sharding/feed/feed_parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/event_page.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "proto/position.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/transport/outgoing.h"

/* A feed read sent to another node counts as lost after this long without a response. */
#define ANSWER_MS 10000u
#define KEPT_MS   10000u /* how long a page is kept for the reader's next request */
#define TICK_MS   1000u

struct sh_feed_part {
	/* next in the same hash bucket of feed->parts, which is keyed by `reader` */
	struct sh_feed_part *next;
	/* The request that this part serves. NULL after that request has ended, until the same
	 * reader's next request takes the part over. */
	struct sh_feed_request *request;
	/* identifies the client's feed reader by the fields that all its requests share
	 * (reader_of); malloc'd */
	struct rt_bytes reader;
	uint64_t id, node, until_ms;
	uint64_t shards[SH_BITS];
	/* Each shard's offset and history mark before and after the read, in one allocation. */
	uint64_t *from, *upto;
	uint32_t *from_marks, *marks;
	bool waits; /* a long poll: there were no events when it began */
	/* when this read was sent to the other node, some of its shards had more events to read */
	bool behind;
	bool seeks_end; /* The part was sent with the position "end", and yields only offsets. */
	bool answered;

	/* The response, valid once `answered` is set. */
	uint32_t code;
	struct rt_bytes bytes; /* the page or the error text; malloc'd and NUL-terminated */
	struct pr_page page;
};

/* ---- lists ---- */

static struct sh_feed_part **feed_parts_list_of(struct sh_feed *feed, uint64_t number)
{
	return &feed->parts[number % SH_FEED_PART_LISTS];
}

static void part_free(struct sh_feed_part *part)
{
	rt_bytes_free(part->reader);
	rt_bytes_free(part->bytes);
	free(part->from);
	free(part);
}

static void feed_parts_drop(struct sh_feed *feed, struct sh_feed_part *part)
{
	struct sh_feed_part **at = feed_parts_list_of(feed, part->id);
	while (*at != part) {
		at = &(*at)->next;
	}
	*at = part->next;
	if (part->request != NULL) {
		sh_bits_subtract(part->request->remote->asked, part->shards);
	} else {
		feed->kept_bytes -= part->bytes.size;
	}
	feed->part_count--;
	part_free(part);
}

/* Returns the encoded fields that all requests of one reader share. The caller frees them. */
static struct rt_bytes reader_of(const struct sh_feed_request *request)
{
	static char none[] = "";
	Troupe__ReadFeed same = *request->remote->in;
	same.position = none;
	same.wait_ms = 0;
	same.n_shards = 0;
	size_t size = troupe__read_feed__get_packed_size(&same);
	uint8_t *bytes = RT_MUST(malloc(size + 1));
	bytes[0] = request->call->in.json;
	troupe__read_feed__pack(&same, bytes + 1);
	return rt_bytes_of(bytes, size + 1);
}

void sh_parts_begin(struct sh_feed_request *request)
{
	struct rt_bytes reader = reader_of(request);
	request->remote->reader = reader;
	request->remote->parts =
		feed_parts_list_of(request->feed, rt_hash(reader.data, reader.size));
}

/* Walks the list from `part` on, and returns the first part (a read of the feed from one other
 * node) that serves `request`, or NULL. */
static struct sh_feed_part *feed_parts_own(
	const struct sh_feed_request *request, struct sh_feed_part *part)
{
	while (part != NULL && part->request != request) {
		part = part->next;
	}
	return part;
}

static struct sh_feed_part *first_of(const struct sh_feed_request *request)
{
	return feed_parts_own(request, *request->remote->parts);
}

static struct sh_feed_part *part_new(
	struct sh_feed_request *request, uint64_t node, const uint64_t *shards)
{
	struct sh_feed *feed = request->feed;
	uint32_t count = feed->options.shard_count;
	struct sh_feed_part *part = RT_MUST(calloc(1, sizeof(*part)));
	part->from = RT_MUST(calloc(count, 2 * sizeof(uint64_t) + 2 * sizeof(uint32_t)));
	part->upto = part->from + count;
	part->from_marks = (uint32_t *)(void *)(part->upto + count);
	part->marks = part->from_marks + count;
	part->request = request;
	part->node = node;
	part->reader = reader_of(request);
	/* A response looks the part up by its id, and a request by the hash of its reader. The id
	 * is chosen so that both lookups lead to the same hash bucket. */
	struct sh_feed_part **list = request->remote->parts;
	part->id = ++feed->part_ids * SH_FEED_PART_LISTS + (uint64_t)(list - feed->parts);
	memcpy(part->shards, shards, sizeof(part->shards));
	sh_bits_union(request->remote->asked, shards);
	part->next = *list;
	*list = part;
	feed->part_count++;
	return part;
}

/* ---- sending parts ---- */

static rt_err send_read(struct sh_feed_request *request, struct sh_feed_part *part,
	uint32_t wait_ms, char *position)
{
	const struct sh_feed *feed = request->feed;
	const struct sh_wire *wire = feed->options.wire;
	uint32_t shards[SH_SHARDS_MAX];
	Troupe__ReadFeed read = *request->remote->in;
	read.n_shards = 0;
	read.shards = shards;
	for (uint32_t i = 0; i < feed->options.shard_count; i++) {
		if (sh_bits_has(part->shards, i)) {
			shards[read.n_shards++] = i;
		}
	}
	read.position = position;
	read.wait_ms = wait_ms;
	/* Ask this peer for half a page, to leave space for events from this node or other
	 * peers. */
	read.max_bytes = request->sized ? request->max_bytes / 2 : 0;
	const struct pr_call call = {.call_id = part->id,
		.kind = TROUPE__KIND__KIND_FEED,
		.json = request->call->in.json,
		.stale = request->call->in.stale,
		.timeout_ms = wait_ms + ANSWER_MS,
		.payload = pr_pack(&read.base)};
	size_t size = pr_call_size(&call);
	uint8_t *frame = RT_MUST(malloc(size + 1));
	frame[0] = SH_FRAME_FEED;
	pr_call_put(frame + 1, &call);
	rt_err err = wire->send(wire->arg, part->node, SH_LANE_CALL, rt_bytes_of(frame, size + 1));
	free(frame);
	rt_bytes_free(call.payload);
	return err;
}

static void forget_route(struct sh_feed *feed, const struct sh_feed_part *part)
{
	for (uint32_t i = 0; i < feed->options.shard_count; i++) {
		if (sh_bits_has(part->shards, i)) {
			feed->routes[i] = feed->routes[i] == part->node ? 0 : feed->routes[i];
			feed->refused[i] = part->node;
		}
	}
}

void sh_parts_ask(
	struct sh_feed_request *request, uint64_t node, const uint64_t *shards, uint32_t wait_ms)
{
	struct sh_feed *feed = request->feed;
	struct rt_thread *thread = feed->options.host->thread;
	struct sh_feed_remote *remote = request->remote;
	uint32_t count = feed->options.shard_count;
	struct sh_feed_part *part = part_new(request, node, shards);
	char *position = RT_MUST(malloc(PR_POSITION_MAX(count)));
	part->waits = wait_ms > 0;
	part->behind = sh_bits_overlap(shards, remote->more);
	part->until_ms = rt_thread_now_ms(thread) + wait_ms + ANSWER_MS;
	for (uint32_t i = 0; i < count; i++) {
		if (sh_bits_has(shards, i)) {
			part->from[i] = request->position[i];
			part->from_marks[i] = sh_feed_mark_at(request, i);
		}
	}
	pr_position_print_marked(
		part->from, request->marks == NULL ? NULL : part->from_marks, count, position);
	part->seeks_end = sh_bits_overlap(shards, remote->at_end);
	if (part->seeks_end) {
		snprintf(position, PR_POSITION_MAX(count), "end");
	}
	rt_err err = feed->part_count > SH_PARTS_MAX ? RT_E_FULL
						     : send_read(request, part, wait_ms, position);
	if (err != RT_OK) {
		forget_route(feed, part);
		sh_bits_subtract(remote->placed, shards);
		feed_parts_drop(feed, part);
	} else if (feed->part_count == 1) {
		rt_timer_start(thread, &feed->tick, TICK_MS);
	}
	free(position);
}

/* ---- passing parts to the reader's next request ---- */

/* Keeps a part (another node's response to a feed read) whose request has ended, for the same
 * reader's next request. Drops the part if it failed, has no events, or would make all kept parts
 * exceed SH_PARTS_BYTES. */
static void feed_parts_shelve(struct sh_feed *feed, struct sh_feed_part *part)
{
	feed->kept_bytes += part->bytes.size;
	part->until_ms = rt_thread_now_ms(feed->options.host->thread) + KEPT_MS;
	if (part->code != TROUPE__CODE__CODE_OK || part->page.events == 0 ||
		feed->kept_bytes > SH_PARTS_BYTES) {
		feed_parts_drop(feed, part);
	}
}

void sh_parts_leave(struct sh_feed_request *request)
{
	for (struct sh_feed_part *part = first_of(request), *next; part != NULL; part = next) {
		next = feed_parts_own(request, part->next);
		sh_bits_subtract(request->remote->asked, part->shards);
		part->request = NULL;
		if (part->answered) {
			feed_parts_shelve(request->feed, part);
		}
	}
}

static bool stands_there(const struct sh_feed_request *request, const struct sh_feed_part *part)
{
	uint32_t count = request->feed->options.shard_count;
	uint32_t i = 0;
	while (i < count &&
		(!sh_bits_has(part->shards, i) || request->position[i] == part->from[i])) {
		i++;
	}
	return i == count;
}

/* The other node checks the marks that the part was sent with. A request with other marks may be
 * from another history, even at the same offsets. */
static bool has_same_marks(const struct sh_feed_request *request, const struct sh_feed_part *part)
{
	uint32_t count = request->feed->options.shard_count;
	uint32_t i = 0;
	while (i < count && (!sh_bits_has(part->shards, i) ||
				    sh_feed_mark_at(request, i) == part->from_marks[i])) {
		i++;
	}
	return i == count;
}

static bool feed_parts_fits(const struct sh_feed_request *request, const struct sh_feed_part *part)
{
	const struct sh_feed_remote *remote = request->remote;
	for (uint32_t i = 0; i < SH_BITS; i++) {
		uint64_t open = remote->shards[i] & ~remote->asked[i] & ~remote->at_end[i];
		if ((part->shards[i] & ~open) != 0) {
			return false;
		}
	}
	return !part->seeks_end && !sh_feed_lacks_an_end(remote) &&
	       rt_bytes_equal(part->reader, remote->reader) && stands_there(request, part) &&
	       has_same_marks(request, part);
}

void sh_parts_adopt(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	struct sh_feed_remote *remote = request->remote;
	for (struct sh_feed_part *part = *remote->parts; part != NULL; part = part->next) {
		if (part->request == NULL && feed_parts_fits(request, part)) {
			part->request = request;
			feed->kept_bytes -= part->bytes.size;
			sh_bits_union(remote->asked, part->shards);
			if (part->waits) {
				/* This sub-request is a long poll, which returns as soon as these
				 * shards have events. So they need not be asked whether they have
				 * any. */
				sh_bits_union(remote->clear, part->shards);
			}
			if (part->behind) {
				sh_bits_union(remote->more, part->shards);
			}
		}
	}
}

/* ---- responses ---- */

/* Parses the part's page and position. Returns false if either is invalid for this feed. */
static bool feed_parts_read_page(const struct sh_feed *feed, struct sh_feed_part *part)
{
	uint32_t count = feed->options.shard_count;
	if (!pr_page_read(part->bytes, &part->page)) {
		return false;
	}
	char *position =
		RT_MUST(strndup((const char *)part->page.position.data, part->page.position.size));
	bool good = pr_position_parse_marked(position, part->upto, part->marks, count);
	free(position);
	return good;
}

static void feed_parts_came(
	struct sh_feed *feed, struct sh_feed_part *part, const struct pr_answer *answer)
{
	struct sh_feed_request *request = part->request;
	bool good = answer->code == TROUPE__CODE__CODE_OK;
	part->answered = true;
	part->code = answer->code;
	part->bytes = rt_bytes_dup(good ? answer->payload : answer->error);
	if (good && !feed_parts_read_page(feed, part)) {
		part->code = TROUPE__CODE__CODE_INTERNAL;
		rt_bytes_free(part->bytes);
		part->bytes = rt_bytes_dup(rt_bytes_str("its response is not a valid feed page"));
	}
	if (request != NULL) {
		sh_feed_part_came(request);
	} else {
		feed_parts_shelve(feed, part);
	}
}

void sh_parts_answered(struct sh_feed *feed, uint64_t from, struct rt_bytes answers)
{
	struct pr_answer got;
	while (pr_answers_next(&answers, &got) == 1) {
		struct sh_feed_part *part = *feed_parts_list_of(feed, got.call_id);
		while (part != NULL && part->id != got.call_id) {
			part = part->next;
		}
		if (part != NULL && part->node == from && !part->answered) {
			(void)ac_catalog_need(feed->options.host->codec.registry, got.seq);
			feed_parts_came(feed, part, &got);
		}
	}
}

typedef bool is_lost_fn(const struct sh_feed_part *part, uint64_t what);

static struct sh_feed_part *find_lost(struct sh_feed_part *part, is_lost_fn *is_lost, uint64_t what)
{
	while (part != NULL && !is_lost(part, what)) {
		part = part->next;
	}
	return part;
}

/* Fails or drops all parts for which is_lost is true. Notifying a request may change the lists, so
 * each search restarts at the head of its list. */
static void feed_parts_lose(
	struct sh_feed *feed, is_lost_fn *is_lost, uint64_t what, const char *why)
{
	const struct pr_answer none = {
		.code = TROUPE__CODE__CODE_UNAVAILABLE, .error = rt_bytes_str(why)};
	for (uint32_t i = 0; i < SH_FEED_PART_LISTS; i++) {
		struct sh_feed_part *part;
		while ((part = find_lost(feed->parts[i], is_lost, what)) != NULL) {
			if (part->answered) {
				feed_parts_drop(feed, part);
			} else {
				feed_parts_came(feed, part, &none);
			}
		}
	}
}

static bool is_at(const struct sh_feed_part *part, uint64_t node)
{
	return part->node == node && !part->answered;
}

static bool is_late(const struct sh_feed_part *part, uint64_t now_ms)
{
	return part->until_ms <= now_ms && (!part->answered || part->request == NULL);
}

void sh_feed_lost(struct sh_feed *feed, uint64_t node)
{
	feed_parts_lose(feed, is_at, node, "the connection to that node broke");
}

void sh_parts_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_feed *feed = RT_CONTAINER(timer, struct sh_feed, tick);
	feed_parts_lose(
		feed, is_late, rt_thread_now_ms(thread), "that node did not respond in time");
	if (feed->part_count > 0 && !feed->stopped) {
		rt_timer_start(thread, timer, TICK_MS);
	}
}

/* ---- merging parts into the page ---- */

bool sh_parts_pending(const struct sh_feed_request *request)
{
	struct sh_feed_part *part = first_of(request);
	while (part != NULL && (part->answered || part->waits)) {
		part = feed_parts_own(request, part->next);
	}
	return part != NULL;
}

bool sh_parts_have_events(const struct sh_feed_request *request)
{
	struct sh_feed_part *part = first_of(request);
	while (part != NULL && (!part->answered || part->page.events == 0)) {
		part = feed_parts_own(request, part->next);
	}
	return part != NULL;
}

/* Returns the size in bytes of the encoded events, which come first in the part's page. */
static size_t events_size(const struct sh_feed_part *part)
{
	struct rt_bytes rest = part->bytes;
	struct pr_field field;
	size_t size = 0;
	while (pr_field_next(&rest, &field) > 0 && field.number == 1) {
		size = part->bytes.size - rest.size;
	}
	return size;
}

/* Appends the part's events to the page, and advances the position. Returns false if they do not
 * fit. */
static bool feed_parts_add(
	struct sh_feed_request *request, struct sh_feed_part *part, struct ac_page *page)
{
	struct sh_feed_remote *remote = request->remote;
	uint32_t limit = request->limit != 0 ? request->limit
			 : request->sized    ? UINT32_MAX
					     : AC_PAGE_EVENTS;
	const uint32_t events = part->seeks_end ? 0 : part->page.events;
	const size_t size = events > 0 ? events_size(part) : 0;
	if (page->count > 0 && events > 0 &&
		(page->count + events > limit || page->size + size > request->max_bytes)) {
		return false;
	}
	ac_page_add_packed(page, rt_bytes_of(part->bytes.data, size), events);
	for (uint32_t i = 0; i < request->feed->options.shard_count; i++) {
		if (sh_bits_has(part->shards, i)) {
			request->position[i] = part->upto[i];
			request->feed->refused[i] = 0;
			sh_feed_set_mark(request, i, part->marks[i]);
		}
	}
	sh_bits_subtract(remote->at_end, part->shards);
	sh_bits_union(remote->clear, part->shards);
	sh_bits_subtract(remote->more, part->shards);
	if (part->page.more) {
		sh_bits_union(remote->more, part->shards);
	}
	sh_bits_subtract(remote->stale, part->shards);
	if (part->page.stale) {
		sh_bits_union(remote->stale, part->shards);
	}
	return true;
}

static void take_failure(struct sh_feed_request *request, const struct sh_feed_part *part)
{
	struct sh_feed_remote *remote = request->remote;
	snprintf(remote->why, sizeof(remote->why), "node %llu: %s", (unsigned long long)part->node,
		(const char *)part->bytes.data);
	forget_route(request->feed, part);
	sh_bits_subtract(remote->clear, part->shards);
	sh_bits_subtract(remote->placed, part->shards);
}

/* Returns a part (a sub-request to another node) whose response is GONE, meaning that the position
 * is not in that store's history. Returns NULL if there is none. */
static const struct sh_feed_part *find_gone(const struct sh_feed_request *request)
{
	const struct sh_feed_part *part = first_of(request);
	while (part != NULL && (!part->answered || part->code != TROUPE__CODE__CODE_GONE)) {
		part = feed_parts_own(request, part->next);
	}
	return part;
}

bool sh_parts_take(struct sh_feed_request *request, struct ac_page *page)
{
	const struct sh_feed_part *gone = find_gone(request);
	if (gone != NULL) {
		ac_page_done(page);
		sh_feed_fail(request, gone->code, "%s", (const char *)gone->bytes.data);
		return false;
	}
	for (struct sh_feed_part *part = first_of(request), *next; part != NULL; part = next) {
		next = feed_parts_own(request, part->next);
		if (!part->answered) {
			continue;
		}
		if (part->code != TROUPE__CODE__CODE_OK) {
			take_failure(request, part);
		} else if (!stands_there(request, part)) {
			/* This node has meanwhile read these events locally, so the request has
			 * moved past the offsets at which the other node's page begins. That page
			 * is discarded. */
			sh_bits_subtract(request->remote->clear, part->shards);
		} else if (!feed_parts_add(request, part, page)) {
			/* The page is full, so the other node's response is kept for the next
			 * page. */
			page->more = true;
			continue;
		}
		feed_parts_drop(request->feed, part);
	}
	return true;
}

void sh_parts_free(struct sh_feed *feed)
{
	for (uint32_t i = 0; i < SH_FEED_PART_LISTS; i++) {
		for (struct sh_feed_part *part = feed->parts[i], *next; part != NULL; part = next) {
			next = part->next;
			part_free(part);
		}
	}
}
