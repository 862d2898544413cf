/* shard.c - routes calls to a shard's entities, holds their responses until the commit, and handles
 * changes of leadership. */
#include "actors/entity/shard.h"

#include <stdlib.h>

#include "actors/call/operations.h"
#include "actors/catalog/example_names.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/hold.h"
#include "actors/entity/lock.h"
#include "actors/entity/proxy.h"
#include "actors/module/crash_blame.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/hash.h"

#define TRIM_TRIES 64u
/* Limits a thread's snapshots at shutdown. Each entity counts 1, plus 1 for each KiB of state to
 * save. */
#define STOP_WORK  32768u

void ac_host_init(struct ac_host *host)
{
	ac_codec_init(&host->codec, host->codec.registry);
	host->versions.registry = host->codec.registry;
	TAILQ_INIT(&host->uses);
	ac_proxies_init(&host->proxies);
}

rt_err ac_host_read(struct ac_host *host, struct ps_job *job)
{
	return host->reader == NULL ? RT_E_CLOSED
				    : ps_reader_submit(host->reader, host->thread, job);
}

void ac_host_read_or_fail(struct ac_host *host, struct ps_job *job, rt_err *job_err)
{
	rt_err err = ac_host_read(host, job);
	if (err != RT_OK) {
		*job_err = err;
		job->done(job);
	}
}

const struct ac_time *ac_host_time(struct ac_host *host)
{
	uint64_t now_ms = rt_thread_now_ms(host->thread);
	const uint64_t skipped_ms = rt_clock_skipped_ms();
	if (host->wall_clock_ms != NULL) {
		host->time = ac_clocks_time(&host->clocks, host->wall_clock_ms(), now_ms);
	} else if (host->time.wall_ms == 0 || host->time_asked_ms != now_ms + skipped_ms) {
		host->time_asked_ms = now_ms + skipped_ms;
		host->time = ac_clocks_time(&host->clocks, rt_clock_wall_ms() + skipped_ms, now_ms);
	}
	return &host->time;
}

void ac_host_done(struct ac_host *host)
{
	ac_codec_done(&host->codec);
	ac_out_done(&host->out);
	pr_buffer_clear(&host->proxies.turn);
	ac_versions_done(&host->versions);
	free(host->shards);
}

void ac_host_trim(struct ac_host *host)
{
	struct ac_entity *entity = TAILQ_LAST(&host->uses, ac_uses);
	for (uint32_t tries = 0;
		host->memory > host->memory_max && entity != NULL && tries < TRIM_TRIES; tries++) {
		struct ac_entity *next = TAILQ_PREV(entity, ac_uses, use);
		if (ac_entity_passivate(entity)) {
			tries = 0;
		}
		entity = next;
	}
	atomic_store_explicit(&host->count.memory, host->memory, memory_order_relaxed);
}

void ac_host_trim_idle(struct ac_host *host, uint64_t now_ms)
{
	uint32_t tries = 0;
	struct ac_entity *entity = TAILQ_LAST(&host->uses, ac_uses);
	while (entity != NULL && tries++ < 4096 &&
		entity->used_ms + host->passivate_after_ms <= now_ms) {
		struct ac_entity *next = TAILQ_PREV(entity, ac_uses, use);
		/* `tries` limits the work of one call. Passivation may write a snapshot, so each
		 * KiB of state counts as much as one more entity. */
		tries += entity->snapshots.events > 0 ? entity->snapshots.size / 1024 : 0;
		(void)ac_entity_passivate(entity);
		entity = next;
	}
}

void ac_host_passivate_recent(struct ac_host *host)
{
	struct ac_entity *entity = TAILQ_FIRST(&host->uses);
	for (uint32_t work = 0; entity != NULL && work < STOP_WORK; work++) {
		struct ac_entity *next = TAILQ_NEXT(entity, use);
		if (entity->proxy == NULL) {
			work += entity->snapshots.events > 0 ? entity->snapshots.size / 1024 : 0;
			(void)ac_entity_passivate(entity);
		}
		entity = next;
	}
	ac_state_caches_flush(host, true);
}

