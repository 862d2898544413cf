/* What is read from the store. */
#include <stdio.h>
#include <stdlib.h>

#include "persistence/index/ids.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/mem_inside.h"

uint32_t ps_store_shard_count(const struct ps_store *store)
{
	return store->shard_count;
}

uint32_t ps_store_log_count(const struct ps_store *store)
{
	return store->log_count;
}

const char *ps_store_id(const struct ps_store *store)
{
	return store->id;
}

static const struct ps_shard *shard_of(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < mem_store_of(store)->disk->log_count);
	return &store->shards[shard];
}

uint64_t ps_store_first_offset(const struct ps_store *store, uint32_t shard)
{
	return shard_of(store, shard)->first;
}

uint64_t ps_store_last_offset(const struct ps_store *store, uint32_t shard)
{
	return shard_of(store, shard)->last;
}

uint64_t ps_store_durable_offset(const struct ps_store *store, uint32_t shard)
{
	return shard_of(store, shard)->durable;
}

uint64_t ps_store_index_watermark(const struct ps_store *store, uint32_t shard)
{
	return shard_of(store, shard)->watermark;
}

bool ps_store_space_low(const struct ps_store *store)
{
	return mem_store_of(store)->disk->space_low;
}

uint64_t ps_store_backlog(const struct ps_store *store)
{
	return store->counts.staged - store->counts.indexed;
}

void ps_store_stats(struct ps_store *store, struct ps_store_stats *out)
{
	*out = (struct ps_store_stats){.syncs = store->counts.syncs,
		.failed = store->failed,
		.space_low = ps_store_space_low(store)};
	memcpy(out->failure, store->failure, sizeof(out->failure));
}

void mem_store_fail(struct mem_store *store, const char *why)
{
	store->base.failed = true;
	snprintf(store->base.failure, sizeof(store->base.failure), "%s", why);
}

static struct rt_bytes bytes_of(const struct mem_record *record)
{
	return rt_bytes_of(record->bytes, record->size);
}

static rt_err copied(struct rt_bytes bytes, struct rt_bytes *out)
{
	uint8_t *copy = malloc(bytes.size + 1);
	RT_ASSERT(copy != NULL);
	memcpy(copy, bytes.data, bytes.size);
	*out = rt_bytes_of(copy, bytes.size);
	return RT_OK;
}

/* ---- the log ---- */
rt_err ps_store_read_span(struct ps_store *store, const struct ps_span *span, ps_visit_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	const struct ps_shard *at = shard_of(store, span->shard);
	const struct mem_log *log = &mem_store_of(store)->logs[span->shard];
	if (span->from < at->first) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "shard %u: offset %llu is trimmed",
			span->shard, (unsigned long long)span->from);
	}
	const uint64_t upto = span->upto < at->last ? span->upto : at->last;
	for (uint64_t offset = span->from; offset <= upto; offset++) {
		const struct mem_record *record = mem_log_at(log, offset);
		RT_ASSERT(record != NULL);
		RT_TRY(mem_read(store, PS_LOG, span->shard, offset, info));
		const bool is_shown =
			!record->missing || span->gaps == PS_GAPS_EVERY ||
			(span->gaps == PS_GAPS_LAST &&
				(offset == upto || !mem_log_at(log, offset + 1)->missing));
		if (is_shown && !visit(arg, offset, bytes_of(record))) {
			break;
		}
	}
	return RT_OK;
}

/* NOLINTNEXTLINE(readability-function-size): a range and its visitor */
rt_err ps_store_read(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t upto,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	const struct ps_span span = {shard, from, upto, SIZE_MAX, PS_GAPS_EVERY};
	return ps_store_read_span(store, &span, visit, arg, info);
}

rt_err ps_store_get(struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_bytes *out,
	struct rt_errinfo *info)
{
	(void)shard_of(store, shard);
	const struct mem_record *record = mem_log_at(&mem_store_of(store)->logs[shard], offset);
	if (record == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "shard %u: no offset %llu", shard,
			(unsigned long long)offset);
	}
	RT_TRY(mem_read(store, PS_LOG, shard, offset, info));
	return copied(bytes_of(record), out);
}

rt_err ps_store_meta_get(
	struct ps_store *store, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct rt_bytes value;
	(void)info;
	return mem_rows_get(&mem_store_of(store)->meta, key, &value) ? copied(value, out)
								     : RT_E_NOTFOUND;
}

rt_err ps_store_meta_scan(struct ps_store *store, struct rt_bytes prefix, ps_visit_row_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	const struct mem_rows *rows = &mem_store_of(store)->meta;
	bool more = true;
	(void)info;
	for (uint32_t i = 0; more && i < rows->count; i++) {
		const struct mem_row *row = &rows->items[i];
		if (row->key_size >= prefix.size &&
			memcmp(row->bytes, prefix.data, prefix.size) == 0) {
			more = visit(arg, rt_bytes_of(row->bytes, row->key_size),
				rt_bytes_of(row->bytes + row->key_size, row->size));
		}
	}
	return RT_OK;
}

