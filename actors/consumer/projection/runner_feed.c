/* runner_feed.c - the runner's use of the feed: requests pages, applies them, and decides when
 * to commit. */
#include <string.h>

#include "actors/consumer/feed/event.h"
#include "actors/consumer/projection/runner.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"

#define POLL_MS        5000u
/* long-poll time while a shard's next event waits for its cause, or the view lags behind the
 * feed */
#define POLL_BEHIND_MS 20u
#define STORE_EVERY_MS 1000u /* commit interval for offsets that passed only filtered-out events */
#define SPACE_LOOK_MS  1000u
#define LIVE_PAGE      (512u << 10)
#define BUILD_PAGE     (2u << 20)
#define NEAR_RECORDS   4096u /* a rebuild this close to the feed's end pauses the live view */

static void learn_head(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (!runner->feed.head_known) {
		runner->feed.head_known =
			ac_projection_source_end(runner->feed.source, runner->shard_count,
				runner->feed.head, &info) == RT_OK;
		if (!runner->feed.head_known) {
			ac_projection_runner_feed_failed(runner, info.text);
		}
	}
}

/* Returns the value for ReadFeed.since_ms: the read fails with GONE if a sweep after that time has
 * removed unread events. A view that is being filled from the first event accepts such removals,
 * and uses the current time. Otherwise frequent sweeps would restart the fill forever. */
static uint64_t runner_feed_since_ms(struct ac_projection_runner *runner, const uint64_t *position)
{
	struct ac_projection_feed_state *feed = &runner->feed;
	bool is_empty = true;
	for (uint32_t i = 0; is_empty && i < runner->shard_count; i++) {
		is_empty = position[i] == 0;
	}
	feed->is_filling = !runner->status.caught_up && (feed->is_filling || is_empty);
	if (feed->is_filling) {
		feed->restarted_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	}
	return feed->restarted_ms > feed->since_ms ? feed->restarted_ms : feed->since_ms;
}

static void runner_feed_ask(
	struct ac_projection_runner *runner, enum ac_projection_lane lane, uint32_t wait_ms)
{
	const struct troupe_projection *projection = runner->projection;
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	const bool one_type = ac_projection_types_at(projection->types, 1) == NULL;
	bool any = false;
	for (uint32_t i = 0; i < tracker->count; i++) {
		runner->share.mine[i] = tracker->mine[i] && !tracker->holds[i].held;
		any = any || runner->share.mine[i];
	}
	if (!any) {
		/* No shard is to be read, so the feed need not confirm that the position is in its
		 * history. */
		ac_projection_runner_confirm(runner);
		return;
	}
	ac_projection_tracker_next(tracker, runner->feed.has_page ? runner->feed.page.from : NULL,
		runner->feed.page.upto, runner->feed.asked_from[lane]);
	for (uint32_t i = 0; i < tracker->count; i++) {
		bool ahead = runner->feed.asked_from[lane][i] > tracker->applied[i];
		runner->marks[i] = ahead ? runner->feed.page.marks[i] : tracker->marks[i];
	}
	const struct ac_projection_feed_request wanted = {.position = runner->feed.asked_from[lane],
		.marks = runner->marks,
		.shard_count = tracker->count,
		.shards = runner->share.mine,
		.type = one_type ? ac_projection_types_at(projection->types, 0) : NULL,
		.notices = ac_projection_types_have(projection->types, TROUPE_DELETED),
		.changes = ac_projection_types_have(projection->types, TROUPE_CHANGED),
		.types = one_type || ac_projection_types_at(
					     projection->types, AC_PROJECTION_TYPES_MAX) != NULL
				 ? NULL
				 : projection->types,
		.since_ms = runner_feed_since_ms(runner, runner->feed.asked_from[lane]),
		.tag = projection->tag,
		.wait_ms = wait_ms,
		.max_bytes = runner->live != NULL ? BUILD_PAGE : LIVE_PAGE};
	uv_mutex_lock(&runner->lock);
	ac_projection_source_request(runner->feed.source, lane, &wanted);
	uv_mutex_unlock(&runner->lock);
}

/* Returns the timeout of the feed's long poll. It is short while the runner needs to learn soon
 * that there are no new events: while a shard's next record waits for its cause, the view is
 * catching up, or the runner is rebuilding the view. */
