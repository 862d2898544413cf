/* runner_holds.c - watches the shards that are held back for their causes, and finds out what the
 * rules of causes.h need to know: which causes exist, and what other instances wait for. */
#include <stdio.h>
#include <string.h>

#include "actors/consumer/projection/runner.h"
#include "runtime/base/clock.h"

#define OTHERS_MAX_MS 250u
/* After a shard has waited this long for an event's cause, check for a cycle of such waits through
 * the shards of the projection's other instances. */
#define INSPECT_MS    1000u
#define ALERT_MS      30000u

/* For each shard that has waited too long for a cause, finds out whether that cause exists. A cause
 * before the feed's end does; for any other, the leader of its shard is asked. Stops at the first
 * read that fails. */
static void holds_check_causes(struct ac_projection_runner *runner)
{
	struct ac_projection_tracker *tracker = &runner->apply.tracker;
	struct ac_projection_source *source = runner->feed.source;
	const uint64_t now_ms = rt_clock_wall_ms();
	bool has_end = false;
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (!has_end && ac_projection_tracker_doubtful(tracker, i, now_ms) != NULL) {
			if (ac_projection_source_end(source, tracker->count, tracker->ends, NULL) !=
				RT_OK) {
				return;
			}
			has_end = true;
		}
		const struct ac_projection_feed_request ask = {
			.only = ac_projection_tracker_doubtful(tracker, i, now_ms),
			.shard_count = tracker->count};
		bool may_exist = true;
		if (ask.only != NULL &&
			ac_projection_source_has(source, &ask, &may_exist, NULL) != RT_OK) {
			return;
		}
		if (!may_exist) {
			tracker->absences[ask.only->shard] =
				(struct ac_cause_absence){ask.only->offset, now_ms};
		}
	}
}

/* Reads the next unapplied record of a shard that another instance of the projection applies, to
 * learn which causes that record waits for. */
static void holds_read_foreign(struct ac_projection_runner *runner, uint32_t shard)
{
	struct ac_projection_tracker *tracker = &runner->apply.tracker;
	const struct pr_shard_offset from = {shard, tracker->others[shard]};
	const struct ac_projection_feed_request ask = {
		.only = &from, .shard_count = tracker->count, .notices = true, .limit = 1};
	struct ac_projection_page page = {0};
	if (ac_projection_source_fetch(runner->feed.source, &ask, &page, NULL) == RT_OK &&
		page.count > 0 && page.events[0].shard == shard) {
		ac_projection_tracker_note_foreign(tracker, &page.events[0]);
	}
	ac_projection_page_done(&page);
}

/* Looks for cycles of shards that wait for each other's events, where some of the shards belong to
 * other instances of the projection. Instances share only their offsets. So if one of its shards
 * has been blocked for long, an instance reads the next record of each awaited shard itself, to see
 * what that waits for. All instances thus find the same cycles, and each unblocks its own
 * records. */
static void holds_inspect_others(struct ac_projection_runner *runner, uint64_t now_ns)
{
	struct ac_projection_tracker *tracker = &runner->apply.tracker;
	for (uint32_t i = 0; i < tracker->count; i++) {
		const struct ac_projection_hold *hold = &tracker->holds[i];
		if (!hold->held || now_ns - hold->since_ns < INSPECT_MS * RT_NS_PER_MS) {
			continue;
		}
		const struct ac_cause_wait *wait = &hold->wait;
		while (wait != NULL && !tracker->mine[wait->awaited.shard] &&
			now_ns >= tracker->holds[wait->awaited.shard].inspect_ns) {
			const uint32_t shard = wait->awaited.shard;
			tracker->holds[shard].inspect_ns = now_ns + INSPECT_MS * RT_NS_PER_MS;
			holds_read_foreign(runner, shard);
			wait = ac_causes_waiting_in(&tracker->causes, shard);
		}
	}
}

/* Rereads from the database the offsets of the projection's other instances, if a shard is held
 * back for events that those instances apply. Returns false on a database error. */
static bool holds_read_others(struct ac_projection_runner *runner, uint64_t now_ns)
{
	struct ac_projection_tracker *tracker = &runner->apply.tracker;
	struct rt_errinfo info = {0};
	if (now_ns < runner->feed.others_ns || !ac_projection_tracker_waits_for_others(tracker)) {
		return true;
	}
	if (runner->apply.open && !ac_projection_runner_commit(runner)) {
		return false;
	}
	if (ps_view_offsets(runner->view, tracker->others, &info) != RT_OK) {
		ac_projection_runner_database_failed(runner, info.text);
		return false;
	}
	runner->feed.others_wait_ms = rt_backoff_next_ms(
		runner->feed.others_wait_ms, AC_PROJECTION_HOLDS_MS, OTHERS_MAX_MS);
	runner->feed.others_ns = now_ns + runner->feed.others_wait_ms * RT_NS_PER_MS;
	holds_inspect_others(runner, now_ns);
	return true;
}

/* Updates the status with the number of shards that are held back to wait for a cause, and names
 * the first that has waited ALERT_MS or longer. */
static void holds_publish(struct ac_projection_runner *runner, uint64_t now_ns)
{
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	char text[sizeof(runner->status.held)] = "";
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count && text[0] == '\0'; i++) {
		const struct ac_projection_hold *hold = &tracker->holds[i];
		if (hold->held && now_ns - hold->since_ns >= ALERT_MS * RT_NS_PER_MS) {
			snprintf(text, sizeof(text),
				"shard %u has waited %llu s at offset %llu for events that its "
				"command depends on",
				i,
				(unsigned long long)((now_ns - hold->since_ns) /
						     (1000 * RT_NS_PER_MS)),
				(unsigned long long)hold->wait.place.offset);
		}
	}
	uv_mutex_lock(&runner->lock);
	runner->status.held_shards = tracker->held;
	memcpy(runner->status.held, text, sizeof(text));
	uv_mutex_unlock(&runner->lock);
}

bool ac_projection_runner_watch_holds(struct ac_projection_runner *runner)
{
	struct ac_projection_tracker *tracker = &runner->apply.tracker;
	if (tracker->held == 0 && runner->status.held_shards == 0 &&
		runner->status.held[0] == '\0') {
		return true;
	}
	const uint64_t now_ns = rt_clock_now_ns();
	if (!holds_read_others(runner, now_ns)) {
		return false;
	}
	if (tracker->held > 0 && now_ns >= runner->feed.cycles_ns) {
		holds_check_causes(runner);
		ac_causes_break_cycles(&tracker->causes);
		/* A read of an unreachable shard blocks for seconds. Delay the next check by at
		 * least as long, so that the other shards make progress. */
		const uint64_t after_ns = rt_clock_now_ns();
		runner->feed.cycles_ns =
			after_ns + (after_ns - now_ns) + AC_CAUSE_CYCLES_MS * RT_NS_PER_MS;
	}
	if (ac_projection_tracker_release(tracker) > 0) {
		runner->feed.others_wait_ms = 0;
		uv_mutex_lock(&runner->lock);
		ac_projection_source_drop(runner->feed.source);
		uv_mutex_unlock(&runner->lock);
	}
	holds_publish(runner, now_ns);
	return true;
}
