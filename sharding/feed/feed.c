/* feed.c - handles feed requests: parses them, reads on the shard thread or on reader threads, and
 * sends the page. */
#include "sharding/feed/feed.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/feed/feed_parts.h"
#include "sharding/transport/outgoing.h"

#define WAIT_MAX_MS  60000u
#define QUIET_MS     30000u
/* A feed read of up to this many bytes from memory runs directly on the shard thread. */
#define SPOT_BYTES   (32u * 1024u)
#define SPOT_JSON    (4u * 1024u)
#define MANY_RECORDS 512u /* with this many new records, several threads share a read */
#define SLICE_MIN    (64u * 1024u)

/* ---- a request ---- */

static void clear_pieces(struct sh_feed_request *request)
{
	for (uint32_t i = 0; i < request->piece_count; i++) {
		ac_page_done(&request->pieces[i].page);
	}
	free(request->pieces);
	request->pieces = NULL;
	request->piece_count = 0;
}

static void feed_end(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	struct ac_call *call = request->call;
	LIST_REMOVE(request, at);
	rt_timer_stop(feed->options.host->thread, &request->timer);
	clear_pieces(request);
	sh_feed_remote_done(request);
	ac_page_done(&request->page);
	sh_filter_done(&request->filter);
	free(request->position);
	free(request->marks);
	free(request->marked_at);
	free(request->mark_read.places);
	free(request->links);
	free(request);
	ac_answer(feed->options.host, call);
}

/* A worker may take over the type name of a built-in example (example_names.h). If that may have
 * happened, the events that were read may be the worker's, so this fails a read that wants only the
 * example's events, and returns true. By now, the other nodes' responses have told this node
 * whether its copy of the catalog is out of date. */
static bool feed_refuses_example(struct sh_feed_request *request)
{
	const struct ac_registry *registry = request->feed->options.host->codec.registry;
	const bool is_behind = ac_catalog_is_behind(registry);
	const enum ac_example_state state = ac_example_state(registry, request->filter.type);
	if (state == AC_EXAMPLE_FREE && !is_behind) {
		return false;
	}
	sh_feed_fail(request,
		state == AC_EXAMPLE_TAKEN ? TROUPE__CODE__CODE_NOT_FOUND
					  : TROUPE__CODE__CODE_UNAVAILABLE,
		"a worker may have taken the type of this built-in example");
	return true;
}

void sh_feed_send(struct sh_feed_request *request)
{
	uint32_t shards = request->feed->options.shard_count;
	struct ac_page *page = &request->page;
	if (request->call->in.after == AC_EXAMPLE_ONLY && feed_refuses_example(request)) {
		return;
	}
	page->position = RT_MUST(malloc(PR_POSITION_MAX(shards)));
	pr_position_print_marked(
		request->position, request->marked ? request->marks : NULL, shards, page->position);
	request->call->out.code = TROUPE__CODE__CODE_OK;
	ac_page_answer(page, request->call);
	feed_end(request);
}

/* Responds with the page, adding history marks if requested. Takes ownership of the page's data. */
static void feed_finish(struct sh_feed_request *request, struct ac_page *page)
{
	request->page = *page;
	*page = (struct ac_page){0};
	if (request->marked) {
		sh_feed_mark(request);
	} else {
		sh_feed_send(request);
	}
}

void sh_feed_finish_empty(struct sh_feed_request *request)
{
	struct ac_page page;
	ac_page_init(&page, false, 0);
	feed_finish(request, &page);
}

void sh_feed_fail(struct sh_feed_request *request, uint32_t code, const char *format, ...)
{
	char text[256];
	va_list args;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	ac_call_fail(request->call, code, "%s", text);
	feed_end(request);
}

static bool feed_has_news(const struct sh_feed_request *request, uint32_t shard)
{
	return sh_filter_has(&request->filter, shard) &&
	       sh_feed_committed(request->feed, shard) > request->position[shard];
}

bool sh_feed_has_new(const struct sh_feed_request *request)
{
	uint32_t shards = request->feed->options.shard_count;
	uint32_t shard = 0;
	while (shard < shards && !feed_has_news(request, shard)) {
		shard++;
	}
	return shard < shards;
}

/* ---- reading ---- */