static uint32_t poll_ms(const struct ac_projection_runner *runner)
{
	bool behind =
		runner->apply.tracker.held > 0 || !runner->status.caught_up || runner->live != NULL;
	return behind ? POLL_BEHIND_MS : POLL_MS;
}

/* Publishes the position at the page's end as verified to be of this cluster's history, so that
 * queries need not check that position against the feed. */
static void runner_feed_vouch(struct ac_projection_runner *runner)
{
	const struct ac_projection_page *page = &runner->feed.page;
	struct ac_projection_owner *verified = &runner->published.verified;
	uv_mutex_lock(&runner->lock);
	for (uint32_t i = 0; i < runner->shard_count; i++) {
		if (ac_projection_tracker_usable(&runner->apply.tracker, page->from, i)) {
			verified->offsets[i] = page->upto[i];
			verified->marks[i] = page->marks[i];
		}
	}
	uv_mutex_unlock(&runner->lock);
}

/* Makes the response to the long poll or the immediate read (`lane`) the current page. */
static void runner_feed_take_page(struct ac_projection_runner *runner, enum ac_projection_lane lane)
{
	struct ac_projection_page *page = &runner->feed.page;
	char error[320];
	int code = ac_projection_source_take_page(runner->feed.source, runner->options->registry,
		lane, runner->shard_count, page, error);
	if (code == TROUPE_GONE) {
		ac_projection_runner_gone(runner);
		return;
	}
	if (code != TROUPE_OK) {
		ac_projection_runner_feed_failed(runner, error);
		return;
	}
	memcpy(page->from, runner->feed.asked_from[lane],
		runner->shard_count * sizeof(*page->from));
	ac_projection_tracker_mark(&runner->apply.tracker, page->from, page->upto, page->marks);
	runner_feed_vouch(runner);
	ac_projection_runner_confirm(runner);
	runner->feed.has_page = true;
	runner->feed.more = page->more;
	runner->feed.backoff_ms = 0;
	if (runner->status.feed_waits) {
		ac_projection_runner_recovered(runner, false);
	}
	/* The long poll and a concurrent read that does not wait (PEEK) may return the same
	 * events. */
	page->again = runner->feed.peeked || lane == AC_PROJECTION_PEEK;
	runner->feed.peeked = lane == AC_PROJECTION_PEEK;
	if (lane == AC_PROJECTION_POLL) {
		/* Prefetch the next page while this one is applied and committed. */
		runner_feed_ask(runner, AC_PROJECTION_POLL, poll_ms(runner));
	}
}

/* Returns which request to the feed has a response: the long poll (POLL) or the immediate read
 * (PEEK). Returns AC_PROJECTION_LANES if neither has. */
static enum ac_projection_lane runner_feed_answered(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	enum ac_projection_lane lane = ac_projection_source_ready(runner->feed.source);
	uv_mutex_unlock(&runner->lock);
	return lane;
}

/* Returns true if the runner that builds a view's new generation is near the feed's end. Being near
 * is enough, because under load it never reaches the very end. */
static bool runner_feed_is_near(struct ac_projection_runner *runner)
{
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	uint64_t left = 0;
	if (!runner->feed.more) {
		return true;
	}
	if (ac_projection_source_end(
		    runner->feed.source, runner->shard_count, runner->feed.head, NULL) != RT_OK) {
		return false; /* The feed's end could not be read; try again after the next page. */
	}
	for (uint32_t i = 0; i < tracker->count; i++) {
		left += runner->feed.head[i] > tracker->applied[i]
				? runner->feed.head[i] - tracker->applied[i]
				: 0;
	}
	return left <= NEAR_RECORDS;
}

/* Returns true if the commit can wait until the transaction is full: the feed has more events, and
 * the runner is building a new generation, which no query reads yet. */
static bool runner_feed_may_wait(const struct ac_projection_runner *runner)
{
	return runner->live != NULL && runner->feed.more;
}

