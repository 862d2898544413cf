/*
 * prefetch.c - prefetches the memory that a batch of calls is about to touch.
 *
 * A command touches about ten cold cache lines, and each gives the address of the next. Prefetching
 * one step at a time for many calls lets these loads overlap. Nothing in this file changes any
 * state.
 */
#include "actors/entity/entity.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/annot.h"

/* Calls in a batch: enough for the first call's prefetch to finish while those of the other calls
 * are issued. */
#define CALLS 32u

struct prefetch {
	const struct ac_entities *bucket;
	const struct ac_entity *entity;
	uint64_t hash;
};

/* Prefetches into the CPU cache the hash table bucket of the call's entity. Returns false if this
 * thread does not lead the call's shard, or the shard has no table of entities. */
static bool prefetch_of_shard(
	const struct ac_host *host, const struct ac_call *call, struct prefetch *out)
{
	const struct ac_shard *shard =
		call->shard < host->shard_cap ? host->shards[call->shard] : NULL;
	if (shard == NULL || !shard->leading || shard->table == NULL) {
		return false;
	}
	*out = (struct prefetch){.bucket = ac_shard_bucket(shard, call->hash), .hash = call->hash};
	__builtin_prefetch(out->bucket);
	ps_state_index_prefetch(&shard->states.index, ps_state_key(call->hash));
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND) {
		struct ac_key key = ac_key_of(call->hash, call->in.command_id);
		ac_dedupe_prefetch(&shard->dedupe, &key);
	}
	return true;
}

static void prefetch_of_entity(const struct ac_entity *entity)
{
	for (size_t at = 0; entity != NULL && at < sizeof(*entity) + RT_CACHELINE;
		at += RT_CACHELINE) {
		__builtin_prefetch((const void *)((uintptr_t)entity + at));
	}
}

static void prefetch_of_turn(const struct ac_entity *entity)
{
	__builtin_prefetch(entity->state);
	__builtin_prefetch(entity->use.tqe_prev);
	if (TAILQ_NEXT(entity, use) != NULL) {
		__builtin_prefetch(&TAILQ_NEXT(entity, use)->use);
	}
}

/* Advances each lookup along its bucket's chain. Returns how many lookups are not finished. */
static uint32_t prefetch_step(struct prefetch *all, uint32_t count)
{
	uint32_t left = 0;
	for (uint32_t i = 0; i < count; i++) {
		const struct ac_entity *entity = all[i].entity;
		if (entity != NULL && entity->hash == all[i].hash) {
			prefetch_of_turn(entity);
		} else if (entity != NULL) {
			all[left] = (struct prefetch){
				.entity = LIST_NEXT(entity, place), .hash = all[i].hash};
			prefetch_of_entity(all[left++].entity);
		}
	}
	return left;
}

void ac_host_prefetch(const struct ac_host *host, const struct ac_call *chain)
{
	struct prefetch all[CALLS];
	while (chain != NULL) {
		uint32_t count = 0;
		for (; chain != NULL && count < CALLS; chain = chain->next) {
			count += prefetch_of_shard(host, chain, &all[count]);
		}
		for (uint32_t i = 0; i < count; i++) {
			all[i].entity = LIST_FIRST(all[i].bucket);
			prefetch_of_entity(all[i].entity);
		}
		while (count > 0) {
			count = prefetch_step(all, count);
		}
	}
}