void sh_feed_was_read(struct sh_feed_request *request, struct ac_page *page)
{
	struct sh_feed *feed = request->feed;
	uint64_t now = rt_thread_now_ms(feed->options.host->thread);
	bool news = sh_feed_has_new(request);
	page->more = news || request->falls_short;
	bool enough = page->count > 0 || now >= request->deadline_ms || feed->stopped;
	enum sh_feed_joined joined = request->remote != NULL ? sh_feed_join(request, page)
				     : enough                ? SH_FEED_FULL
							     : SH_FEED_EMPTY;
	if (joined == SH_FEED_FULL) {
		page->stale = !page->more && sh_feed_is_stale(request);
		feed_finish(request, page);
	}
	if (joined != SH_FEED_EMPTY) {
		return;
	}
	ac_page_done(page);
	clear_pieces(request);
	uint64_t until = request->deadline_ms;
	if (request->remote != NULL) {
		until = sh_feed_poll_others(request, now);
	}
	if (until == 0) {
		return;
	}
	if (news) {
		sh_feed_continue_later(request);
	} else {
		sh_feed_wait(request, now, until);
	}
}

static void piece_fail(const struct sh_feed_piece *piece)
{
	piece->request->call->out.retry_after_ms = piece->has_missed ? 0 : 100;
	sh_feed_fail(piece->request,
		piece->has_missed ? TROUPE__CODE__CODE_GONE : TROUPE__CODE__CODE_UNAVAILABLE, "%s",
		piece->info.text);
}

static void pieces_read(struct sh_feed_request *request)
{
	struct ac_page *page = &request->pieces[0].page;
	for (uint32_t i = 0; i < request->piece_count; i++) {
		struct sh_feed_piece *piece = &request->pieces[i];
		if (piece->err != RT_OK) {
			piece_fail(piece);
			return;
		}
		if (i > 0) {
			ac_page_join(page, &piece->page);
		}
	}
	sh_feed_was_read(request, page);
}

static void feed_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_feed_piece *piece = (struct sh_feed_piece *)job;
	struct ac_codec own;
	piece->store = store;
	if (piece->page.json) {
		ac_codec_init(&own, piece->request->feed->options.host->codec.registry);
		piece->codec = &own;
	}
	sh_feed_read(piece);
	if (piece->page.json) {
		ac_codec_done(&own);
	}
}

static void feed_done(struct ps_job *job)
{
	struct sh_feed_request *request = ((struct sh_feed_piece *)job)->request;
	if (--request->pieces_left == 0) {
		pieces_read(request);
	}
}

static void init_piece(struct sh_feed_piece *piece, struct sh_feed_request *request, uint32_t of)
{
	*piece = (struct sh_feed_piece){
		.job = {.work = feed_work, .done = feed_done}, .request = request};
	ac_page_init(&piece->page, request->call->in.json, request->limit);
	piece->page.max_bytes = request->max_bytes / of;
	piece->page.notices = request->filter.notices;
	if (request->sized) {
		piece->page.limit = request->limit == 0 ? UINT32_MAX : request->limit;
	}
}

static void begin_read(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	atomic_store_explicit(&request->cursor, 0, memory_order_relaxed);
	request->first_shard = feed->turn++ % feed->options.shard_count;
}

/* Returns how many threads should read the page: several only if there is much to read, and the
 * request limits bytes but not the number of events. */
static uint32_t pieces_for(const struct sh_feed_request *request)
{
	const struct sh_feed *feed = request->feed;
	uint32_t most = request->sized && request->limit == 0 ? feed->options.readers : 1;
	uint32_t shards = 0;
	uint64_t records = 0;
	for (uint32_t i = 0; most > 1 && i < feed->options.shard_count; i++) {
		if (feed_has_news(request, i)) {
			shards++;
			records += sh_feed_committed(feed, i) - request->position[i];
		}
	}
	most = most < SH_FEED_PIECES ? most : SH_FEED_PIECES;
	return most < 2 || records < MANY_RECORDS ? 1 : most < shards ? most : shards;
}

/* Returns true if, in every shard with new records, the next record to read is cached in memory.
 * Such a request gets priority over requests that read whole logs. */
static bool keeps_up(const struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	uint32_t shard = 0;
	while (shard < feed->options.shard_count &&
		(!feed_has_news(request, shard) ||
			sh_tails_has(feed->options.tails, shard, request->position[shard] + 1))) {
		shard++;
	}
	return shard == feed->options.shard_count;
}

static void read_by_threads(struct sh_feed_request *request)
{
	struct ac_host *host = request->feed->options.host;
	uint32_t count = pieces_for(request);
	bool low_priority = !keeps_up(request);
	request->pieces = RT_MUST(calloc(count, sizeof(*request->pieces)));
	begin_read(request);
	ac_count(&request->feed->threads, 1);
	request->slice = request->max_bytes / (2 * count);
	if (request->slice < SLICE_MIN || request->filter.count == 1) {
		request->slice = request->filter.count == 1 ? request->max_bytes : SLICE_MIN;
	}
	request->piece_count = count;
	for (uint32_t i = 0; i < count; i++) {
		init_piece(&request->pieces[i], request, count);
		request->pieces[i].job.low_priority = low_priority;
	}
	for (uint32_t i = 0; i < count; i++) {
		/* The jobs take shards from a shared counter, so if the reader queue rejects some
		 * jobs, the accepted jobs still read all shards. */
		request->pieces_left += ac_host_read(host, &request->pieces[i].job) == RT_OK;
	}
	if (request->pieces_left == 0) {
		request->call->out.retry_after_ms = 50;
		sh_feed_fail(request, TROUPE__CODE__CODE_BUSY,
			"too many reads are waiting for the disk; retry later");
	}
}

