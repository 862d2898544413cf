/* entity.c - the life cycle of an entity: creation, its mailbox, quarantine and passivation, and
 * the shard's table of entities. */
#include "actors/entity/entity.h"

#include <stdlib.h>
#include <string.h>

#include "actors/entity/proxy.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

/* An allowance for each entity's share of the hash table and for the allocator's overhead. */
#define OVERHEAD_BYTES 120u
#define REASON_MAX     399u /* most bytes kept of the reason for a quarantine */

static void wait_for_state(struct ac_entity *entity, struct ac_call *call)
{
	if (entity->waiting.count >= AC_WAITING_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 20,
			"%u calls are already waiting for this entity; retry later",
			AC_WAITING_MAX);
		ac_answer(entity->shard->host, call);
		return;
	}
	ac_calls_add(&entity->waiting, call);
}

static bool entity_is_open(const struct ac_entity *entity)
{
	return entity->status == AC_READY && !entity->reload && !entity->locked &&
	       (entity->proxy == NULL || ac_proxy_is_open(entity->proxy));
}

static void entity_take(struct ac_entity *entity, struct ac_call *call)
{
	if (entity->leaving) {
		ac_hand_back(entity->shard->host, call);
	} else if (entity->status == AC_QUARANTINED) {
		ac_call_fail(call, TROUPE__CODE__CODE_QUARANTINED, "%s", entity->reason);
		ac_answer(entity->shard->host, call);
	} else if (entity_is_open(entity)) {
		ac_entity_handle(entity, call);
	} else {
		wait_for_state(entity, call);
	}
}

static void entity_touch(struct ac_entity *entity)
{
	struct ac_host *host = entity->shard->host;
	entity->used_ms = rt_thread_now_ms(host->thread);
	if (TAILQ_FIRST(&host->uses) != entity) {
		TAILQ_REMOVE(&host->uses, entity, use);
		TAILQ_INSERT_HEAD(&host->uses, entity, use);
	}
}

/* A sweep may have removed the tombstone, so a deleted entity is reloaded once after each sweep. */
static void entity_doubt_tombstone(struct ac_entity *entity)
{
	const struct ac_shard *shard = entity->shard;
	const uint64_t sweep = ps_sweep_status_of(shard->host->store, shard->index).applied;
	if (entity->status != AC_READY || entity->pending > 0 || entity->leaving ||
		sweep <= entity->last_offset || (uint32_t)sweep == entity->doubted_sweep) {
		return;
	}
	entity->doubted_sweep = (uint32_t)sweep;
	entity->deleted_ms = entity->seq = 0;
	entity->reload = entity->proxy == NULL;
	ac_entity_update(entity);
}

static void entity_on_message(struct rt_mailbox *mailbox, struct rt_message *message)
{
	struct ac_entity *entity = RT_CONTAINER(mailbox, struct ac_entity, mailbox);
	struct ac_call *call = RT_CONTAINER(message, struct ac_call, mailbox_link);
	entity_touch(entity);
	call->arrived_ms = (uint32_t)entity->used_ms;
	if (entity->deleted_ms != 0) {
		entity_doubt_tombstone(entity);
	}
	entity_take(entity, call);
	/* Decrement last, to keep the entity alive if the call makes the node drop the shard. */
	entity->queued--;
	if (entity->leaving) {
		ac_entity_update(entity);
	}
}

void ac_entity_tell(struct ac_entity *entity, struct ac_call *call)
{
	struct rt_thread *thread = entity->shard->host->thread;
	if (rt_mailbox_push(thread, &entity->mailbox, &call->mailbox_link) == RT_OK) {
		entity->queued++;
		return;
	}
	ac_call_fail_retry(
		call, TROUPE__CODE__CODE_BUSY, 20, "the entity's mailbox is full; retry later");
	ac_answer(entity->shard->host, call);
}

