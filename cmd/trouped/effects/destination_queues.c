/* destination_queues.c - schedules the attempts for each destination under its concurrency limit
 * and circuit breakers, and detects URLs at which requests hang. */
#include "cmd/trouped/effects/destination_queues.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/timer_calls.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "runtime/base/queue.h"

#define IDLE_MAX        256u
#define IDLE_OPEN_MAX   4096u
#define RESPONSIVE_MS   1000u
#define DEFER_MS        100u
#define STALL_MS        2000u
#define STALL_LATENCIES 4u
#define STALL_CHECK_MS  250u

static void destination_on_time(uv_timer_t *timer);

/* ---- one destination ---- */

static void destination_publish_stats(struct td_destination *destination)
{
	td_effect_stats_set(destination->all->stats, &destination->row,
		(struct td_stats_gauges){.in_flight = destination->root.in_flight,
			.held = destination->held,
			.bytes = destination->bytes,
			.blocked = destination->blocked,
			.open = destination->root.open > 0});
}

static void destination_charge(struct td_task *task, size_t bytes)
{
	struct td_destination *destination = task->destination;
	destination->bytes += bytes;
	destination->all->bytes += bytes;
	destination->all->probe_bytes += task->probe ? bytes : 0;
}

static void destination_end(struct td_task *task)
{
	struct td_destination *destination = task->destination;
	size_t body_bytes = task->result.body != NULL ? strlen(task->result.body) : 0;
	task->state = TD_TASK_ENDED;
	task->bytes += body_bytes;
	destination_charge(task, body_bytes);
	td_path_release(&destination->all->paths, task->path);
	task->path = NULL;
	td_effect_stats_count(destination->all->stats, &destination->row, &task->result);
	destination->all->ended(task);
}

static void destination_learn(struct td_task *task, enum td_outcome outcome)
{
	struct td_destination *destination = task->destination;
	struct td_destinations *all = destination->all;
	bool was_open = destination->root.open > 0;
	td_path_end(&all->paths, task->path, task, outcome, task->sent_ms, uv_now(all->loop));
	TAILQ_REMOVE(&destination->sent, task, queue);
	all->in_flight--;
	task->attempt = NULL;
	if (outcome != TD_OUTCOME_NOT_SENT) {
		destination->healthy = outcome == TD_OUTCOME_HEALTHY;
	}
	if (!was_open && destination->root.open > 0) {
		rt_log(RT_LOG_WARN, "effects",
			"circuit breaker open: effects for %s%s wait, and one is retried at a "
			"time: %s",
			td_breaker_is_open(&destination->root.breaker) ? "" : "some URLs of ",
			destination->name, task->result.error);
	} else if (was_open && destination->root.open == 0 && outcome == TD_OUTCOME_HEALTHY) {
		rt_log(RT_LOG_INFO, "effects", "circuit breaker closed: %s responds again",
			destination->name);
	}
}

bool td_destination_is_responsive(const struct td_destination *destination)
{
	return destination->root.response_ms != 0 &&
	       uv_now(destination->all->loop) - destination->root.response_ms < RESPONSIVE_MS;
}

/* Returns true if a request may take one of the node's outgoing connections. The less evidence
 * there is that the destination responds, the smaller the share of connections that it may fill. So
 * receivers that hang cannot take the connections of receivers that respond. `probe` is true for
 * the trial request of an open circuit breaker. */
static bool destination_has_connection(const struct td_destination *destination, bool probe)
{
	const struct td_destinations *all = destination->all;
	bool first = destination->root.in_flight == 0;
	uint32_t sixteenths = probe                                       ? 8
			      : first && destination->healthy             ? 16
			      : td_destination_is_responsive(destination) ? 15
			      : first                                     ? 14
									  : 4;
	return all->in_flight * 16 < all->tries->connections_max * sixteenths &&
	       uv_now(all->loop) >= destination->not_before_ms;
}

/* Returns the destination's concurrency limit. Each request in flight to a stalled URL path raises
 * the limit by one, so that hanging requests do not block other paths. The result is at most twice
 * the configured limit. */
static uint32_t destination_limit(const struct td_destination *destination)
{
	uint32_t limit = destination->all->limit, stalled = 0;
	for (const struct td_task *task = TAILQ_FIRST(&destination->sent);
		task != NULL && stalled < limit && !LIST_EMPTY(&destination->all->paths.restricted);
		task = TAILQ_NEXT(task, queue)) {
		stalled += td_path_is_stalled(task->path);
	}
	return limit + stalled;
}

static bool destination_path_hangs(
	const struct td_destination *destination, const struct td_path *path, uint64_t now_ms)
{
	uint64_t usual_ms = path->latency_ms > destination->root.latency_ms
				    ? path->latency_ms
				    : destination->root.latency_ms;
	return path->counted >= 2 && path->counted >= destination->all->limit / 4 &&
	       now_ms - path->progress_ms >= STALL_MS + STALL_LATENCIES * usual_ms;
}