void ac_shard_init(struct ac_shard *shard, struct ac_host *host, uint32_t index)
{
	*shard = (struct ac_shard){.host = host, .index = index};
	shard->first_entry = shard->last_entry = UINT32_MAX;
	TAILQ_INIT(&shard->offset_waits);
	ac_dedupe_init(&shard->dedupe, PS_DEDUPE_WINDOW);
	uint32_t had = host->shard_cap;
	RT_ARRAY_GROW(host->shards, host->shard_cap, (size_t)index + 1);
	for (uint32_t i = had; i < host->shard_cap; i++) {
		host->shards[i] = NULL;
	}
	host->shards[index] = shard;
	host->shard_count++;
}

void ac_shard_done(struct ac_shard *shard)
{
	RT_ASSERT(TAILQ_EMPTY(&shard->offset_waits) && shard->pending_count == 0);
	for (uint32_t i = 0; shard->table != NULL && i <= shard->table_mask; i++) {
		while (!LIST_EMPTY(&shard->table[i])) {
			ac_entity_free(LIST_FIRST(&shard->table[i]));
		}
	}
	while (!LIST_EMPTY(&shard->leaving)) {
		ac_entity_free(LIST_FIRST(&shard->leaving));
	}
	ac_state_cache_done(shard);
	free(shard->table);
	free(shard->locks);
	ps_pid_table_clear(&shard->replaced);
	free(shard->pending);
	ac_dedupe_done(&shard->dedupe);
	ac_unindexed_clear(&shard->unindexed);
	ac_unindexed_clear(&shard->patches);
	shard->host = NULL;
	shard->table = NULL;
	shard->locks = NULL;
	shard->pending = NULL;
	shard->entry_count = 0;
	shard->leading = false;
}

void ac_shard_lead(struct ac_shard *shard, uint64_t term, uint64_t tail)
{
	RT_ASSERT(shard->pending_count == 0 && shard->entry_count == 0);
	RT_ASSERT(shard->entity_count == 0 && tail >= shard->committed);
	shard->term = term;
	shard->tail = tail;
	shard->committed = tail;
	shard->noted = tail;
	shard->leading = true;
	ac_offset_wait_wake(shard);
}

void ac_answer(struct ac_host *host, struct ac_call *call)
{
	host->answered(host, call);
}

void ac_shard_answer(struct ac_shard *shard, struct ac_call *call)
{
	struct ac_host *host = shard->host;
	bool stale = call->in.stale && call->in.kind != TROUPE__KIND__KIND_COMMAND;
	if (stale || host->confirm == NULL || host->confirm(host, shard, call)) {
		ac_answer(host, call);
	}
}

void ac_hand_back(struct ac_host *host, struct ac_call *call)
{
	ac_call_rewind(call);
	host->moved(host, call);
}

bool ac_call_reads_store(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_EVENTS ||
	       call->in.kind == TROUPE__KIND__KIND_STATE;
}

bool ac_shard_refuses_example(
	struct ac_shard *shard, const struct ac_type *type, struct ac_call *call)
{
	const struct ac_registry *registry = shard->host->codec.registry;
	const bool is_marked = call->in.kind == TROUPE__KIND__KIND_QUERY
				       ? call->in.content == AC_EXAMPLE_QUERY
				       : call->in.after == AC_EXAMPLE_ONLY;
	if (is_marked && ac_type_declaration(type) != NULL &&
		ac_example_state(registry, call->in.type) == AC_EXAMPLE_TAKEN) {
		/* Refuse a `settled` command: a process manager would retry any other error
		 * forever. */
		ac_call_fail(call,
			call->in.settled ? TROUPE__CODE__CODE_REFUSED
					 : TROUPE__CODE__CODE_NOT_FOUND,
			"a worker has taken the type %.*s from the built-in example",
			RT_BYTES_ARG(call->in.type));
	} else if (ac_example_state_of_type(registry, type) > AC_EXAMPLE_FREE) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 100,
			"a worker may be taking the type %.*s from the built-in example",
			RT_BYTES_ARG(call->in.type));
	} else {
		return false;
	}
	ac_answer(shard->host, call);
	return true;
}

void ac_shard_read_store(struct ac_shard *shard, struct ac_call *call)
{
	const struct ac_type *type = ac_registry_known(shard->host->codec.registry, call->in.type);
	RT_ASSERT(type != NULL); /* sh_calls_check has rejected unknown types. */
	if (!ac_shard_refuses_example(shard, type, call)) {
		ac_stream_call(shard, type, call);
	}
}