/* Adds the entity's growth since the last call to the host's memory total. */
static void count_memory(struct ac_entity *entity)
{
	struct ac_host *host = entity->shard->host;
	host->memory += entity->memory - entity->counted;
	entity->counted = entity->memory;
}

/* ---- table ---- */
struct ac_entity *ac_entity_find(const struct ac_shard *shard, uint64_t hash, struct rt_bytes pid)
{
	if (shard->table == NULL) {
		return NULL;
	}
	struct ac_entity *entity = LIST_FIRST(ac_shard_bucket(shard, hash));
	while (entity != NULL &&
		(entity->hash != hash || !rt_bytes_equal(ac_entity_pid(entity), pid))) {
		entity = LIST_NEXT(entity, place);
	}
	return entity;
}

static bool grow_table(struct ac_shard *shard)
{
	uint32_t size = shard->table == NULL ? 64 : (shard->table_mask + 1) * 2;
	struct ac_entities *table = calloc(size, sizeof(*table));
	if (table == NULL) {
		return false;
	}
	for (uint32_t i = 0; shard->table != NULL && i <= shard->table_mask; i++) {
		struct ac_entity *entity;
		while ((entity = LIST_FIRST(&shard->table[i])) != NULL) {
			LIST_REMOVE(entity, place);
			LIST_INSERT_HEAD(&table[(entity->hash >> 8) & (size - 1)], entity, place);
		}
	}
	free(shard->table);
	shard->table = table;
	shard->table_mask = size - 1;
	return true;
}

static void entity_fill(struct ac_entity *entity, struct ac_shard *shard,
	const struct ac_type *type, const struct ac_call *call)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	entity->shard = shard;
	entity->type = type;
	entity->aggregate = aggregate;
	entity->hash = call->hash;
	rt_mailbox_init(&entity->mailbox, AC_WAITING_MAX, entity_on_message);
	entity->status = AC_LOADING;
	entity->pid_size = (uint16_t)ac_call_pid(call, entity->pid).size;
	entity->memory =
		sizeof(*entity) + entity->pid_size + OVERHEAD_BYTES + aggregate->state_size;
}

struct ac_entity *ac_entity_get(
	struct ac_shard *shard, const struct ac_type *type, const struct ac_call *call)
{
	struct ac_host *host = shard->host;
	if ((shard->table == NULL || shard->entity_count > shard->table_mask) &&
		!grow_table(shard)) {
		return NULL;
	}
	size_t pid_size = call->in.type.size + 1 + call->in.id.size;
	struct ac_entity *entity = calloc(1, sizeof(*entity) + pid_size + 1);
	bool here = ac_type_declaration(type) == NULL;
	void *state = here ? calloc(1, ac_type_aggregate(type)->state_size) : NULL;
	if (entity == NULL || (here && state == NULL)) {
		free(entity);
		free(state);
		return NULL;
	}
	entity_fill(entity, shard, type, call);
	entity->state = state;
	LIST_INSERT_HEAD(ac_shard_bucket(shard, entity->hash), entity, place);
	shard->entity_count++;
	TAILQ_INSERT_HEAD(&host->uses, entity, use);
	ac_count(&host->count.entities, 1);
	if (here) {
		ac_entity_load(entity, true);
	} else {
		entity->proxy = ac_proxy_new(shard, entity);
		entity->memory += sizeof(*entity->proxy);
		entity->status = AC_READY;
	}
	count_memory(entity);
	return entity;
}

static void entity_drop_state(struct ac_entity *entity)
{
	size_t *last = ac_memory_account(&entity->memory);
	ac_state_done(entity->aggregate, ac_entity_pid(entity), entity->state);
	ac_memory_account(last);
}

