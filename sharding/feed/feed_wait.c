/* feed_wait.c - indexes the feed requests that wait (long polls), and wakes them when a matching
 * event is committed. */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/feed/feed_core.h"

/* ---- waiting ---- */

static struct sh_feed_links *feed_wait_list_of(struct sh_feed *feed, struct rt_bytes key)
{
	return &feed->keyed[rt_hash(key.data, key.size) % SH_FEED_KEYS];
}

static void add_link(struct sh_feed_request *request, struct sh_feed_links *list)
{
	struct sh_feed_link *link = &request->links[request->link_count++];
	link->request = request;
	LIST_INSERT_HEAD(list, link, at);
}

/* Adds the request to the most specific wait list that sees every record it wants. */
static void link_up(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	const struct sh_filter *filter = &request->filter;
	struct rt_bytes key = filter->pid.size > 0   ? filter->pid
			      : filter->tag.size > 0 ? filter->tag
						     : filter->type;
	if (request->links == NULL) {
		uint32_t most = key.size > 0 || filter->every ? 1 : filter->count;
		request->links = RT_MUST(calloc(most, sizeof(*request->links)));
	}
	if (key.size > 0) {
		add_link(request, feed_wait_list_of(feed, key));
		feed->keyed_count++;
		feed->tag_count += filter->tag.size > 0;
	} else if (filter->every) {
		add_link(request, &feed->everywhere);
	} else {
		for (uint32_t shard = 0; shard < feed->options.shard_count; shard++) {
			if (sh_filter_has(filter, shard)) {
				add_link(request, &feed->by_shard[shard]);
			}
		}
	}
}

static void unlink_all(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	const struct sh_filter *filter = &request->filter;
	for (uint32_t i = 0; i < request->link_count; i++) {
		LIST_REMOVE(&request->links[i], at);
	}
	if (filter->pid.size + filter->tag.size + filter->type.size > 0) {
		feed->keyed_count--;
		feed->tag_count -= filter->tag.size > 0;
	}
	request->link_count = 0;
}

/* Ends a long poll's wait. No record up to feed->seen has matched the request during the wait, so
 * the request's position skips those records. */
void sh_feed_stop_waiting(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	for (uint32_t i = 0; i < feed->options.shard_count; i++) {
		if (sh_filter_has(&request->filter, i) && request->position[i] < feed->seen[i]) {
			request->position[i] = feed->seen[i];
		}
	}
	unlink_all(request);
	request->waiting = false;
	rt_timer_stop(feed->options.host->thread, &request->timer);
	/* Relaxed order is enough: a commit that sees the old count only posts a needless
	 * wakeup. */
	atomic_fetch_sub_explicit(&feed->waiting, 1, memory_order_relaxed);
}

void sh_feed_wait(struct sh_feed_request *request, uint64_t now, uint64_t until)
{
	struct sh_feed *feed = request->feed;
	/* Increment `waiting`, and then check for commits once more. sh_feed_progressed reads
	 * `waiting` after each commit, so at least one of the two threads sees the other's
	 * write. */
	uint32_t others = atomic_fetch_add_explicit(&feed->waiting, 1, memory_order_acq_rel);
	for (uint32_t i = 0; others == 0 && i < feed->options.shard_count; i++) {
		/* No other request is waiting, so mark all commits so far as seen. */
		feed->seen[i] = sh_feed_committed(feed, i);
	}
	if (sh_feed_has_new(request)) {
		atomic_fetch_sub_explicit(&feed->waiting, 1, memory_order_relaxed);
		sh_feed_continue_later(request);
		return;
	}
	request->waiting = true;
	link_up(request);
	rt_timer_start(feed->options.host->thread, &request->timer, until > now ? until - now : 0);
}

void sh_feed_time_is_up(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_feed_request *request = RT_CONTAINER(timer, struct sh_feed_request, timer);
	(void)thread;
	if (request->waiting) {
		sh_feed_stop_waiting(request);
	}
	if (request->remote != NULL) {
		sh_feed_remote_timeout(request);
	} else {
		sh_feed_finish_empty(request);
	}
}

/* ---- commits ---- */

struct scan {
	struct sh_feed *feed;
	uint32_t shard;
	uint64_t offset;
	struct ps_record record;
	struct sh_feed_request *woken; /* the requests to continue after the scan */
};

static void feed_wait_wake(struct scan *scan, struct sh_feed_request *request)
{
	sh_feed_stop_waiting(request);
	ac_count(&scan->feed->woken, 1);
	request->next_woken = scan->woken;
	scan->woken = request;
}

static bool is_for(const struct scan *scan, const struct sh_feed_request *request)
{
	const struct sh_filter *filter = &request->filter;
	return sh_filter_has(filter, scan->shard) &&
	       scan->offset > request->position[scan->shard] &&
	       sh_filter_matches(filter, &scan->record) &&
	       (filter->tag.size == 0 || sh_filter_tagged(filter, &scan->record));
}

static void wake_list(struct scan *scan, const struct sh_feed_links *list)
{
	struct sh_feed_link *link, *next;
	LIST_FOREACH_SAFE (link, list, at, next) {
		if (is_for(scan, link->request)) {
			feed_wait_wake(scan, link->request);
		}
	}
}