/* Returns true if all new records are in memory, and small enough for the shard thread to read. */
static bool is_at_hand(const struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	size_t most = request->call->in.json ? SPOT_JSON : SPOT_BYTES;
	size_t sum = 0;
	for (uint32_t i = 0; i < feed->options.shard_count; i++) {
		size_t bytes;
		if (!feed_has_news(request, i)) {
			continue;
		}
		if (!sh_tails_bytes(feed->options.tails, i, request->position[i] + 1,
			    sh_feed_committed(feed, i), most - sum, &bytes)) {
			return false;
		}
		sum += bytes;
	}
	return true;
}

/* The shard thread reads small pages itself, because a round trip to a reader thread would take
 * longer than the read. */
void sh_feed_read_on(struct sh_feed_request *request)
{
	if (request->later || !is_at_hand(request)) {
		request->later = false;
		read_by_threads(request);
		return;
	}
	struct sh_feed_piece piece;
	init_piece(&piece, request, 1);
	piece.codec = &request->feed->options.host->codec;
	begin_read(request);
	ac_count(&request->feed->spot, 1);
	request->slice = request->max_bytes;
	sh_feed_read(&piece);
	if (piece.err == RT_OK) {
		sh_feed_was_read(request, &piece.page);
	} else {
		ac_page_done(&piece.page);
		piece_fail(&piece);
	}
}

void sh_feed_continue(struct sh_feed_request *request)
{
	if (request->unsure) {
		sh_feed_check(request);
	} else {
		sh_feed_read_on(request);
	}
}

void sh_feed_continue_later(struct sh_feed_request *request)
{
	request->later = true;
	sh_feed_continue(request);
}

/* ---- calls ---- */

static uint32_t page_bytes(const struct ac_call *call, uint32_t wanted)
{
	uint32_t bytes = wanted == 0 ? SH_FEED_BYTES : wanted;
	uint32_t share = SH_FEED_MESSAGE_BYTES / (call->feed_reads == 0 ? 1 : call->feed_reads);
	bytes = bytes > SH_FEED_BYTES_MAX ? SH_FEED_BYTES_MAX : bytes;
	bytes = bytes > share ? share : bytes;
	return bytes < SH_FEED_BYTES_MIN ? SH_FEED_BYTES_MIN : bytes;
}

static const char *feed_read_position(struct sh_feed_request *request, const char *position)
{
	uint32_t shards = request->feed->options.shard_count;
	request->from_end = strcmp(position, "end") == 0; /* sh_feed_check finds its offsets. */
	if (request->from_end || position[0] == '\0' ||
		pr_position_parse_marked(position, request->position, request->marks, shards)) {
		return NULL;
	}
	return "field position: not a token of this node's feed";
}

/* Fills the request from the call's ReadFeed. Returns NULL, or a text that says what is wrong. */
static const char *feed_read_request(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	struct rt_bytes payload = request->call->in.payload;
	Troupe__ReadFeed *in = pr_validate_unpack(&troupe__read_feed__descriptor, NULL, payload);
	if (in == NULL) {
		return "payload is not a ReadFeed message, which is always protobuf";
	}
	const char *wrong = sh_filter_parse(&request->filter, in, feed->options.shard_count);
	request->marked = in->marked;
	if (in->marked || strncmp(in->position, "f2.", 3) == 0) {
		request->marks =
			RT_MUST(calloc(feed->options.shard_count, sizeof(*request->marks)));
		request->marked_at = RT_MUST(calloc(feed->options.shard_count, sizeof(uint64_t)));
	}
	if (wrong == NULL) {
		wrong = feed_read_position(request, in->position);
	}
	if (request->marks != NULL) {
		memcpy(request->marked_at, request->position,
			feed->options.shard_count * sizeof(uint64_t));
	}
	uint32_t wait_ms = in->wait_ms < WAIT_MAX_MS ? in->wait_ms : WAIT_MAX_MS;
	request->deadline_ms = rt_thread_now_ms(feed->options.host->thread) + wait_ms;
	request->part = request->call->forwarded;
	request->wants_end = wait_ms == 0 && feed->options.wire != NULL &&
			     !(request->from_end && request->call->in.stale);
	request->limit = in->limit;
	request->sized = in->max_bytes != 0;
	request->max_bytes = page_bytes(request->call, in->max_bytes);
	troupe__read_feed__free_unpacked(in, NULL);
	return wrong;
}