static void not_served(struct ac_shard *shard, struct ac_call *call)
{
	ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
		"this node does not serve shard %u at the moment", shard->index);
	ac_answer(shard->host, call);
}

static bool shard_reads_held_state(const struct ac_shard *shard, const struct ac_call *call)
{
	uint8_t pid[PS_PID_MAX];
	if (call->in.kind != TROUPE__KIND__KIND_STATE ||
		!rt_bytes_is(call->in.by, AC_HELD_STATE_BY)) {
		return false;
	}
	const struct ac_entity *entity = ac_entity_find(shard, call->hash, ac_call_pid(call, pid));
	return entity != NULL && entity->proxy != NULL && entity->proxy->whole;
}

void ac_shard_call(struct ac_shard *shard, struct ac_call *call)
{
	struct ac_host *host = shard->host;
	call->out.shard = shard->index;
	call->id_is_new = false;
	if (host->failed || !shard->leading) {
		not_served(shard, call);
		return;
	}
	if (ac_blame_refuses(call)) {
		ac_answer(host, call);
		return;
	}
	if (call->in.after > shard->committed && ac_offset_wait_begin(shard, call, false)) {
		return;
	}
	if (shard->hold.is_on && ac_hold_take(shard, call)) {
		return;
	}
	if (call->operation == AC_OP_FENCE && rt_bytes_is(call->in.by, AC_CATALOG_TYPE)) {
		ac_catalog_mark_fence(shard, call);
		return;
	}
	if (shard->lock_count > 0 && ac_lock_take(shard, call)) {
		return;
	}
	if (ac_call_reads_store(call) && !shard_reads_held_state(shard, call)) {
		ac_shard_read_store(shard, call);
		return;
	}
	const struct ac_type *type = ac_registry_known(host->codec.registry, call->in.type);
	RT_ASSERT(type != NULL); /* sh_calls_check has rejected unknown types. */
	uint8_t at[PS_PID_MAX];
	struct rt_bytes pid = ac_call_pid(call, at);
	struct ac_entity *entity = ac_entity_find(shard, call->hash, pid);
	/* A worker may have taken over the type name of a built-in example, whose empty entity may
	 * still be in memory. */
	if (entity == NULL ||
		(entity->type != type && entity->proxy == NULL && ac_entity_passivate(entity))) {
		if (ac_shard_refuses_example(shard, type, call)) {
			return;
		}
		entity = ac_entity_get(shard, type, call);
	}
	if (entity == NULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 100, "no memory for the entity");
		ac_answer(host, call);
		return;
	}
	ac_entity_tell(entity, call);
}

void ac_shard_read(struct ac_shard *shard, struct ac_call *call)
{
	struct ac_host *host = shard->host;
	if (shard->leading) {
		ac_shard_call(shard, call);
		return;
	}
	call->out.shard = shard->index;
	if (host->failed) {
		not_served(shard, call);
	} else if (!ac_call_reads_store(call) && call->in.kind != TROUPE__KIND__KIND_QUERY) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field stale: is allowed only for reads");
		ac_answer(host, call);
	} else if (!ac_offset_wait_begin(shard, call, true)) {
		ac_shard_read_store(shard, call);
	}
}

uint64_t ac_shard_append(
	struct ac_shard *shard, const struct ps_record *head, const struct ps_event_out *events)
{
	struct ac_host *host = shard->host;
	if (host->round == NULL) {
		host->round = ps_round_acquire(host->writer, host->thread);
	}
	struct ps_round *round = host->round;
	for (uint32_t i = 0; i < head->event_count; i++) {
		if (ac_versions_add(&host->versions, round, head->pid, events[i].manifest,
			    events[i].version) != RT_OK) {
			return 0;
		}
	}
	if (head->together.size > 0 && head->event_count == 0 &&
		ac_versions_record(&host->versions, round, NULL, head, NULL) != RT_OK) {
		return 0;
	}
	if (ac_catalog_mark_note(shard, round, head) != RT_OK) {
		return 0;
	}
	uint32_t entry;
	uint8_t *at = ps_round_add(round, shard->index, ps_record_size(head, events), &entry);
	if (at == NULL) {
		/* The record was not written, so the next one must state how many catalog entries a
		 * reader of this log needs (catalog_mark.h). */
		shard->catalog_term = 0;
		return 0;
	}
	ps_record_encode(at, head, events);
	round->entries[entry].offset = ++shard->tail;
	round->entries[entry].next = UINT32_MAX;
	if (shard->entry_count++ == 0) {
		shard->first_entry = entry;
		shard->touched_next = host->touched;
		host->touched = shard;
	} else {
		round->entries[shard->last_entry].next = entry;
	}
	shard->last_entry = entry;
	if (head->timers.size > 0) {
		shard->timers_offset = shard->tail;
		if (host->planned != NULL) {
			host->planned(shard, shard->tail, head);
		}
	}
	return shard->tail;
}

