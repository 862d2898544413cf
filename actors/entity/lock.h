/*
 * lock.h - makes an entity's calls wait while a transaction has prepared events for it.
 *
 * A lock that is taken in this term keeps its entity in memory, with the events applied to the
 * state but not yet counted in its sequence number. Commands and queries resume as soon as the
 * record that releases the lock is appended, since their responses wait for its commit anyway.
 * Reads of the state or the events see only committed records, so they wait until the lock ends. An
 * entity can therefore have several locks, of which all but the newest are released.
 *
 * A lock from an earlier term has no entity in memory, and all calls wait until it ends.
 *
 *   ac_lock_begin --> ac_lock_release --the release is committed--> ac_lock_end
 *
 * Threads: the thread that owns the shard, which must lead it.
 */
#ifndef ACTORS_ENTITY_LOCK_H
#define ACTORS_ENTITY_LOCK_H

#include "actors/entity/entity.h"

struct ac_lock {
	struct ac_shard *shard; /* NULL before ac_lock_begin and after ac_lock_end */
	LIST_ENTRY(ac_lock) place;
	struct rt_bytes pid; /* borrowed */
	uint64_t hash;
	/* NULL once the lock is released, or if an earlier leader took the lock */
	struct ac_entity *entity;
	bool is_inherited;
	struct ac_calls calls;
};

/* Locks the entity `pid` for a transaction. The entity's state already includes the events that its
 * part has prepared. `entity` is NULL for a lock that an earlier leader took. */
void ac_lock_begin(struct ac_lock *lock, struct ac_shard *shard, struct rt_bytes pid,
	struct ac_entity *entity);
/* Releases the lock by appending `record`, and responds to `call` once the record is committed.
 * `discards` is true if the record omits the events that the transaction prepared. The entity's
 * state in memory includes those events, so it must then be loaded again. */
void ac_lock_release(
	struct ac_lock *lock, struct ac_call *call, const struct ps_record *record, bool discards);
/* Ends the lock, if it has begun. The calls that have waited for it are then handled. With
 * `is_dropped`, this node is about to stop serving the shard, and they are routed again instead. */
void ac_lock_end(struct ac_lock *lock, bool is_dropped);

/* Returns the entity's newest lock, or NULL. */
struct ac_lock *ac_lock_find(const struct ac_shard *shard, uint64_t hash, struct rt_bytes pid);
/* Returns true if the call must wait for a lock before it may go to its entity. The call is then
 * queued, or has failed with BUSY. A stale read is served from the store, and also returns true. */
bool ac_lock_take(struct ac_shard *shard, struct ac_call *call);
/* Fails, with UNAVAILABLE, the calls that wait for the lock and whose deadline is before `time_ms`.
 * Pass `is_long` for a lock that has been held for long. The calls of timers then fail too: they
 * are retried anyway, and would delay the shard's other timers. */
void ac_lock_expire(struct ac_lock *lock, uint64_t time_ms, bool is_long, const char *why);

#endif
