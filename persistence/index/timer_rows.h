/*
 * timer_rows.h - reads a shard's pending timers (timer.h) from RocksDB.
 *
 * The rows reflect all records up to the index watermark, and possibly some later ones. After a
 * crash they are correct again once the watermark has reached the last committed record.
 *
 * Threads: call these functions on a thread that may block (reader.h).
 * Memory:  a row is borrowed for the call of the visitor, which returns false to stop.
 */
#ifndef PERSISTENCE_INDEX_TIMER_ROWS_H
#define PERSISTENCE_INDEX_TIMER_ROWS_H

#include "persistence/store.h"
#include "persistence/timer.h"

struct ps_timer_row {
	uint64_t ticket;
	struct rt_bytes packed;
	/* The decoded timer. Its pid is always set, even if the record left it implicit. */
	struct ps_timer timer;
};

/* A timer's position in its queue, which is ordered by due time and then by ticket: a number that
 * increases in the order in which timers were set (ps_ticket). */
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

/* Visits the timers of one queue in due order, starting at `from`. */
rt_err ps_timers_due(const struct ps_timer_walk *walk, struct rt_bytes queue, struct ps_due from);
/* Visits the earliest timer of each queue, in the order of the queues' names. */
rt_err ps_timers_fronts(const struct ps_timer_walk *walk);
/* Visits the timers of one persistence id in the order of their names, starting at the name
 * `from`. */
rt_err ps_timers_named(const struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes from);

#endif