void ac_shard_hold(struct ac_shard *shard, enum ac_pending_kind kind, uint64_t offset,
	struct ac_entity *entity, struct ac_call *call)
{
	if (shard->pending == NULL || shard->pending_count > shard->pending_mask) {
		RT_ASSERT(RT_RING_GROW(shard->pending, shard->pending_head, shard->pending_mask));
	}
	if (entity != NULL) {
		entity->pending++;
	}
	shard->pending[(shard->pending_head + shard->pending_count++) & shard->pending_mask] =
		(struct ac_pending){.offset = offset, .call = call, .entity = entity, .kind = kind};
}

static struct ac_pending take_pending(struct ac_shard *shard)
{
	struct ac_pending taken = shard->pending[shard->pending_head];
	shard->pending_head = (shard->pending_head + 1) & shard->pending_mask;
	shard->pending_count--;
	return taken;
}

static void forget_indexed(struct ac_shard *shard)
{
	uint64_t watermark = ps_store_index_watermark(shard->host->store, shard->index);
	ac_dedupe_prune(&shard->dedupe, watermark);
	ac_unindexed_prune(&shard->unindexed, watermark);
}

void ac_shard_note_patch(struct ac_shard *shard, uint64_t offset, const struct ps_record *record)
{
	ac_unindexed_prune(
		&shard->patches, ps_store_index_watermark(shard->host->store, shard->index));
	ac_unindexed_add(&shard->patches, offset, rt_hash(record->pid.data, record->pid.size));
}

/* Adds the newly committed records to `unindexed`. This must precede the first response, because a
 * response may drop the shard or cause another commit. */
static void note_committed(struct ac_shard *shard)
{
	for (uint32_t i = 0; i < shard->pending_count; i++) {
		const struct ac_pending *item =
			&shard->pending[(shard->pending_head + i) & shard->pending_mask];
		if (item->offset > shard->committed) {
			return;
		}
		if (item->kind == AC_PENDING_RECORD && item->offset > shard->noted &&
			(item->entity != NULL || item->call->part != NULL)) {
			ac_unindexed_add(&shard->unindexed, item->offset,
				item->entity != NULL ? item->entity->hash : item->call->hash);
			shard->noted = item->offset;
		}
	}
}

void ac_shard_commit(struct ac_shard *shard, uint64_t upto)
{
	RT_ASSERT(shard->leading && upto >= shard->committed && upto <= shard->tail);
	shard->committed = upto;
	note_committed(shard);
	while (shard->pending_count > 0 && shard->pending[shard->pending_head].offset <= upto) {
		struct ac_pending item = take_pending(shard);
		struct ac_entity *entity = item.entity;
		if (entity == NULL) {
			ac_answer(shard->host, item.call);
			continue;
		}
		switch (item.kind) {
		case AC_PENDING_RECORD:
			if (!LIST_EMPTY(&shard->waiters)) {
				ac_stream_wake(shard, entity);
			}
			if (item.call != NULL) {
				ac_answer(shard->host, item.call);
			}
			break;
		case AC_PENDING_HELD:
			ac_shard_answer(shard, item.call);
			break;
		case AC_PENDING_REPEAT:
			ac_repeat_lookup(entity, item.call, item.offset);
			break;
		}
		/* Decrement last: host->confirm may drop the shard, which frees an entity with
		 * nothing pending. */
		entity->pending--;
		ac_entity_update(entity);
	}
	forget_indexed(shard);
	ac_offset_wait_wake(shard);
	if (shard->hold.until != 0) {
		ac_hold_end(shard, shard->hold.until);
	}
}

