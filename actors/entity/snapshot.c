/* snapshot.c - takes snapshots of an entity's state in memory, and stores each one once its events
 * are committed. */
#include <stdlib.h>

#include "actors/entity/entity.h"
#include "actors/entity/proxy.h"
#include "actors/module/crash_blame.h"
#include "actors/module/module_code.h"
#include "runtime/base/log.h"

/* Before a leadership transfer, entities used this recently get a snapshot, because the new leader
 * will probably need them. */
#define HOT_USED_MS  1000u
#define HOT_MAX      256u  /* most snapshots taken before one leadership transfer */
#define HOT_SCAN_MAX 4096u /* most entities of the thread's LRU list to scan, across its shards */

/* Passivation takes a snapshot once there are snapshot_every / PASSIVATION_SHARE new events. If
 * memory is short, nearly every command passivates an entity, and those writes would cost more than
 * the command. With a cached state, CACHED_SHARE then applies instead. */
#define PASSIVATION_SHARE 25u
#define CACHED_SHARE      5u
/* Loading an event costs about as much as writing this many bytes of state, because each event is
 * in a different compressed block. */
#define EVENT_COST_BYTES  4096u

/* stands in for a snapshot's offset until a transaction releases its lock on the entity */
#define AWAITS_RELEASE UINT64_MAX

bool ac_snapshot_encode(struct ac_entity *entity)
{
	const struct troupe_aggregate *aggregate = entity->aggregate;
	struct troupe_out *out = &entity->shard->host->codec.scratch;
	ac_out_begin_state(out, aggregate);
	ac_blame_entity("save", entity->aggregate, ac_entity_pid(entity));
	aggregate->save(entity->state, out);
	rt_crash_leave();
	if (!out->has_reply || out->defect[0] != '\0') {
		rt_log(RT_LOG_ERROR, "entity", "%s: snapshot: %s", entity->pid,
			out->defect[0] != '\0' ? out->defect : "save replied nothing");
		return false;
	}
	return true;
}

/* Restarts the count of events and bytes since the last snapshot. `size` is the size of the
 * serialized state; the next snapshot needs at least that many bytes of new events. */
static void snapshot_count_anew(struct ac_entity *entity, size_t size)
{
	entity->snapshots.size = (uint32_t)size;
	entity->snapshots.events = 0;
	entity->snapshots.bytes = 0;
}

void ac_snapshot_keep(struct ac_entity *entity, struct rt_bytes state, uint32_t version)
{
	snapshot_count_anew(entity, state.size);
	if (state.size > AC_STATE_BYTES) {
		rt_log(RT_LOG_ERROR, "entity", "%s: snapshot: has %zu bytes, but the limit is %u",
			entity->pid, state.size, AC_STATE_BYTES);
		return;
	}
	uint8_t *copy = entity->seq == 0 || entity->deleted_ms != 0 ? NULL : malloc(state.size + 1);
	if (copy == NULL) {
		return;
	}
	rt_bytes_put(copy, state);
	rt_bytes_free(entity->snapshots.taken.state);
	entity->snapshots.is_for_cache = false;
	entity->snapshots.taken = (struct ps_snapshot){.seq = entity->seq,
		.offset = entity->locked ? AWAITS_RELEASE : entity->last_offset,
		.version = version,
		.state = rt_bytes_of(copy, state.size)};
}

static bool snapshot_pays(const struct ac_entity *entity, uint32_t share)
{
	const struct ac_snapshots *snapshots = &entity->snapshots;
	const uint64_t events = snapshots->events;
	return events * share >= entity->shard->host->snapshot_every &&
	       snapshots->bytes + events * EVENT_COST_BYTES >= snapshots->size;
}

bool ac_snapshot_is_cacheable(const struct ac_entity *entity, uint64_t seq)
{
	const struct ac_snapshots *snapshots = &entity->snapshots;
	/* Before the first snapshot, the events' size stands in for that of the state. A large
	 * snapshot_every keeps short histories from being restored at all. */
	return (seq + 1) * PASSIVATION_SHARE >= entity->shard->host->snapshot_every &&
	       ac_state_cache_takes(
		       entity->shard, snapshots->size != 0 ? snapshots->size : snapshots->bytes);
}

void ac_snapshot_keep_for_cache(struct ac_entity *entity, struct rt_bytes state, uint32_t version)
{
	const struct ac_snapshots before = entity->snapshots;
	const bool stores = snapshot_pays(entity, CACHED_SHARE) ||
			    (before.taken.state.data != NULL && !before.is_for_cache);
	ac_snapshot_keep(entity, state, version);
	if (!stores) {
		entity->snapshots.is_for_cache = true;
		entity->snapshots.events = before.events;
		entity->snapshots.bytes = before.bytes;
	}
}

void ac_snapshot_unlock(struct ac_entity *entity, uint64_t seq, uint64_t offset)
{
	struct ps_snapshot *taken = &entity->snapshots.taken;
	if (taken->offset == AWAITS_RELEASE && seq == 0) {
		rt_bytes_free(taken->state);
		*taken = (struct ps_snapshot){0};
	} else if (taken->offset == AWAITS_RELEASE) {
		taken->seq = seq;
		taken->offset = offset;
	}
}

