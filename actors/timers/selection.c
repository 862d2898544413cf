/*
 * selection.c - filters timers by type, name and state, for the query Timers and the command Clear.
 *
 * A timer's stored row does not say whether its command keeps failing; only the shard's thread
 * knows that. The rows are read on another thread, so the shard's thread lists the failing timers
 * just before the read.
 */
#include "actors/timers/timers_core.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/search.h"

struct known {
	uint64_t ticket; /* identifies the timer (ps_ticket); must be first, for rt_compare_u64 */
	bool failed;
};

struct ac_failures {
	struct known *known; /* the timers in memory that are due */
	size_t count;
	bool sorted;
	/* A timer whose due time is between `from` and `to`, but that is not in memory, was evicted
	 * because firing it failed (fire.c). */
	struct ps_due from, to;
	uint64_t due_ms; /* timers that are due after this time are not selected */
};

static void selection_note_failures(struct ac_scan *scan)
{
	const struct ac_timer_cache *cache = &scan->timers->cache;
	const uint64_t time_ms = ac_timers_due_now(scan->timers), until_ms = scan->ask->until_ms;
	struct ac_failures *failures = RT_MUST(rt_arena_alloc(&scan->arena, sizeof(*failures)));
	const struct ac_queue *queue;
	*failures = (struct ac_failures){.known = RT_MUST(rt_arena_alloc(&scan->arena,
						 (cache->count + 1) * sizeof(struct known))),
		.due_ms = until_ms != 0 && until_ms < time_ms ? until_ms : time_ms};
	TAILQ_FOREACH (queue, &cache->queues, place) {
		if (queue->kind == AC_OF_TIMERS) {
			failures->from = queue->again;
			failures->to = queue->front;
		}
	}
	for (uint32_t i = 0; cache->buckets != NULL && i <= cache->mask; i++) {
		for (const struct ac_timer *timer = cache->buckets[i]; timer != NULL;
			timer = timer->next) {
			if (timer->due.ms != 0 && timer->due.ms <= failures->due_ms) {
				failures->known[failures->count++] =
					(struct known){timer->due.ticket, timer->error != NULL};
			}
		}
	}
	scan->failures = failures;
}

void ac_selection_begin(struct ac_scan *scan)
{
	if (strcmp(scan->ask->state, "failing") == 0) {
		scan->begin = selection_note_failures;
	}
}

static bool selection_has_failed(struct ac_failures *failures, const struct ps_timer_row *row)
{
	const struct ps_due due = {row->timer.due_ms, row->ticket};
	if (!failures->sorted) {
		qsort(failures->known, failures->count, sizeof(struct known), rt_compare_u64);
		failures->sorted = true;
	}
	const struct known *known = bsearch(&(struct known){.ticket = row->ticket}, failures->known,
		failures->count, sizeof(struct known), rt_compare_u64);
	return known != NULL
		       ? known->failed
		       : !ps_due_before(due, failures->from) && ps_due_before(due, failures->to);
}

enum ac_selected ac_selection_judge(struct ac_scan *scan, const struct ps_timer_row *row)
{
	const Troupe__Timers__Ask *ask = scan->ask;
	const struct ps_timer *timer = &row->timer;
	struct rt_bytes type, id;
	if ((scan->failures != NULL && timer->due_ms > scan->failures->due_ms) ||
		(ask->within_ms != 0 && timer->due_ms > scan->now_ms &&
			timer->due_ms - scan->now_ms > ask->within_ms)) {
		return AC_SELECTED_TOO_LATE;
	}
	ac_pid_split(timer->to.size > 0 ? timer->to : timer->pid, &type, &id);
	const bool sends = ask->n_commands == 0 ||
			   rt_search_strings(ask->commands, ask->n_commands, timer->command);
	if ((ask->type[0] != '\0' && (!sends || !rt_bytes_is(type, ask->type))) ||
		(ask->name[0] != '\0' && !rt_bytes_is(timer->name, ask->name))) {
		return AC_SELECTED_NO;
	}
	return scan->failures == NULL || selection_has_failed(scan->failures, row)
		       ? AC_SELECTED_YES
		       : AC_SELECTED_UNTRIED;
}