/* ---- what is derived: looked for in the log, up to the watermark ---- */
static bool push(struct ps_offsets *list, uint64_t offset)
{
	RT_ARRAY_GROW(list->at, list->cap, list->count + 1);
	list->at[list->count++] = offset;
	return list->count < list->max;
}

static const struct mem_record *indexed(const struct ps_store *store, uint32_t shard, uint64_t at)
{
	return at > shard_of(store, shard)->watermark
		       ? NULL
		       : mem_log_at(&mem_store_of(store)->logs[shard], at);
}

/* NOLINTNEXTLINE(readability-function-size): a range and where its rows go */
rt_err ps_store_index(struct ps_store *store, const struct ps_id *entity, uint64_t from_seq,
	struct ps_offsets *out, struct rt_errinfo *info)
{
	struct ps_offsets list = {.max = out->max};
	struct rt_bytes pid = entity->pid;
	uint32_t shard = entity->shard;
	uint64_t next_seq = 0;
	RT_TRY(mem_read(store, PS_INDEX, shard, 0, info));
	const struct ps_sweep_status sweeps = ps_sweep_status_of(store, shard);
	uint64_t hash = rt_hash(pid.data, pid.size);
	bool go = list.max > 0;
	const struct mem_record *record;
	for (uint64_t at = shard_of(store, shard)->first;
		go && (record = indexed(store, shard, at)) != NULL; at++) {
		const struct ps_record *head = &record->head;
		if (record->pid_hash != hash || head->event_count == 0 || record->unindexed ||
			head->kind != PS_KIND_COMMAND || !rt_bytes_equal(head->pid, pid)) {
			continue;
		}
		if (next_seq != 0 && head->first_seq != next_seq &&
			sweeps.needed <= sweeps.applied) {
			free(list.at);
			return rt_errinfo_set(info, RT_E_CORRUPT, "damaged index row of %.*s",
				(int)pid.size, (const char *)pid.data);
		}
		next_seq = head->first_seq + head->event_count;
		go = next_seq <= from_seq || push(&list, at);
	}
	*out = list;
	return RT_OK;
}

rt_err ps_store_index_span(struct ps_store *store, const struct ps_entity_span *span,
	struct ps_offsets *out, struct rt_errinfo *info)
{
	RT_TRY(mem_read(store, PS_INDEX, span->shard, 0, info));
	struct ps_offsets list = {.max = out->max};
	bool go = list.max > 0;
	const struct mem_record *record;
	uint64_t first = shard_of(store, span->shard)->first;
	for (uint64_t at = span->from > first ? span->from : first;
		go && at <= span->upto && (record = indexed(store, span->shard, at)) != NULL;
		at++) {
		if (record->head.event_count > 0 && !record->unindexed &&
			rt_bytes_equal(record->head.pid, span->pid)) {
			go = push(&list, at);
		}
	}
	*out = list;
	return RT_OK;
}

uint64_t ps_dedupe_hash(uint64_t entity, struct rt_bytes id)
{
	return rt_hash_mix(rt_hash(id.data, id.size) ^ entity) >> 16;
}

static bool in_window(const struct ps_store *store, uint32_t shard, uint64_t offset)
{
	uint64_t mark = shard_of(store, shard)->watermark;
	return offset <= mark && offset + PS_DEDUPE_WINDOW > mark;
}

rt_err ps_dedupe_find(struct ps_store *store, const struct ps_id *id, struct ps_found *out,
	struct rt_errinfo *info)
{
	RT_TRY(mem_read(store, PS_DEDUPE, id->shard, 0, info));
	uint64_t hash = ps_dedupe_hash(rt_hash(id->pid.data, id->pid.size), id->bytes);
	const struct mem_record *record, *newest = NULL;
	for (uint64_t at = shard_of(store, id->shard)->first;
		at != id->below && (record = indexed(store, id->shard, at)) != NULL; at++) {
		if (record->id_hash == hash && record->head.kind == PS_KIND_COMMAND &&
			in_window(store, id->shard, at) &&
			rt_bytes_equal(record->head.command_id, id->bytes) &&
			rt_bytes_equal(record->head.pid, id->pid)) {
			out->offset = at;
			newest = record;
		}
	}
	return newest != NULL ? ps_store_get(store, id->shard, out->offset, &out->record, info)
			      : RT_E_NOTFOUND;
}

rt_err ps_store_dedupe_scan(struct ps_store *store, uint32_t shard, uint64_t after,
	ps_visit_id_fn *visit, void *arg, struct rt_errinfo *info)
{
	RT_TRY(mem_read(store, PS_DEDUPE, shard, 0, info));
	bool go = true;
	const struct mem_record *record;
	for (uint64_t at = shard_of(store, shard)->first;
		go && (record = indexed(store, shard, at)) != NULL; at++) {
		if (record->head.kind == PS_KIND_COMMAND && record->head.command_id.size > 0 &&
			at > after && in_window(store, shard, at)) {
			go = visit(arg, record->id_hash, at);
		}
	}
	return RT_OK;
}

