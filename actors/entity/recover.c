/* recover.c - loads an entity's state from its snapshot and the events after it. */
#include <stdlib.h>
#include <string.h>

#include "actors/entity/entity.h"
#include "actors/entity/read.h"
#include "actors/module/crash_blame.h"
#include "actors/module/module_code.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

struct recovery {
	struct ac_read read; /* must be first, for casts */
	struct ac_entity *entity;
};

/* Frees what the state holds, and initializes the state again. */
static void recovery_renew(
	const struct troupe_aggregate *aggregate, struct rt_bytes pid, void *state)
{
	struct rt_bytes type, id;
	char text[PS_PID_MAX + 1];
	ac_pid_split(pid, &type, &id);
	*rt_bytes_put(text, id) = '\0';
	ac_state_done(aggregate, pid, state);
	memset(state, 0, aggregate->state_size);
	ac_state_init(aggregate, pid, text, state);
}

/* NOLINTNEXTLINE(readability-function-size): a state and its position */
rt_err ac_replay(struct ac_codec *codec, const struct ac_type *type, void *state, uint64_t *seq,
	uint64_t upto_seq, struct rt_bytes record, struct rt_errinfo *info)
{
	struct ps_record head;
	if (ps_record_decode(record, &head) != RT_OK) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "a stored record cannot be decoded");
	}
	struct rt_bytes cursor = head.events, type_name, id;
	ac_pid_split(head.pid, &type_name, &id);
	struct ps_event stored;
	if (head.boundary == PS_BOUNDARY_BEGINS && head.first_seq > *seq + 1) {
		if (*seq > 0) {
			recovery_renew(ac_type_aggregate(type), head.pid, state);
		}
		*seq = head.first_seq - 1;
	}
	for (uint64_t at = head.first_seq; ps_record_next_event(&cursor, &stored); at++) {
		if (at <= *seq) {
			continue;
		}
		if (at > upto_seq) {
			return RT_OK;
		}
		if (at != *seq + 1) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"the history has a gap: event %llu follows event %llu",
				(unsigned long long)at, (unsigned long long)*seq);
		}
		struct troupe_event event = {.seq = at, .time_ms = head.time_ms};
		codec->id = id;
		RT_TRY(ac_codec_read(codec, type, &stored, &event, info));
		ac_blame_replay(ac_type_aggregate(type), &head, &stored, at);
		bool good = ac_type_aggregate(type)->evolve(state, &event);
		rt_crash_leave();
		rt_arena_reset(&codec->arena);
		if (!good) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"event %llu (%.*s) contradicts the state", (unsigned long long)at,
				RT_BYTES_ARG(stored.manifest));
		}
		*seq = at;
	}
	return RT_OK;
}

bool ac_restore(struct ac_codec *codec, const struct ac_type *type, struct rt_bytes pid,
	void *state, const struct ps_snapshot *snapshot)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	if (aggregate->restore == NULL || snapshot->version != ac_type_snapshot_version(type)) {
		return false;
	}
	ProtobufCMessage *message =
		pr_validate_unpack_large(aggregate->snapshot, &codec->allocator, snapshot->state);
	ac_blame_entity("restore", aggregate, pid);
	bool good = message != NULL && aggregate->restore(state, message);
	rt_crash_leave();
	rt_arena_reset(&codec->arena);
	return good;
}

static bool recovery_restore(struct ac_entity *entity, const struct ps_snapshot *snapshot)
{
	if (!ac_restore(&entity->shard->host->codec, entity->type, ac_entity_pid(entity),
		    entity->state, snapshot)) {
		return false;
	}
	entity->seq = snapshot->seq;
	entity->last_offset = snapshot->offset;
	entity->snapshots.size = (uint32_t)snapshot->state.size;
	return true;
}

void ac_state_init(
	const struct troupe_aggregate *aggregate, struct rt_bytes pid, const char *id, void *state)
{
	if (aggregate->init != NULL) {
		ac_blame_entity("init", aggregate, pid);
		aggregate->init(state, id);
		rt_crash_leave();
	}
}

void ac_state_done(const struct troupe_aggregate *aggregate, struct rt_bytes pid, void *state)
{
	if (aggregate->done != NULL) {
		ac_blame_entity("done", aggregate, pid);
		aggregate->done(state);
		rt_crash_leave();
	}
}

/* Resets the state to empty, after a snapshot could not be restored, or only in part. */
static void renew_state(struct ac_entity *entity)
{
	recovery_renew(entity->aggregate, ac_entity_pid(entity), entity->state);
	entity->seq = 0;
}

/* The store could not be read: fails the calls that wait, and frees the entity. */
static void recovery_give_up(struct recovery *recovery)
{
	struct ac_entity *entity = recovery->entity;
	struct ac_host *host = entity->shard->host;
	const struct rt_errinfo *info = &recovery->read.load.info;
	if (recovery->read.load.err != RT_E_FULL && recovery->read.load.err != RT_E_AGAIN) {
		rt_log(RT_LOG_ERROR, "entity", "%s cannot be read: %s", entity->pid, info->text);
	}
	struct ac_call *call;
	while ((call = ac_calls_take(&entity->waiting)) != NULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 100,
			"entity cannot be read: %s", info->text);
		ac_answer(host, call);
	}
	entity->status = AC_READY;
	entity->reload = true; /* the state is incomplete, and must not be used */
	if (!ac_entity_passivate(entity)) {
		ac_entity_update(entity);
	}
}