static void go_quiet(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_feed *feed = RT_CONTAINER(timer, struct sh_feed, quiet);
	uint64_t idle_ms = rt_thread_now_ms(thread) - feed->asked_ms;
	bool idle = LIST_EMPTY(&feed->requests);
	if (!idle || idle_ms < QUIET_MS) {
		uint64_t left = idle ? QUIET_MS - idle_ms : QUIET_MS;
		rt_timer_start(thread, timer, left);
		return;
	}
	sh_tails_want(feed->options.tails, false);
	for (uint32_t i = 0; i < feed->options.shard_count; i++) {
		sh_tails_clear(feed->options.tails, i);
	}
}

static void note_interest(struct sh_feed *feed)
{
	feed->asked_ms = rt_thread_now_ms(feed->options.host->thread);
	if (!sh_tails_wanted(feed->options.tails) && !feed->stopped) {
		sh_tails_want(feed->options.tails, true);
		rt_timer_start(feed->options.host->thread, &feed->quiet, QUIET_MS);
	}
}

static struct sh_feed_request *new_request(struct sh_feed *feed, struct ac_call *call)
{
	struct sh_feed_request *request = RT_MUST(calloc(1, sizeof(*request)));
	request->feed = feed;
	request->call = call;
	request->position = RT_MUST(calloc(feed->options.shard_count, sizeof(*request->position)));
	rt_timer_init(&request->timer, sh_feed_time_is_up);
	LIST_INSERT_HEAD(&feed->requests, request, at);
	return request;
}

void sh_feed_call(struct sh_feed *feed, struct ac_call *call)
{
	struct sh_feed_request *request = new_request(feed, call);
	note_interest(feed);
	ac_count(&feed->reads, 1);
	const char *wrong = feed_read_request(request);
	if (wrong != NULL) {
		sh_feed_fail(request, TROUPE__CODE__CODE_BAD_REQUEST, "%s", wrong);
	} else {
		sh_feed_check(request);
	}
}

void sh_feed_frame(struct sh_feed *feed, uint64_t from, struct rt_bytes frame)
{
	struct rt_bytes body = rt_bytes_of(frame.data + 1, frame.size - 1);
	if (frame.data[0] == SH_FRAME_FEED) {
		sh_feed_serve(feed, from, body);
	} else {
		sh_parts_answered(feed, from, body);
	}
}

/* ---- life cycle ---- */

struct sh_feed *sh_feed_open(const struct sh_feed_options *options)
{
	RT_ASSERT(options->shard_count <= SH_SHARDS_MAX);
	struct sh_feed *feed = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*feed)));
	memset(feed, 0, sizeof(*feed));
	feed->post.run = sh_feed_committed_more;
	feed->options = *options;
	/* Start at a random id: other nodes may still respond to long polls of this node's previous
	 * process. */
	feed->part_ids = rt_hash_mix(options->instance);
	rt_timer_init(&feed->quiet, go_quiet);
	rt_timer_init(&feed->tick, sh_parts_tick);
	const struct sh_history_options mark_read = {.shard_count = options->shard_count,
		.committed = options->committed,
		.since = options->since};
	feed->history = sh_history_new(&mark_read);
	return feed;
}

void sh_feed_stop(struct sh_feed *feed)
{
	feed->stopped = true;
	rt_timer_stop(feed->options.host->thread, &feed->quiet);
	rt_timer_stop(feed->options.host->thread, &feed->tick);
	struct sh_feed_request *request, *next;
	LIST_FOREACH_SAFE (request, &feed->requests, at, next) {
		if (request->waiting && request->wants_end) {
			/* It waits for another node, and an empty page would pass for the end. */
			sh_feed_stop_waiting(request);
			sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE,
				"the node is shutting down");
		} else if (request->waiting) {
			sh_feed_stop_waiting(request);
			sh_feed_finish_empty(request);
		} else if (request->remote != NULL) {
			sh_feed_remote_stop(request);
		}
	}
}

void sh_feed_stats(const struct sh_feed *feed, struct sh_feed_stats *out)
{
	*out = (struct sh_feed_stats){
		.waiting = atomic_load_explicit(&feed->waiting, memory_order_relaxed),
		.reads = atomic_load_explicit(&feed->reads, memory_order_relaxed),
		.spot = atomic_load_explicit(&feed->spot, memory_order_relaxed),
		.threads = atomic_load_explicit(&feed->threads, memory_order_relaxed),
		.woken = atomic_load_explicit(&feed->woken, memory_order_relaxed)};
}

void sh_feed_free(struct sh_feed *feed)
{
	if (feed != NULL) {
		sh_parts_free(feed);
		free(feed->history);
		free(feed);
	}
}
