/* hold.c - queues the calls of an entity whose history is being changed, and passivates it. */
#include "actors/entity/hold.h"

#include "actors/entity/lock.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

void ac_hold_begin(struct ac_shard *shard, struct rt_bytes pid)
{
	RT_ASSERT(!shard->hold.is_on && shard->leading);
	shard->hold = (struct ac_hold){.is_on = true, .hash = rt_hash(pid.data, pid.size)};
}

bool ac_hold_take(struct ac_shard *shard, struct ac_call *call)
{
	struct ac_hold *hold = &shard->hold;
	if (call->hash != hold->hash || ac_hold_is_trial(call)) {
		return false;
	}
	if (hold->calls.count < AC_WAITING_MAX) {
		ac_calls_add(&hold->calls, call);
	} else {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 20,
			"the entity's events are being erased or redacted; retry later");
		ac_answer(shard->host, call);
	}
	return true;
}

bool ac_hold_is_quiet(struct ac_shard *shard, struct rt_bytes pid)
{
	struct ac_entity *entity = ac_entity_find(shard, shard->hold.hash, pid);
	if (entity != NULL && entity->status == AC_QUARANTINED && entity->pending == 0 &&
		entity->queued == 0) {
		ac_entity_free(entity);
	} else if (entity != NULL && !ac_entity_passivate(entity)) {
		return false;
	}
	return !ac_stream_is_reading(shard, pid) &&
	       ac_lock_find(shard, shard->hold.hash, pid) == NULL;
}

void ac_hold_end(struct ac_shard *shard, uint64_t offset)
{
	struct ac_calls calls = shard->hold.calls;
	if (shard->hold.is_on && offset > shard->committed) {
		shard->hold.until = offset;
		shard->hold.trial = (struct rt_bytes){0};
		return;
	}
	shard->hold = (struct ac_hold){0};
	for (struct ac_call *call; (call = ac_calls_take(&calls)) != NULL;) {
		ac_shard_call(shard, call);
	}
}