void ac_entity_free(struct ac_entity *entity)
{
	struct ac_host *host = entity->shard->host;
	rt_mailbox_done(host->thread, &entity->mailbox);
	entity_drop_state(entity);
	TAILQ_REMOVE(&host->uses, entity, use);
	if (entity->status == AC_QUARANTINED) {
		LIST_REMOVE(entity, quarantine);
		ac_uncount(&host->count.quarantined);
	}
	LIST_REMOVE(entity, place);
	entity->shard->entity_count -= !entity->leaving;
	host->memory -= entity->counted;
	ac_uncount(&host->count.entities);
	rt_bytes_free(entity->snapshots.taken.state);
	ac_proxy_free(entity->proxy);
	free(entity->state);
	free(entity->reason);
	free(entity);
}

bool ac_entity_passivate(struct ac_entity *entity)
{
	bool held = entity->status != AC_READY || entity->pending > 0 || entity->queued > 0 ||
		    entity->waiting.count > 0 || entity->leaving ||
		    (entity->proxy != NULL && entity->proxy->phase != AC_PROXY_IDLE);
	if (held) {
		return false;
	}
	ac_count(&entity->shard->host->count.passivated, 1);
	if (entity->proxy != NULL) {
		ac_proxy_note_eviction(entity->proxy);
	} else {
		ac_snapshot_at_passivation(entity);
	}
	ac_entity_free(entity);
	return true;
}

static void go_if_idle(struct ac_entity *entity)
{
	if (entity->status != AC_LOADING && entity->pending == 0 && entity->queued == 0) {
		ac_entity_free(entity);
	}
}

void ac_entity_leave(struct ac_entity *entity)
{
	struct ac_shard *shard = entity->shard;
	RT_ASSERT(!entity->leaving && entity->waiting.count == 0);
	LIST_REMOVE(entity, place);
	shard->entity_count--;
	entity->leaving = true;
	LIST_INSERT_HEAD(&shard->leaving, entity, place);
	go_if_idle(entity);
}

/* Throws away a state that is ahead of the log, and reads it from the store. */
static void load_again(struct ac_entity *entity)
{
	entity_drop_state(entity);
	memset(entity->state, 0, entity->aggregate->state_size);
	entity->reload = false;
	entity->status = AC_LOADING;
	entity->seq = 0;
	entity->deleted_ms = 0;
	ac_entity_load(entity, false);
}

void ac_entity_update(struct ac_entity *entity)
{
	if (entity->leaving) {
		go_if_idle(entity);
		return;
	}
	ac_snapshot_store(entity);
	count_memory(entity);
	if (entity->proxy != NULL) {
		ac_proxy_committed(entity->proxy);
	}
	if (entity->reload && entity->pending == 0 && entity->status == AC_READY) {
		load_again(entity);
	}
}

void ac_entity_resume(struct ac_entity *entity)
{
	entity->status = AC_READY;
	/* Keeps the entity allocated, in case a call makes this node stop serving the shard. */
	entity->pending++;
	/* Stop once a call has paused or locked the entity, or asked for a reload. */
	struct ac_call *call;
	while (entity_is_open(entity) && (call = ac_calls_take(&entity->waiting)) != NULL) {
		entity_take(entity, call);
	}
	entity->pending--;
	ac_entity_update(entity);
}

void ac_entity_quarantine(struct ac_entity *entity, const char *why)
{
	struct ac_host *host = entity->shard->host;
	entity->reason = RT_MUST(strndup(why, REASON_MAX));
	rt_log(RT_LOG_ERROR, "entity", "%s is quarantined: %s", entity->pid, entity->reason);
	entity->status = AC_QUARANTINED;
	LIST_INSERT_HEAD(&host->quarantined, entity, quarantine);
	ac_count(&host->count.quarantined, 1);
	struct ac_call *call;
	while ((call = ac_calls_take(&entity->waiting)) != NULL) {
		entity_take(entity, call);
	}
}

struct rt_bytes ac_entity_pid(const struct ac_entity *entity)
{
	return rt_bytes_of(entity->pid, entity->pid_size);
}

const char *ac_entity_id(const struct ac_entity *entity)
{
	return strchr(entity->pid, '|') + 1;
}
