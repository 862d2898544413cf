/*
 * timer_rows.h - reads the timers (timer.h) of a shard that are set and not cleared.
 *
 * All that records at or below the index watermark say is there; of later ones some may be. After a
 * crash the rows are right again once the watermark has reached the end of what is committed.
 *
 * Threads: one that may block (reader.h).
 * Memory:  a row is borrowed for the call. The visitor returns false to stop.
 */
#ifndef PERSISTENCE_TIMER_ROWS_H
#define PERSISTENCE_TIMER_ROWS_H

#include "persistence/store.h"
#include "persistence/timer.h"

struct ps_timer_row {
	uint64_t ticket;
	struct rt_bytes packed;
	struct ps_timer timer; /* with its pid, also if that is the record's */
};

/* A place in the order of a queue. */
struct ps_due {
	uint64_t ms, ticket;
};
static inline bool ps_due_before(struct ps_due a, struct ps_due b)
{
	return a.ms != b.ms ? a.ms < b.ms : a.ticket < b.ticket;
}

struct ps_timer_walk {
	struct ps_store *store;
	uint32_t shard;
	bool (*visit)(void *arg, const struct ps_timer_row *row);
	void *arg;
	struct rt_errinfo *info;
};

/* Those of a queue in its order, from that place on. */
RT_NODISCARD rt_err ps_timers_due(
	const struct ps_timer_walk *walk, struct rt_bytes queue, struct ps_due from);
/* The first of each queue, by the queues' names. */
RT_NODISCARD rt_err ps_timers_fronts(const struct ps_timer_walk *walk);
/* Those of a persistence id by name, from that name on. */
RT_NODISCARD rt_err ps_timers_named(
	const struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes from);

#endif
