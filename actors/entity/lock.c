/* lock.c - queues the calls of a locked entity, and writes or discards its prepared events. */
#include "actors/entity/lock.h"

#include "actors/entity/hold.h"
#include "actors/entity/proxy.h"
#include "persistence/events.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define BUCKETS 256u

static struct ac_locks *lock_bucket(const struct ac_shard *shard, uint64_t hash)
{
	return &shard->locks[(hash >> 16) % BUCKETS];
}

struct ac_lock *ac_lock_find(const struct ac_shard *shard, uint64_t hash, struct rt_bytes pid)
{
	struct ac_lock *lock = shard->lock_count == 0 ? NULL : LIST_FIRST(lock_bucket(shard, hash));
	while (lock != NULL && (lock->hash != hash || !rt_bytes_equal(lock->pid, pid))) {
		lock = LIST_NEXT(lock, place);
	}
	return lock;
}

/* Moves the calls for the proxy's next turn to the front of the entity's waiting calls. */
static void lock_take_back_calls(struct ac_entity *entity)
{
	struct ac_proxy *proxy = entity->proxy;
	RT_ASSERT(proxy->asked.count == 0);
	for (struct ac_call *call; (call = ac_calls_take(&entity->waiting)) != NULL;) {
		ac_calls_add(&proxy->calls, call);
	}
	entity->waiting = proxy->calls;
	proxy->calls = (struct ac_calls){0};
}

void ac_lock_begin(
	struct ac_lock *lock, struct ac_shard *shard, struct rt_bytes pid, struct ac_entity *entity)
{
	*lock = (struct ac_lock){.shard = shard,
		.pid = pid,
		.hash = rt_hash(pid.data, pid.size),
		.entity = entity,
		.is_inherited = entity == NULL};
	if (shard->locks == NULL) {
		shard->locks = RT_MUST(calloc(BUCKETS, sizeof(*shard->locks)));
	}
	LIST_INSERT_HEAD(lock_bucket(shard, lock->hash), lock, place);
	shard->lock_count++;
	if (entity != NULL) {
		entity->locked = true;
		entity->pending++;
	}
	if (entity != NULL && entity->proxy != NULL) {
		lock_take_back_calls(entity);
	}
}

bool ac_lock_take(struct ac_shard *shard, struct ac_call *call)
{
	uint8_t pid[PS_PID_MAX];
	struct ac_lock *lock = ac_lock_find(shard, call->hash, ac_call_pid(call, pid));
	if (lock == NULL) {
		return false;
	}
	if (call->in.stale && call->in.kind != TROUPE__KIND__KIND_COMMAND) {
		ac_shard_read_store(shard, call);
	} else if (!lock->is_inherited && !ac_call_reads_store(call)) {
		return false;
	} else if (lock->calls.count < AC_WAITING_MAX) {
		ac_calls_add(&lock->calls, call);
	} else {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 20,
			"%u calls are already waiting for this entity's lock; retry later",
			AC_WAITING_MAX);
		ac_answer(shard->host, call);
	}
	return true;
}

static void lock_take_expired(
	struct ac_calls *calls, uint64_t time_ms, bool is_long, struct ac_calls *expired)
{
	for (uint32_t left = calls->count; left > 0; left--) {
		struct ac_call *call = ac_calls_take(calls);
		const bool is_over = (is_long && call->firing != NULL) || time_ms == UINT64_MAX ||
				     (call->deadline_ms != 0 && call->deadline_ms < time_ms);
		ac_calls_add(is_over ? expired : calls, call);
	}
}

void ac_lock_expire(struct ac_lock *lock, uint64_t time_ms, bool is_long, const char *why)
{
	struct ac_calls expired = {0};
	lock_take_expired(&lock->calls, time_ms, is_long, &expired);
	if (lock->entity != NULL) {
		lock_take_expired(&lock->entity->waiting, time_ms, is_long, &expired);
	}
	for (struct ac_call *call; (call = ac_calls_take(&expired)) != NULL;) {
		ac_call_rewind(call);
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s; nothing was written", why);
		ac_answer(lock->shard->host, call);
	}
}

/* Updates the entity when a transaction ends. On a commit, advances its sequence number past the
 * record's events. With `discards`, drops the state in memory, to which the events were already
 * applied. */
static void lock_update_state(
	struct ac_entity *entity, uint64_t offset, const struct ps_record *record, bool discards)
{
	ac_snapshot_unlock(entity, discards ? 0 : entity->seq + record->event_count, offset);
	ac_decision_note(entity, offset, record, record->events.size);
	entity->reload = entity->reload || (discards && entity->proxy == NULL);
	if (entity->proxy != NULL && discards) {
		ac_proxy_unassign(entity->proxy);
	} else if (entity->proxy != NULL) {
		entity->proxy->seq = entity->seq;
	}
}

void ac_lock_release(
	struct ac_lock *lock, struct ac_call *call, const struct ps_record *record, bool discards)
{
	struct ac_shard *shard = lock->shard;
	struct ac_entity *entity = lock->entity;
	struct rt_arena *arena = &shard->host->codec.arena;
	const uint64_t offset =
		ac_shard_append(shard, record, RT_MUST(ps_events_of(record, arena)));
	RT_ASSERT(offset != 0);
	if (record->command_id.size > 0) {
		const struct ac_key key = ac_key_of(lock->hash, record->command_id);
		ac_dedupe_add(&shard->dedupe, &key, offset);
	}
	ac_count(&shard->host->count.events, record->event_count);
	call->out.offset = offset;
	ac_shard_hold(shard, AC_PENDING_RECORD, offset, entity, call);
	lock->entity = NULL;
	if (entity != NULL) {
		lock_update_state(entity, offset, record, discards);
	}
	rt_arena_reset(arena);
	if (entity != NULL) {
		entity->locked = false;
		entity->pending--;
		ac_entity_resume(entity);
	}
}

/* Resumes a call that waited for a transaction's lock on its entity, once that lock has ended. A
 * read does not wait for a later lock on the entity, because that transaction commits after the
 * read began. */
static void lock_pass(struct ac_shard *shard, struct ac_call *call)
{
	if (!ac_call_reads_store(call)) {
		ac_shard_call(shard, call);
	} else if (!shard->hold.is_on || !ac_hold_take(shard, call)) {
		ac_shard_read_store(shard, call);
	}
}

void ac_lock_end(struct ac_lock *lock, bool is_dropped)
{
	struct ac_shard *shard = lock->shard;
	struct ac_calls calls = lock->calls;
	if (shard == NULL) {
		return;
	}
	RT_ASSERT(is_dropped || lock->entity == NULL);
	LIST_REMOVE(lock, place);
	shard->lock_count--;
	if (lock->entity != NULL) {
		/* Only the reference is dropped. The shard was dropped, so the entity is never
		 * unlocked. */
		lock->entity->pending--;
	}
	*lock = (struct ac_lock){0};
	for (struct ac_call *call; (call = ac_calls_take(&calls)) != NULL;) {
		if (is_dropped || !shard->leading) {
			ac_hand_back(shard->host, call);
		} else {
			lock_pass(shard, call);
		}
	}
}