/* ---- the end of leadership ---- */
static void drop_pending(struct ac_shard *shard, struct ac_calls *dropped, uint64_t kept_upto,
	struct ac_calls *unknown)
{
	bool may_commit = false;
	while (shard->pending_count > 0) {
		struct ac_pending item = take_pending(shard);
		if (item.entity != NULL) {
			item.entity->pending--;
		}
		may_commit |= item.kind == AC_PENDING_RECORD && item.offset <= kept_upto;
		/* An import writes several records, and only the last one's item has the call. So
		 * may_commit accumulates until an item with a call. */
		if (item.call != NULL) {
			ac_calls_add(may_commit ? unknown : dropped, item.call);
			may_commit = false;
		}
	}
}

static void drop_entities(struct ac_shard *shard, struct ac_calls *dropped)
{
	for (uint32_t i = 0; shard->table != NULL && i <= shard->table_mask; i++) {
		struct ac_entity *entity;
		while ((entity = LIST_FIRST(&shard->table[i])) != NULL) {
			if (entity->proxy != NULL) {
				ac_proxy_drop(entity->proxy, dropped);
			}
			struct ac_call *call;
			while ((call = ac_calls_take(&entity->waiting)) != NULL) {
				ac_calls_add(dropped, call);
			}
			ac_entity_leave(entity);
		}
	}
	RT_ASSERT(shard->entity_count == 0);
}

static void hand_back_all(struct ac_shard *shard, struct ac_calls *dropped)
{
	struct ac_call *call;
	while ((call = ac_calls_take(dropped)) != NULL) {
		ac_hand_back(shard->host, call);
	}
}

void ac_shard_drop(struct ac_shard *shard, const char *why, uint64_t kept_upto)
{
	struct ac_host *host = shard->host;
	struct ac_calls dropped = {0}, unknown = {0};
	struct ac_call *call;
	shard->leading = false;
	drop_pending(shard, &dropped, kept_upto, &unknown);
	ac_stream_drop(shard, &dropped);
	ac_offset_wait_drop(shard, &dropped);
	drop_entities(shard, &dropped);
	while ((call = ac_calls_take(&shard->hold.calls)) != NULL) {
		ac_calls_add(&dropped, call);
	}
	shard->hold = (struct ac_hold){0};
	ps_pid_table_clear(&shard->replaced);
	ac_dedupe_cut(&shard->dedupe, shard->committed + 1);
	/* Release the calls last, so that their callbacks see nothing of the dropped state. */
	while ((call = ac_calls_take(&unknown)) != NULL) {
		call->out.events = 0;
		ac_call_fail(call, TROUPE__CODE__CODE_UNKNOWN, "%s", why);
		ac_answer(host, call);
	}
	hand_back_all(shard, &dropped);
}

/* ---- while another node leads ---- */
void ac_shard_follow_record(struct ac_shard *shard, uint64_t offset, const struct ps_record *record)
{
	RT_ASSERT(!shard->leading);
	if (record->kind != PS_KIND_COMMAND) {
		return;
	}
	uint64_t entity = rt_hash(record->pid.data, record->pid.size);
	ac_unindexed_add(&shard->unindexed, offset, entity);
	if (record->timers.size > 0 && offset > shard->timers_offset) {
		shard->timers_offset = offset;
	}
	if (record->command_id.size > 0) {
		struct ac_key key = ac_key_of(entity, record->command_id);
		ac_dedupe_add(&shard->dedupe, &key, offset);
	}
	forget_indexed(shard);
}

void ac_shard_committed(struct ac_shard *shard, uint64_t upto)
{
	RT_ASSERT(!shard->leading && upto >= shard->committed);
	shard->committed = upto;
	ac_offset_wait_wake(shard);
}

void ac_shard_reset(struct ac_shard *shard)
{
	RT_ASSERT(!shard->leading && shard->entity_count == 0);
	/* Drop the reads that wait for an offset. It may never be committed here, because this node
	 * may have left the Raft group. */
	struct ac_calls dropped = {0};
	ac_offset_wait_drop(shard, &dropped);
	ac_dedupe_reset(&shard->dedupe);
	ac_state_cache_close(shard);
	ac_unindexed_clear(&shard->unindexed);
	ac_unindexed_clear(&shard->patches);
	shard->resets++;
	shard->committed = 0;
	shard->tail = 0;
	shard->timers_offset = 0;
	hand_back_all(shard, &dropped);
}