static bool has_tag(const struct ps_record *head, struct rt_bytes tag)
{
	struct rt_bytes events = head->events;
	struct ps_event event;
	while (ps_record_next_event(&events, &event)) {
		struct rt_bytes one;
		while (ps_record_next_tag(&event.tags, &one)) {
			if (rt_bytes_equal(one, tag)) {
				return true;
			}
		}
	}
	return false;
}

/* NOLINTNEXTLINE(readability-function-size): a range and where its rows go */
rt_err ps_store_tagged(struct ps_store *store, uint32_t shard, struct rt_bytes tag, uint64_t from,
	uint64_t upto, struct ps_offsets *out, struct rt_errinfo *info)
{
	RT_TRY(mem_read(store, PS_TAGS, shard, 0, info));
	struct ps_offsets list = {.max = out->max};
	bool go = list.max > 0;
	const struct mem_record *record;
	uint64_t first = shard_of(store, shard)->first;
	for (uint64_t at = from > first ? from : first;
		go && at <= upto && (record = indexed(store, shard, at)) != NULL; at++) {
		struct ps_sweep_tags own;
		bool found = has_tag(&record->head, tag);
		ps_sweep_tags_of(&record->head, &own);
		for (uint32_t i = 0; i < own.count; i++) {
			found = found || rt_bytes_equal(own.at[i], tag);
		}
		if (found) {
			go = push(&list, at);
		}
	}
	*out = list;
	return RT_OK;
}

rt_err ps_store_snapshot_get(struct ps_store *store, uint32_t shard, struct rt_bytes pid,
	uint64_t upto_seq, struct ps_snapshot *out, struct rt_errinfo *info)
{
	RT_TRY(mem_read(store, PS_SNAPSHOTS, shard, 0, info));
	const struct mem_snapshot *found = mem_snapshots_get(&mem_store_of(store)->snapshots, shard,
		pid, upto_seq, shard_of(store, shard)->last);
	if (found == NULL) {
		return RT_E_NOTFOUND;
	}
	*out = (struct ps_snapshot){
		.seq = found->seq, .offset = found->offset, .version = found->version};
	return copied(rt_bytes_of(found->bytes + found->pid_size, found->size), &out->state);
}

/* ---- for the real load.c ---- */
rt_err ps_log_pick(struct ps_store *store, const struct ps_picks *picks, ps_take_fn *take,
	void *arg, struct rt_errinfo *info)
{
	for (size_t i = 0; i < picks->count; i++) {
		const struct mem_record *record =
			mem_log_at(&mem_store_of(store)->logs[picks->shard], picks->offsets[i]);
		if (record == NULL) {
			return rt_errinfo_set(info, RT_E_CORRUPT, "an offset is missing");
		}
		RT_TRY(mem_read(store, PS_LOG, picks->shard, picks->offsets[i], info));
		RT_TRY(take(arg, picks->offsets[i], rt_bytes_of(record->bytes, record->size)));
	}
	return RT_OK;
}

/* ---- ids ---- */
struct ps_ids {
	struct ps_store *store;
	uint32_t shard;
	struct rt_bytes last; /* in its record */
};

struct ps_ids *ps_ids_open(struct ps_store *store, uint32_t shard)
{
	struct ps_ids *ids = RT_MUST(malloc(sizeof(*ids)));
	*ids = (struct ps_ids){.store = store, .shard = shard};
	return ids;
}

rt_err ps_ids_close(struct ps_ids *ids, struct rt_errinfo *info)
{
	(void)info;
	free(ids);
	return RT_OK;
}

static bool is_before(struct rt_bytes a, struct rt_bytes b)
{
	size_t size = a.size < b.size ? a.size : b.size;
	int order = size > 0 ? memcmp(a.data, b.data, size) : 0;
	return order != 0 ? order < 0 : a.size < b.size;
}

static struct rt_bytes least_id(struct ps_ids *ids, struct rt_bytes from, bool beyond)
{
	const struct mem_record *record;
	ids->last = (struct rt_bytes){0};
	for (uint64_t at = shard_of(ids->store, ids->shard)->first;
		(record = indexed(ids->store, ids->shard, at)) != NULL; at++) {
		struct rt_bytes pid = record->head.pid;
		if (record->head.event_count > 0 && !record->unindexed &&
			(beyond ? is_before(from, pid) : !is_before(pid, from)) &&
			(ids->last.size == 0 || is_before(pid, ids->last))) {
			ids->last = pid;
		}
	}
	return ids->last;
}

struct rt_bytes ps_ids_seek(struct ps_ids *ids, struct rt_bytes from)
{
	return least_id(ids, from, false);
}

struct rt_bytes ps_ids_next(struct ps_ids *ids)
{
	return least_id(ids, ids->last, true);
}

/* Each record counts as an index row of its own. */
uint64_t ps_ids_last_row(struct ps_ids *ids, struct rt_bytes pid)
{
	const struct mem_record *record;
	uint64_t seq = 0;
	for (uint64_t at = shard_of(ids->store, ids->shard)->first;
		(record = indexed(ids->store, ids->shard, at)) != NULL; at++) {
		if (record->head.event_count > 0 && !record->unindexed &&
			rt_bytes_equal(record->head.pid, pid)) {
			seq = record->head.first_seq;
		}
	}
	return seq;
}