/* Finds the longest URL prefix, if any, whose hanging requests fill a quarter of the destination's
 * concurrency limit, and flags it as stalled, so that it gets no further requests. */
static void destination_find_stall(struct td_destination *destination, uint64_t now_ms)
{
	struct td_path *found = NULL;
	struct td_task *task;
	TAILQ_FOREACH (task, &destination->sent, queue) {
		bool counts = !td_path_is_stalled(task->path);
		for (struct td_path *path = task->path; counts && path->parent != NULL;
			path = path->parent) {
			path->counted++;
			if (destination_path_hangs(destination, path, now_ms) &&
				(found == NULL || strlen(path->text) + path->exact >
							  strlen(found->text) + found->exact)) {
				found = path;
			}
		}
	}
	TAILQ_FOREACH (task, &destination->sent, queue) {
		for (struct td_path *path = task->path; path != NULL; path = path->parent) {
			path->counted = 0;
		}
	}
	if (found != NULL) {
		td_path_stall(&destination->all->paths, found);
	}
}

static void destination_on_result(void *arg);

static void destination_send(struct td_destination *destination, struct td_task *task)
{
	struct td_destinations *all = destination->all;
	TAILQ_REMOVE(&destination->waiting, task, queue);
	TAILQ_INSERT_TAIL(&destination->sent, task, queue);
	task->state = TD_TASK_SENT;
	task->sent_ms = uv_now(all->loop);
	td_path_begin(task->path, task, task->sent_ms);
	all->in_flight++;
	task->attempt = td_attempt_start(all->tries, task->given, destination->healthy,
		&task->result, destination_on_result, task);
	td_effect_stats_note_secrets(all->stats, &all->tries->secrets);
}

static void destination_give_up(struct td_destination *destination, struct td_task *task)
{
	TAILQ_REMOVE(&destination->waiting, task, queue);
	td_attempt_result_set(&task->result, TROUPE__TIMERS__VERDICT__VERDICT_UNTRIED,
		"the effect's time ran out while it was queued for %s%s", destination->name,
		td_path_is_open(task->path) ? ", whose circuit breaker is open" : "");
	destination_end(task);
}

static void destination_wake_by(uint64_t *next_ms, uint64_t time_ms, uint64_t now_ms)
{
	*next_ms = time_ms > now_ms && time_ms < *next_ms ? time_ms : *next_ms;
}

/* Starts the tasks that may start, ends the expired ones, and sets the timer for the next check. */
static void destination_schedule(struct td_destination *destination)
{
	uint64_t now_ms = uv_now(destination->all->loop), next_ms = UINT64_MAX;
	if (now_ms >= destination->stall_check_ms) {
		destination->stall_check_ms = now_ms + STALL_CHECK_MS;
		destination_find_stall(destination, now_ms);
		td_path_root_expire(&destination->all->paths, &destination->root, now_ms);
	}
	uint32_t limit = destination->all->stopping ? 0 : destination_limit(destination);
	destination->blocked = 0;
	for (struct td_task *task = TAILQ_FIRST(&destination->waiting), *next; task != NULL;
		task = next) {
		uint64_t over_ms = task->came_ms + task->given->left_ms;
		bool open = td_path_is_open(task->path);
		next = TAILQ_NEXT(task, queue);
		if (over_ms <= now_ms && (task->given->tries > 0 || open)) {
			destination_give_up(destination, task);
		} else if (destination->root.in_flight >= limit ||
			   !td_path_admits(task->path, now_ms)) {
			destination_wake_by(&next_ms, over_ms, now_ms);
		} else if (destination_has_connection(destination, open)) {
			destination_send(destination, task);
		} else {
			destination->blocked++;
		}
	}
	destination_wake_by(&next_ms, destination->not_before_ms, now_ms);
	destination_wake_by(&next_ms, destination->stall_check_ms, now_ms);
	if (destination->root.tasks == 0) {
		(void)uv_timer_stop(&destination->timer);
	} else {
		(void)uv_timer_start(&destination->timer, destination_on_time, next_ms - now_ms, 0);
	}
	destination_publish_stats(destination);
}

static void destination_on_time(uv_timer_t *timer)
{
	destination_schedule(timer->data);
}

