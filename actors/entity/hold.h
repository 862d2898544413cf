/*
 * hold.h - makes the calls of one entity wait, so that its history can be changed.
 *
 * Once the hold is quiet, the entity is not in memory, and all its records are committed. So the next
 * call after the hold loads it from the changed history.
 *
 * Threads: the thread that owns the shard, which must lead it. A shard has one hold at a time.
 */
#ifndef ACTORS_ENTITY_HOLD_H
#define ACTORS_ENTITY_HOLD_H

#include "actors/call/sweep_calls.h"
#include "actors/entity/shard.h"
#include "proto/troupe.pb-c.h"

void ac_hold_begin(struct ac_shard *shard, struct rt_bytes pid);
/* Tries to take the entity out of memory. Returns true if that is done, and nothing reads it. */
bool ac_hold_is_quiet(struct ac_shard *shard, struct rt_bytes pid);
/* Ends the hold, if there is one, as soon as `offset` is committed. The calls that have waited are
 * then handled. */
void ac_hold_end(struct ac_shard *shard, uint64_t offset);

/* Returns true for a read that only finds out whether the history replays. It does not wait. */
static inline bool ac_hold_is_trial(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_STATE && rt_bytes_is(call->in.by, AC_TRIAL_BY);
}
/* Returns true if the call is for the held entity. It then waits, or has failed with BUSY. */
bool ac_hold_take(struct ac_shard *shard, struct ac_call *call);

#endif