/* Runs when there is no page to apply: commits if that is due, requests a page, and waits. */
static void runner_feed_idle(struct ac_projection_runner *runner)
{
	uint64_t now = rt_clock_now_ns();
	struct ac_projection_apply *apply = &runner->apply;
	bool dirty = ac_projection_tracker_dirty(&apply->tracker);
	bool store = (apply->open && !runner_feed_may_wait(runner)) ||
		     (dirty && now >= runner->stored_ns + STORE_EVERY_MS * RT_NS_PER_MS);
	if (store && !ac_projection_runner_commit(runner)) {
		return;
	}
	if (runner->live != NULL && !runner->feed.more) {
		ac_projection_runner_build_step(runner);
		if (runner->state != AC_PROJECTION_RUNNING) {
			return;
		}
	}
	uv_mutex_lock(&runner->lock);
	bool busy = ac_projection_source_busy(runner->feed.source, AC_PROJECTION_POLL);
	bool peek = runner->nudged &&
		    !ac_projection_source_busy(runner->feed.source, AC_PROJECTION_PEEK);
	runner->nudged = false;
	uv_mutex_unlock(&runner->lock);
	uint64_t until = runner->share.renew_ns;
	if (now < runner->feed.retry_ns) {
		until = runner->feed.retry_ns < until ? runner->feed.retry_ns : until;
	} else {
		learn_head(runner);
		if (!busy) {
			runner_feed_ask(runner, AC_PROJECTION_POLL, poll_ms(runner));
		}
		if (peek) {
			runner_feed_ask(runner, AC_PROJECTION_PEEK, 0);
		}
	}
	if (dirty && until > runner->stored_ns + STORE_EVERY_MS * RT_NS_PER_MS) {
		until = runner->stored_ns + STORE_EVERY_MS * RT_NS_PER_MS;
	}
	if (apply->tracker.held > 0 && until > now + AC_PROJECTION_HOLDS_MS * RT_NS_PER_MS) {
		until = now + AC_PROJECTION_HOLDS_MS * RT_NS_PER_MS;
	}
	ac_projection_runner_wait(runner, until, true);
}

/* Waits, and returns true, if there is a backlog and disk space is low. A rebuild or a long backlog
 * can fill any disk, which would also fail the event store on that disk. */
static bool runner_feed_waits_for_space(struct ac_projection_runner *runner)
{
	static const char text[] =
		"disk space is low: the projection continues when half of --disk-reserve is free";
	const struct ac_projections_options *options = runner->options;
	bool low = runner->feed.more &&
		   ps_view_free_bytes(options->view_url) < options->reserve_bytes / 2;
	if (low != (strcmp(runner->status.error, text) == 0)) {
		/* Needs no lock: only this thread writes status.error. */
		ac_projection_runner_set_state(runner, runner->state, low ? text : "");
	}
	if (low && ac_projection_runner_commit(runner)) {
		ac_projection_runner_wait(
			runner, rt_clock_now_ns() + SPACE_LOOK_MS * RT_NS_PER_MS, false);
	}
	return low;
}

void ac_projection_runner_work(struct ac_projection_runner *runner)
{
	if (!runner->feed.has_page) {
		if (!ac_projection_runner_watch_holds(runner)) {
			return;
		}
		enum ac_projection_lane lane = runner_feed_answered(runner);
		if (lane == AC_PROJECTION_LANES) {
			runner_feed_idle(runner);
			return;
		}
		runner_feed_take_page(runner, lane);
		if (!runner->feed.has_page) {
			return;
		}
	}
	if (runner_feed_waits_for_space(runner)) {
		return;
	}
	enum ac_projection_result end =
		ac_projection_apply_page(&runner->apply, &runner->feed.page, rt_clock_now_ns());
	if (!ac_projection_runner_handle_result(runner, end)) {
		ac_projection_runner_publish(runner);
		return;
	}
	if (end == AC_PROJECTION_PAGE_DONE) {
		runner->feed.has_page = false;
		bool alone = !runner_feed_may_wait(runner) &&
			     runner_feed_answered(runner) == AC_PROJECTION_LANES;
		if (runner->apply.open && (alone || ac_projection_runner_is_full(runner))) {
			(void)ac_projection_runner_commit(runner);
		} else if (!runner->apply.open) {
			ac_projection_runner_publish(runner);
		}
		if (runner->live != NULL && runner_feed_is_near(runner)) {
			ac_projection_runner_build_step(runner);
		}
	} else if (end == AC_PROJECTION_YIELD) {
		(void)ac_projection_runner_commit(runner);
	} else {
		ac_projection_runner_publish(runner);
		ac_projection_runner_wait(
			runner, rt_clock_now_ns() + runner->apply.retry_ms * RT_NS_PER_MS, false);
	}
}
