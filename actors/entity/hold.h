/*
 * hold.h - makes the calls of one entity wait, so that its history can be changed.
 *
 * Once ac_hold_is_quiet is true, the entity is not in memory, and all its records are committed. So
 * the next call after the hold loads the entity from the changed history.
 *
 * Threads: the thread that owns the shard, which must lead it. A shard has one hold at a time.
 */
#ifndef ACTORS_ENTITY_HOLD_H
#define ACTORS_ENTITY_HOLD_H

#include "actors/call/sweep_calls.h"
#include "actors/entity/shard.h"
#include "proto/troupe.pb-c.h"

void ac_hold_begin(struct ac_shard *shard, struct rt_bytes pid);
/* Tries to passivate the entity. Returns true once it has left memory, and has no read in flight
 * and no transaction's lock. */
bool ac_hold_is_quiet(struct ac_shard *shard, struct rt_bytes pid);
/* Ends the hold, if there is one, as soon as `offset` is committed. The calls that have waited are
 * then handled. */
void ac_hold_end(struct ac_shard *shard, uint64_t offset);

/* Returns true for the read with which a sweep tests that a patched history still replays. Unlike
 * the entity's other calls, it does not wait while the history is being changed. */
static inline bool ac_hold_is_trial(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_STATE && rt_bytes_is(call->in.by, AC_TRIAL_BY);
}
/* Returns true if the call is for the entity whose calls must wait while its history is changed.
 * The call is then queued, or has got the response BUSY. */
bool ac_hold_take(struct ac_shard *shard, struct ac_call *call);

#endif
