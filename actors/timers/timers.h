/*
 * timers.h - runs the timers, schedules and effects of a shard while this node leads it.
 * docs/timers.md, docs/schedules.md and docs/effects.md describe their guarantees. Effects are a
 * transactional outbox for HTTP requests.
 *
 * All three are rows in the store (persistence/index/timer_rows.h). Memory holds only the rows that
 * are due within seconds, read a page at a time, and those whose records are not indexed yet. Every
 * change to a timer is a record in the log, so the next leader needs nothing from this one.
 *
 * A timer is a field of a record and not an event, so feeds hold only business events, and firing
 * once does not depend on command ids. Since effects are timers, a dead destination is only a queue
 * on disk. Each failed attempt is stored, with a copy of the request, so that its backoff survives
 * a failover.
 *
 * Threads: call ac_timers_open and ac_timers_free while the shard's thread is not running, and
 *          everything else on that thread.
 * Limits:  each queue has a bound on its calls in flight and on its timers in memory. The indexer's
 *          backlog bounds the timers that are not indexed.
 */
#ifndef ACTORS_TIMERS_TIMERS_H
#define ACTORS_TIMERS_TIMERS_H

#include "actors/call/timer_calls.h"
#include "actors/entity/shard.h"
#include "proto/timers.pb-c.h"

#define AC_SCHEDULES_SHARD 0u

struct ac_timers_port {
	/* Returns false if leadership is about to move, so that no new work may start. */
	bool (*is_open)(const struct ac_shard *shard);
	/* Submits a call to any entity in the cluster. The call's `done` runs exactly once, on any
	 * thread. */
	void (*submit)(const struct ac_shard *shard, struct ac_call *call);
};

struct ac_timers *ac_timers_open(
	struct ac_shard *shard, uint32_t shard_count, const struct ac_timers_port *port);
void ac_timers_free(struct ac_timers *timers); /* does nothing if `timers` is NULL */

/* Start and stop the timers when leadership changes. Call ac_timers_lead after ac_shard_lead. Call
 * ac_timers_leave after ac_shard_drop; it hands waiting calls back to be routed again. */
void ac_timers_lead(struct ac_timers *timers);
void ac_timers_leave(struct ac_timers *timers);
/* Ends the long polls and stops all firing, because the node is shutting down. */
void ac_timers_close(struct ac_timers *timers);
/* Caches the timers of a record that was just appended. This is the callback for
 * ac_host.planned. */
void ac_timers_note(struct ac_shard *shard, uint64_t offset, const struct ps_record *record);
/* Tells the timers of a leading shard that all records up to `upto` are committed and staged for
 * the indexer. */
void ac_timers_committed(struct ac_timers *timers, uint64_t upto);
/* Call periodically. Evicts indexed timers from memory, and detects jumps of the clock. */
void ac_timers_tick(struct ac_timers *timers);

/* Calls `each` with the persistence id of every timer that is in memory. Such a timer may still
 * fire even though a sweep has removed it from the store. */
void ac_timers_each_owner(
	const struct ac_timers *timers, void (*each)(void *arg, struct rt_bytes pid), void *arg);

/* Handles a call of type AC_TIMERS_TYPE for this shard, which this node must lead. The call always
 * gets a response. */
void ac_timers_call(struct ac_timers *timers, struct ac_call *call);

/* Says which shards an operator's call (with the id AC_TIMERS_ALL) must be sent to. */
enum ac_timers_reach {
	AC_REACH_ALL, /* every shard */
	AC_REACH_ENTITY,
	AC_REACH_SCHEDULES
};
/* Unpacks, validates and normalizes the call's Ask message. The caller frees it with
 * troupe__timers__ask__free_unpacked. Returns NULL, with the call failed, if the request is
 * invalid. Any thread may call this. */
Troupe__Timers__Ask *ac_timers_read_ask(struct ac_call *call, enum ac_timers_reach *out_reach);
/* Sets the call's response to as many of the listing's items as fit, at most `limit`, and sets the
 * listing's `more` and `next` for paging. Any thread may call this. */
void ac_timers_answer(struct ac_call *call, Troupe__Timers__Listing *listing, uint32_t limit);

struct ac_timers_status {
	uint64_t fired, failing, late_ms, in_memory;
	/* Numbers of shards with parked effects, and with due effects that no node sends. */
	uint32_t parked, unsent;
	/* Error of a failing timer, or NULL; valid until the shard's thread continues. */
	const char *error;
};
/* Adds this shard's counters to `sum`. */
void ac_timers_status(struct ac_timers *timers, struct ac_timers_status *sum);

#endif