/* Checks all waiting requests, because a tombstone or a patch can match a request for any tag. */
static void wake_for_notice(struct scan *scan)
{
	struct sh_feed_request *request;
	LIST_FOREACH (request, &scan->feed->requests, at) {
		if (request->waiting && is_for(scan, request)) {
			feed_wait_wake(scan, request);
		}
	}
}

static void wake_tags(struct scan *scan)
{
	struct rt_bytes events = scan->record.events;
	struct rt_bytes tag;
	for (struct ps_event event; ps_record_next_event(&events, &event);) {
		while (ps_record_next_tag(&event.tags, &tag)) {
			wake_list(scan, feed_wait_list_of(scan->feed, tag));
		}
	}
}

/* Wakes the requests that want this record. The record was validated before it was written, so
 * decoding cannot fail. */
static void wake_for_record(struct scan *scan, struct rt_bytes bytes)
{
	struct sh_feed *feed = scan->feed;
	struct rt_bytes pid;
	rt_err err = feed->tag_count > 0 ? ps_record_decode(bytes, &scan->record)
					 : ps_record_peek(bytes, &scan->record);
	RT_ASSERT(err == RT_OK);
	if (scan->record.kind == PS_KIND_PATCH) {
		wake_for_notice(scan);
	}
	if (scan->record.kind != PS_KIND_COMMAND) {
		return;
	}
	wake_list(scan, &feed->everywhere);
	wake_list(scan, &feed->by_shard[scan->shard]);
	if (feed->keyed_count == 0) {
		return;
	}
	pid = scan->record.pid;
	wake_list(scan, feed_wait_list_of(feed, pid));
	const uint8_t *bar = memchr(pid.data, '|', pid.size);
	if (bar != NULL) {
		wake_list(scan,
			feed_wait_list_of(feed, rt_bytes_of(pid.data, (size_t)(bar - pid.data))));
	}
	if (feed->tag_count > 0) {
		(scan->record.boundary == PS_BOUNDARY_ENDS ? wake_for_notice : wake_tags)(scan);
	}
}

static bool feed_wait_anybody(const struct sh_feed *feed, uint32_t shard)
{
	return !LIST_EMPTY(&feed->everywhere) || feed->keyed_count > 0 ||
	       !LIST_EMPTY(&feed->by_shard[shard]);
}

/* Wakes every request that waits for this shard. The records are no longer in memory, so each
 * request must read the log. */
static void wake_all_of(struct scan *scan)
{
	struct sh_feed_request *request;
	LIST_FOREACH (request, &scan->feed->requests, at) {
		if (request->waiting && sh_filter_has(&request->filter, scan->shard)) {
			request->unsure = true;
			feed_wait_wake(scan, request);
		}
	}
}

static void scan_shard(struct scan *scan, uint64_t upto)
{
	struct sh_feed *feed = scan->feed;
	uint64_t *seen = &feed->seen[scan->shard];
	while (*seen < upto && feed_wait_anybody(feed, scan->shard)) {
		struct sh_tail_view view;
		if (!sh_tails_acquire(
			    feed->options.tails, scan->shard, *seen + 1, upto, SIZE_MAX, &view)) {
			wake_all_of(scan);
			break;
		}
		for (uint32_t i = 0; i < view.count && feed_wait_anybody(feed, scan->shard); i++) {
			scan->offset = view.from + i;
			wake_for_record(scan, view.records[i].bytes);
			*seen = scan->offset;
		}
		sh_tails_release(&view);
	}
	*seen = upto;
}

void sh_feed_committed_more(struct rt_thread *thread, struct rt_post *post)
{
	(void)thread;
	struct scan scan = {.feed = RT_CONTAINER(post, struct sh_feed, post)};
	struct sh_feed *feed = scan.feed;
	/* Acquire order: makes visible the commits of every thread that found the notification
	 * already pending. */
	(void)atomic_exchange_explicit(&feed->notified, false, memory_order_acq_rel);
	for (; scan.shard < feed->options.shard_count; scan.shard++) {
		uint64_t upto = sh_feed_committed(feed, scan.shard);
		if (upto < feed->seen[scan.shard]) {
			feed->seen[scan.shard] = upto;
			/* The committed offset fell: the log was replaced, or the shard left this
			 * node. */
			wake_all_of(&scan);
		} else if (upto > feed->seen[scan.shard]) {
			scan_shard(&scan, upto);
		}
	}
	for (struct sh_feed_request *request = scan.woken, *next; request != NULL; request = next) {
		next = request->next_woken;
		sh_feed_continue(request);
	}
}

void sh_feed_progressed(struct sh_feed *feed)
{
	/* Use a read-modify-write: a plain load would not be ordered with the store of the
	 * committed offset and with the increment in sh_feed_wait. */
	if (atomic_fetch_add_explicit(&feed->waiting, 0, memory_order_acq_rel) > 0 &&
		!atomic_exchange_explicit(&feed->notified, true, memory_order_acq_rel)) {
		/* No other thread uses feed->post while `notified` is true. */
		feed->post.next = NULL;
		rt_thread_post(feed->options.host->thread, &feed->post);
	}
}