static void recovery_free(struct recovery *recovery)
{
	ac_read_done(&recovery->read);
	free(recovery);
}

void ac_entity_count_load(struct ac_entity *entity, bool is_cached)
{
	struct ac_host *host = entity->shard->host;
	ac_count(&host->count.recoveries, 1);
	ac_count(&host->count.cached_loads, is_cached);
	if (!is_cached) {
		/* Any cached state is unusable, and would keep a new one from being written. */
		ac_state_cache_forget(entity->shard, entity->hash);
	}
}

static void page_read(struct ac_read *read)
{
	struct recovery *recovery = (struct recovery *)read;
	struct ac_entity *entity = recovery->entity;
	struct ac_host *host = entity->shard->host;
	if (entity->leaving) {
		recovery_free(recovery);
		entity->status = AC_READY;
		ac_entity_update(entity);
		return;
	}
	if (read->load.err != RT_OK) {
		recovery_give_up(recovery);
		recovery_free(recovery);
		return;
	}
	if (read->deleted.time_ms != 0) {
		ac_deletion_note(entity, &read->deleted);
		recovery_free(recovery);
		ac_entity_resume(entity);
		return;
	}
	size_t *last = ac_memory_account(&entity->memory);
	rt_err err = RT_OK;
	if (read->load.has_snapshot && entity->seq == 0 &&
		!recovery_restore(entity, &read->load.snapshot)) {
		renew_state(entity);
		ac_read_from(read, host, 1);
		ac_memory_account(last);
		return;
	}
	size_t cursor = 0;
	uint64_t offset;
	struct rt_bytes record;
	struct rt_errinfo info = {0};
	while (err == RT_OK && ac_read_next(read, &cursor, &offset, &record)) {
		entity->last_offset = offset;
		entity->snapshots.bytes += record.size;
		uint64_t before = entity->seq;
		err = ac_replay(&host->codec, entity->type, entity->state, &entity->seq, UINT64_MAX,
			record, &info);
		entity->snapshots.events += (uint32_t)(entity->seq - before);
	}
	ac_memory_account(last);
	rt_arena_reset(&host->codec.arena);
	if (err != RT_OK) {
		recovery_free(recovery);
		ac_entity_quarantine(entity, info.text);
	} else if (read->load.more) {
		ac_read_from(read, host, read->load.next_seq);
	} else {
		entity->snapshots.events += read->cached_events;
		ac_entity_count_load(entity, read->is_cached);
		recovery_free(recovery);
		/* A snapshot speeds up the next load, even if no command follows. */
		ac_snapshot_if_due(entity);
		ac_entity_resume(entity);
	}
}

/* Restores a state that another node sent (host->known). Returns true if it did, so that only the
 * later events must be read. */
static bool restore_known(struct ac_entity *entity)
{
	struct ac_host *host = entity->shard->host;
	const struct ps_snapshot *known =
		host->known == NULL ? NULL
				    : host->known(host, entity->shard, ac_entity_pid(entity));
	if (known == NULL) {
		return false;
	}
	if (!recovery_restore(entity, known)) {
		renew_state(entity);
		return false;
	}
	ac_count(&host->count.taken_over, 1);
	return true;
}

/* Returns true if the shard's cache has made the entity ready. Otherwise sets *out_place. */
static bool restore_cached(struct ac_entity *entity, struct ac_state_place *out_place)
{
	struct ps_state cached;
	if (!ac_state_cache_get(
		    entity->shard, ac_entity_pid(entity), entity->hash, &cached, out_place)) {
		return false;
	}
	if (!recovery_restore(entity, &cached.snapshot)) {
		renew_state(entity);
		return false;
	}
	entity->snapshots.events = cached.events;
	entity->status = AC_READY;
	ac_entity_count_load(entity, true);
	return true;
}

void ac_entity_load(struct ac_entity *entity, bool is_new)
{
	struct ac_state_place place = {0};
	entity->snapshots.events = 0;
	entity->snapshots.bytes = 0;
	size_t *last = ac_memory_account(&entity->memory);
	ac_state_init(
		entity->aggregate, ac_entity_pid(entity), ac_entity_id(entity), entity->state);
	if (is_new && restore_cached(entity, &place)) {
		ac_memory_account(last);
		return;
	}
	struct recovery *recovery = RT_MUST(calloc(1, sizeof(*recovery)));
	ac_read_init(&recovery->read, entity->shard, ac_entity_pid(entity), entity->hash);
	recovery->entity = entity;
	recovery->read.done = page_read;
	recovery->read.cached = place;
	if (place.file == NULL && restore_known(entity)) {
		recovery->read.load.from_seq = entity->seq + 1;
		recovery->read.covered = entity->last_offset;
	} else {
		recovery->read.load.want_snapshot = entity->aggregate->restore != NULL;
	}
	ac_memory_account(last);
	ac_read_start(&recovery->read, entity->shard->host);
}