static void destination_on_result(void *arg)
{
	struct td_task *task = arg;
	struct td_destination *destination = task->destination, *other;
	struct td_destinations *all = destination->all;
	destination_learn(task, task->result.outcome);
	if (task->result.deferred) {
		task->result = (struct td_attempt_result){0};
		task->state = TD_TASK_WAITS;
		TAILQ_INSERT_HEAD(&destination->waiting, task, queue);
		destination->not_before_ms = uv_now(all->loop) + DEFER_MS;
	} else {
		destination_end(task);
	}
	/* Offer the freed connection to the other destinations first. */
	for (other = TAILQ_LAST(&all->list, td_destination_list);
		other != NULL && all->in_flight + 1 >= all->tries->connections_max / 4;
		other = TAILQ_PREV(other, td_destination_list, list)) {
		if (other != destination && other->blocked > 0 &&
			destination_has_connection(
				other, td_breaker_is_open(&other->root.breaker))) {
			destination_schedule(other);
		}
	}
	destination_schedule(destination);
}

/* ---- all destinations ---- */

static void destinations_forget(struct td_destination *destination)
{
	RT_ASSERT(destination->held == 0);
	td_path_root_done(&destination->all->paths, &destination->root);
	TAILQ_REMOVE(&destination->all->list, destination, list);
	td_effect_stats_remove(destination->all->stats, &destination->row);
	td_handle_close_and_free(&destination->timer);
}

static void destinations_trim(struct td_destinations *all, uint32_t idle_max, uint32_t open_max)
{
	uint32_t idle = 0, open = 0;
	struct td_destination *at, *next;
	TAILQ_FOREACH_SAFE (at, &all->list, list, next) {
		if (at->held == 0 && (at->root.open > 0 ? ++open > open_max : ++idle > idle_max)) {
			destinations_forget(at);
		}
	}
}

static struct td_destination *destinations_make(struct td_destinations *all, const char *name)
{
	size_t size = strlen(name) + 1;
	struct td_destination *destination = RT_MUST(calloc(1, sizeof(*destination) + size));
	memcpy(destination->name, name, size);
	destination->all = all;
	TAILQ_INIT(&destination->waiting);
	TAILQ_INIT(&destination->sent);
	td_path_root_init(&destination->root);
	(void)uv_timer_init(all->loop, &destination->timer);
	destination->timer.data = destination;
	td_effect_stats_add(all->stats, &destination->row, destination->name);
	return destination;
}

struct td_destination *td_destinations_find(const struct td_destinations *all, const char *name)
{
	struct td_destination *destination = TAILQ_FIRST(&all->list);
	while (destination != NULL && strcmp(destination->name, name) != 0) {
		destination = TAILQ_NEXT(destination, list);
	}
	return destination;
}

void td_destinations_init(struct td_destinations *all)
{
	TAILQ_INIT(&all->list);
	td_paths_init(&all->paths);
}

void td_destinations_done(struct td_destinations *all)
{
	destinations_trim(all, 0, 0);
	RT_ASSERT(TAILQ_EMPTY(&all->list));
}

void td_destinations_add(struct td_destinations *all, struct td_task *task)
{
	struct td_destination *destination = td_destinations_find(all, task->given->destination);
	if (destination != NULL) {
		TAILQ_REMOVE(&all->list, destination, list);
	} else {
		destinations_trim(all, IDLE_MAX - 1, IDLE_OPEN_MAX);
		destination = destinations_make(all, task->given->destination);
	}
	TAILQ_INSERT_HEAD(&all->list, destination, list);
	destination->held++;
	task->destination = destination;
	task->path = td_path_acquire(&all->paths, &destination->root,
		ac_effect_path(rt_bytes_str(task->given->effect->url)), task->given->tries == 0);
	for (struct td_path *path = task->path; path != NULL; path = path->parent) {
		path->shard = task->shard;
	}
	task->probe = td_path_is_open(task->path);
	destination_charge(task, task->bytes);
	if (td_attempt_is_allowed(&all->tries->allow, task->given, &task->result)) {
		task->state = TD_TASK_WAITS;
		TAILQ_INSERT_TAIL(&destination->waiting, task, queue);
	} else {
		destination_end(task);
	}
	destination_schedule(destination);
}

void td_destinations_remove(struct td_task *task)
{
	struct td_destination *destination = task->destination;
	struct td_destinations *all = destination->all;
	if (task->state == TD_TASK_WAITS) {
		TAILQ_REMOVE(&destination->waiting, task, queue);
	} else if (task->state == TD_TASK_SENT) {
		td_attempt_cancel(task->attempt);
		destination_learn(task, TD_OUTCOME_NOT_SENT);
	}
	if (task->path != NULL) {
		td_path_release(&all->paths, task->path);
	}
	destination->held--;
	destination->bytes -= task->bytes;
	all->bytes -= task->bytes;
	all->probe_bytes -= task->probe ? task->bytes : 0;
	destination->blocked = TAILQ_EMPTY(&destination->waiting) ? 0 : destination->blocked;
	destination_publish_stats(destination);
}
