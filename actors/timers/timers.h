/*
 * timers.h - the timers, schedules and effects of a shard, while this node leads it.
 * docs/timers.md and docs/effects.md say what they promise.
 *
 * They are rows of the store (persistence/timer_rows.h). Memory has only those that are due within
 * seconds, a page at a time, and what records say that are not indexed yet. Whatever happens to one is
 * a record, so the next leader needs nothing from this one.
 *
 * Threads: open and free before the worker runs or after it stopped; everything else on it.
 * Limits:  calls under way and timers in memory are bounded for each queue; what is not indexed, by
 *          the indexer's backlog.
 */
#ifndef ACTORS_TIMERS_TIMERS_H
#define ACTORS_TIMERS_TIMERS_H

#include "actors/contract/timer_calls.h"
#include "actors/entity/shard.h"
#include "proto/timers.pb-c.h"

#define AC_SCHEDULES_SHARD 0u

struct ac_timers_port {
	/* False: leadership is about to move, and nothing is to be begun. */
	bool (*is_open)(const struct ac_shard *shard);
	/* A call for any entity of the cluster; its done runs once, on any thread. */
	void (*submit)(const struct ac_shard *shard, struct ac_call *call);
};

struct ac_timers *ac_timers_open(
	struct ac_shard *shard, uint32_t shard_count, const struct ac_timers_port *port);
void ac_timers_free(struct ac_timers *timers); /* NULL is a no-op */

/* After ac_shard_lead, and after ac_shard_drop: calls that wait are handed back. */
void ac_timers_lead(struct ac_timers *timers);
void ac_timers_leave(struct ac_timers *timers, const char *why);
/* The node stops: long polls end, and nothing fires any more. */
void ac_timers_close(struct ac_timers *timers);
/* For ac_host.planned. */
void ac_timers_note(struct ac_shard *shard, uint64_t offset, const struct ps_record *record);
/* While it leads: all up to there is committed, and staged for the indexer. */
void ac_timers_committed(struct ac_timers *timers, uint64_t upto);
/* Now and then: gives memory back, and notices that the clock was set. */
void ac_timers_tick(struct ac_timers *timers);

/* A call of AC_TIMERS_TYPE for this shard, while it leads. Always answered. */
void ac_timers_call(struct ac_timers *timers, struct ac_call *call);

/* What a call for AC_TIMERS_ALL is about. */
enum ac_timers_reach {
	AC_REACH_ALL, /* shards */
	AC_REACH_ENTITY,
	AC_REACH_SCHEDULES
};
/* The call's Ask, checked and in one spelling, for troupe__timers__ask__free_unpacked. NULL: the call
 * has failed. Any thread. */
Troupe__Timers__Ask *ac_timers_read_ask(struct ac_call *call, enum ac_timers_reach *out_reach);
/* Answers with as many of its items as fit, `limit` at most; sets more and next. Any thread. */
void ac_timers_answer(struct ac_call *call, Troupe__Timers__Listing *listing, uint32_t limit);

struct ac_timers_status {
	uint64_t fired, failing, late_ms, in_memory;
	uint32_t parked, unsent; /* shards */
	const char *error;       /* of a failing one, until the worker goes on; NULL: none */
};
/* Adds to what is there. */
void ac_timers_status(struct ac_timers *timers, struct ac_timers_status *sum);

#endif
