#include "cmd/trouped/effects/destinations.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define UNDER_WAY_SHARED 512u
#define UNDER_WAY_MAX    2048u
#define IDLE_MAX         256u

static void destination_on_time(uv_timer_t *timer);

/* ---- one ---- */

static void destination_show(struct td_destination *destination)
{
	td_board_set(destination->all->board, &destination->row,
		(struct td_row_now){.under_way = destination->breaker.under_way,
			.held = destination->held,
			.open = td_breaker_is_open(&destination->breaker)});
}

static void destination_end(struct td_task *task)
{
	struct td_destination *destination = task->destination;
	task->state = TD_TASK_ENDED;
	td_board_count(destination->all->board, &destination->row, &task->tried);
	destination->all->ended(task);
}

static void destination_learn(struct td_task *task, enum td_sign sign)
{
	struct td_destination *destination = task->destination;
	bool was_open = td_breaker_is_open(&destination->breaker);
	td_breaker_end(&destination->breaker, task->probe, task->url, sign,
		uv_now(destination->all->loop));
	destination->all->under_way--;
	task->attempt = NULL;
	if (!was_open && td_breaker_is_open(&destination->breaker)) {
		rt_log(RT_LOG_WARN, "effects",
			"effects for %s wait, and one is tried at a time: %s", destination->name,
			task->tried.error);
	} else if (was_open && !td_breaker_is_open(&destination->breaker)) {
		rt_log(RT_LOG_INFO, "effects", "%s answers again", destination->name);
	}
}

static void destination_tried(void *arg);

static bool destination_admits(const struct td_destination *destination, const struct td_task *task)
{
	const struct td_destinations *all = destination->all;
	return !all->stopping &&
	       all->under_way <
		       (destination->breaker.under_way == 0 ? UNDER_WAY_MAX : UNDER_WAY_SHARED) &&
	       td_breaker_admits(&destination->breaker, task->url, all->limit, uv_now(all->loop));
}

static void destination_send(struct td_destination *destination, struct td_task *task)
{
	struct td_destinations *all = destination->all;
	TAILQ_REMOVE(&destination->waiting, task, queue);
	task->state = TD_TASK_SENT;
	task->probe = td_breaker_begin(&destination->breaker);
	all->under_way++;
	task->attempt =
		td_try_start(all->tries, task->given, &task->tried, destination_tried, task);
	td_board_note(all->board, &all->board->secrets, all->tries->secrets.wrong.text);
}

static void destination_give_up(struct td_destination *destination, struct td_task *task)
{
	bool open = td_breaker_is_open(&destination->breaker);
	TAILQ_REMOVE(&destination->waiting, task, queue);
	td_tried_say(&task->tried, TROUPE__TIMERS__VERDICT__VERDICT_UNTRIED,
		"its time ran out while it waited for %s%s", destination->name,
		open ? ", whose breaker is open" : "");
	destination_end(task);
}

/* Begins what may begin, ends what is over, and comes again when time alone changes that. */
static void destination_tend(struct td_destination *destination)
{
	const struct td_breaker *breaker = &destination->breaker;
	uint64_t now_ms = uv_now(destination->all->loop), next_ms = UINT64_MAX;
	bool open = td_breaker_is_open(breaker);
	for (struct td_task *task = TAILQ_FIRST(&destination->waiting), *next; task != NULL;
		task = next) {
		uint64_t over_ms = task->came_ms + task->given->left_ms;
		next = TAILQ_NEXT(task, queue);
		if (over_ms <= now_ms && (task->given->tries > 0 || open)) {
			destination_give_up(destination, task);
		} else if (destination_admits(destination, task)) {
			destination_send(destination, task);
		} else if (over_ms > now_ms && over_ms < next_ms) {
			next_ms = over_ms;
		}
	}
	if (open && breaker->probe_ms > now_ms && breaker->probe_ms < next_ms) {
		next_ms = breaker->probe_ms;
	}
	if (next_ms == UINT64_MAX || TAILQ_EMPTY(&destination->waiting)) {
		(void)uv_timer_stop(&destination->timer);
	} else {
		(void)uv_timer_start(&destination->timer, destination_on_time, next_ms - now_ms, 0);
	}
	destination_show(destination);
}