static void snapshot_take(struct ac_entity *entity)
{
	const struct troupe_out *out = &entity->shard->host->codec.scratch;
	if (entity->deleted_ms == 0 && ac_snapshot_encode(entity)) {
		ac_snapshot_keep(entity, ac_out_piece(out, &out->reply),
			ac_type_snapshot_version(entity->type));
	} else {
		/* The entity is deleted, or its state could not be encoded. Postpone the next
		 * snapshot, because each attempt to encode a large state is slow. */
		snapshot_count_anew(entity, AC_STATE_BYTES);
	}
}

uint64_t ac_snapshot_due_at(const struct ac_entity *entity)
{
	const struct ac_snapshots *snapshots = &entity->snapshots;
	if (snapshots->bytes < snapshots->size ||
		(snapshots->taken.state.data != NULL && !snapshots->is_for_cache)) {
		return 0;
	}
	return entity->seq - snapshots->events + entity->shard->host->snapshot_every;
}

void ac_snapshot_if_due(struct ac_entity *entity)
{
	uint64_t due_at = ac_snapshot_due_at(entity);
	if (entity->aggregate->save != NULL && due_at != 0 && due_at <= entity->seq) {
		snapshot_take(entity);
	}
}

static void snapshot_stage(struct ac_entity *entity, const struct ps_snapshot *snapshot)
{
	struct ac_shard *shard = entity->shard;
	struct ac_host *host = shard->host;
	ps_stage_snapshot(host->stage, shard->index, ac_entity_pid(entity), snapshot);
	if (host->snapshot != NULL) {
		host->snapshot(host, shard, ac_entity_pid(entity), snapshot);
	}
	ac_count(&host->count.snapshots, 1);
}

static void snapshot_cache(struct ac_entity *entity, const struct ps_snapshot *snapshot)
{
	ac_state_cache_put(entity->shard, ac_entity_pid(entity), entity->hash,
		&(struct ps_state){*snapshot, entity->snapshots.events});
}

void ac_snapshot_store(struct ac_entity *entity)
{
	struct ps_snapshot *snapshot = &entity->snapshots.taken;
	if (snapshot->state.data == NULL || snapshot->offset > entity->shard->committed) {
		return;
	}
	if (!entity->snapshots.is_for_cache) {
		snapshot_stage(entity, snapshot);
	}
	/* A worker's state is cached now, because the node does not have it at the passivation. */
	if (entity->proxy != NULL && entity->proxy->caches && snapshot->seq == entity->seq) {
		snapshot_cache(entity, snapshot);
	}
	rt_bytes_free(snapshot->state);
	*snapshot = (struct ps_snapshot){0};
}

void ac_snapshot_at_passivation(struct ac_entity *entity)
{
	const struct ac_shard *shard = entity->shard;
	const struct ac_host *host = shard->host;
	if (entity->aggregate->save == NULL || entity->reload || entity->seq == 0 ||
		entity->deleted_ms != 0 || host->read_only || host->failed ||
		ac_state_cache_has(shard, entity->hash)) {
		return;
	}
	if ((!ac_snapshot_is_cacheable(entity, entity->seq) &&
		    !snapshot_pays(entity, PASSIVATION_SHARE)) ||
		!ac_snapshot_encode(entity)) {
		return;
	}
	const struct troupe_out *out = &host->codec.scratch;
	const struct ps_snapshot snapshot = {entity->seq, entity->last_offset,
		ac_type_snapshot_version(entity->type), ac_out_piece(out, &out->reply)};
	const bool relies_on_cache =
		host->memory > host->memory_max && ac_state_cache_takes(shard, snapshot.state.size);
	if (snapshot_pays(entity, relies_on_cache ? CACHED_SHARE : PASSIVATION_SHARE)) {
		ac_snapshot_keep(entity, snapshot.state, snapshot.version);
		ac_snapshot_store(entity);
	}
	snapshot_cache(entity, &snapshot);
}

void ac_shard_snapshot_hot(struct ac_shard *shard)
{
	const struct ac_host *host = shard->host;
	uint64_t now_ms = rt_thread_now_ms(host->thread);
	uint32_t scanned = 0;
	uint32_t handed = 0;
	for (struct ac_entity *entity = TAILQ_FIRST(&host->uses);
		entity != NULL && scanned < HOT_SCAN_MAX && handed < HOT_MAX &&
		entity->used_ms + HOT_USED_MS >= now_ms;
		entity = TAILQ_NEXT(entity, use), scanned++) {
		if (entity->shard == shard && entity->status == AC_READY && !entity->reload &&
			entity->aggregate->save != NULL && entity->last_offset != 0 &&
			entity->snapshots.taken.state.data == NULL) {
			snapshot_take(entity);
			ac_snapshot_store(entity);
			handed++;
		}
	}
}