static void destination_on_time(uv_timer_t *timer)
{
	destination_tend(timer->data);
}

static void destination_tried(void *arg)
{
	struct td_task *task = arg;
	struct td_destination *destination = task->destination, *other;
	bool crowded = destination->all->under_way >= UNDER_WAY_SHARED;
	destination_learn(task, task->tried.sign);
	destination_end(task);
	for (other = TAILQ_FIRST(&destination->all->list); crowded && other != NULL;
		other = TAILQ_NEXT(other, list)) {
		if (other != destination && !TAILQ_EMPTY(&other->waiting)) {
			destination_tend(other);
		}
	}
	destination_tend(destination);
}

/* ---- all ---- */

static void destination_free(uv_handle_t *timer)
{
	free(timer->data);
}

static void destinations_forget(struct td_destination *destination)
{
	RT_ASSERT(destination->held == 0);
	destination->all->idle--;
	TAILQ_REMOVE(&destination->all->list, destination, list);
	td_board_remove(destination->all->board, &destination->row);
	uv_close((uv_handle_t *)&destination->timer, destination_free);
}

static struct td_destination *destinations_make(struct td_destinations *all, const char *name)
{
	size_t size = strlen(name) + 1;
	struct td_destination *destination = RT_MUST(calloc(1, sizeof(*destination) + size));
	memcpy(destination->name, name, size);
	destination->all = all;
	TAILQ_INIT(&destination->waiting);
	(void)uv_timer_init(all->loop, &destination->timer);
	destination->timer.data = destination;
	td_board_add(all->board, &destination->row, destination->name);
	all->idle++;
	return destination;
}

static struct td_destination *destinations_find(struct td_destinations *all, const char *name)
{
	struct td_destination *destination = TAILQ_FIRST(&all->list);
	while (destination != NULL && strcmp(destination->name, name) != 0) {
		destination = TAILQ_NEXT(destination, list);
	}
	if (destination != NULL) {
		TAILQ_REMOVE(&all->list, destination, list);
	} else {
		destination = destinations_make(all, name);
	}
	TAILQ_INSERT_HEAD(&all->list, destination, list);
	return destination;
}

static void destinations_trim(struct td_destinations *all, uint32_t idle_max)
{
	uint32_t idle = 0;
	for (struct td_destination *at = TAILQ_FIRST(&all->list), *next;
		at != NULL && all->idle > idle_max; at = next) {
		next = TAILQ_NEXT(at, list);
		if (at->held == 0 && ++idle > idle_max) {
			destinations_forget(at);
		}
	}
}

void td_destinations_init(struct td_destinations *all)
{
	TAILQ_INIT(&all->list);
}

void td_destinations_done(struct td_destinations *all)
{
	destinations_trim(all, 0);
	RT_ASSERT(TAILQ_EMPTY(&all->list));
}

void td_destinations_add(struct td_destinations *all, struct td_task *task)
{
	struct td_destination *destination = destinations_find(all, task->given->destination);
	const char *url = task->given->effect->url;
	all->idle -= destination->held++ == 0;
	task->destination = destination;
	task->url = rt_hash(url, strcspn(url, "?#")) | 1;
	if (td_try_may(&all->tries->allow, task->given, &task->tried)) {
		task->state = TD_TASK_WAITS;
		TAILQ_INSERT_TAIL(&destination->waiting, task, queue);
	} else {
		destination_end(task);
	}
	destination_tend(destination);
	destinations_trim(all, IDLE_MAX);
}

void td_destinations_remove(struct td_task *task)
{
	struct td_destination *destination = task->destination;
	if (task->state == TD_TASK_WAITS) {
		TAILQ_REMOVE(&destination->waiting, task, queue);
	} else if (task->state == TD_TASK_SENT) {
		td_try_cancel(task->attempt);
		destination_learn(task, TD_SIGN_NONE);
	}
	destination->all->idle += --destination->held == 0;
	destination_show(destination);
}
