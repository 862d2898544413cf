/* usage.c - counts each log's records by aggregate type, and updates the counts in passes that read
 * only the new records. */
#include "persistence/index/usage.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/db.h"
#include "persistence/record.h"
#include "persistence/sweep/sweep.h"
#include "runtime/base/array.h"

struct log_usage {
	struct ps_type_usages types;
	/* The records from offset `first` to before `next` have been counted. The current round of
	 * counting stops before offset `end`. */
	uint64_t first, next, end;
	uint32_t wipes;
	uint64_t sweep; /* the last sweep (removal of records) applied when the counting began */
};

struct ps_usage {
	struct ps_store *store;
	struct log_usage logs[];
};

/* ---- lists of types ---- */

static struct ps_type_usage *usage_type_of(struct ps_type_usages *types, struct rt_bytes type)
{
	size_t low = 0;
	for (size_t high = types->count; low < high;) {
		const size_t middle = (low + high) / 2;
		const int order = rt_bytes_compare(types->at[middle].type, type);
		if (order == 0) {
			return &types->at[middle];
		}
		low = order < 0 ? middle + 1 : low;
		high = order < 0 ? high : middle;
	}
	RT_ARRAY_GROW(types->at, types->cap, types->count + 1);
	struct ps_type_usage *added = &types->at[low];
	memmove(added + 1, added, (types->count++ - low) * sizeof(*added));
	*added = (struct ps_type_usage){.type = rt_bytes_dup(type)};
	return added;
}

static void usage_add(struct ps_type_usages *types, const struct ps_type_usage *more)
{
	struct ps_type_usage *sum = usage_type_of(types, more->type);
	sum->entities += more->entities;
	sum->events += more->events;
	sum->records += more->records;
	sum->bytes += more->bytes;
}

void ps_type_usages_done(struct ps_type_usages *types)
{
	for (size_t i = 0; i < types->count; i++) {
		rt_bytes_free(types->at[i].type);
	}
	free(types->at);
	*types = (struct ps_type_usages){0};
}

/* ---- counting ---- */

struct usage_slice {
	struct ps_store *store;
	uint32_t shard;
	struct log_usage *log;
	size_t bytes_left;
	bool malformed; /* true if the record at log->next cannot be decoded */
};

static struct rt_bytes usage_type_name(const struct ps_record *record)
{
	if (record->kind != PS_KIND_COMMAND) {
		return rt_bytes_str(PS_USAGE_RAFT);
	}
	const uint8_t *bar = memchr(record->pid.data, '|', record->pid.size);
	return bar == NULL ? record->pid
			   : rt_bytes_of(record->pid.data, (size_t)(bar - record->pid.data));
}

/* Returns true if this is the oldest remaining record of its entity. */
static bool usage_begins_entity(
	const struct usage_slice *slice, uint64_t offset, const struct ps_record *record)
{
	if (record->event_count == 0 || record->first_seq == 1 ||
		record->boundary == PS_BOUNDARY_NONE) {
		return record->event_count > 0 && record->first_seq == 1;
	}
	const struct ps_entity_span before = {slice->shard, record->pid, 1, offset - 1};
	struct ps_offsets found = {.max = 1};
	const bool is_oldest = offset <= ps_store_index_watermark(slice->store, slice->shard) &&
			       ps_store_index_span(slice->store, &before, &found, NULL) == RT_OK &&
			       found.count == 0;
	free(found.at);
	return is_oldest;
}

static bool usage_count_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct usage_slice *slice = arg;
	struct ps_record record;
	slice->malformed = ps_record_decode(bytes, &record) != RT_OK;
	if (slice->malformed) {
		return false;
	}
	const struct ps_type_usage one = {.type = usage_type_name(&record),
		.entities = usage_begins_entity(slice, offset, &record),
		.events = record.event_count,
		.records = 1,
		.bytes = bytes.size};
	if (record.kind != PS_KIND_REMOVED) {
		usage_add(&slice->log->types, &one);
	}
	slice->log->next = offset + 1;
	slice->bytes_left -= bytes.size < slice->bytes_left ? bytes.size : slice->bytes_left;
	return slice->bytes_left > 0;
}

/* Extends the range of one shard's log whose records and bytes are counted, up to its committed
 * offset. Resets the counts if the log was wiped, or a sweep has removed records. */
static void usage_begin_log(struct ps_usage *usage, uint32_t shard)
{
	struct ps_store *store = usage->store;
	struct log_usage *log = &usage->logs[shard];
	/* A wipe changes the three values that are read below while it holds this lock. */
	uv_mutex_lock(&store->tails);
	const uint32_t wipes = atomic_load(&store->shards[shard].wipes);
	const uint64_t first = ps_store_first_offset(store, shard);
	const uint64_t committed = ps_shard_committed(&store->shards[shard]);
	uv_mutex_unlock(&store->tails);
	const uint64_t sweep = ps_sweep_status_of(store, shard).applied;
	if (wipes != log->wipes || first != log->first || sweep != log->sweep) {
		ps_type_usages_done(&log->types);
		*log = (struct log_usage){
			.first = first, .next = first, .wipes = wipes, .sweep = sweep};
	}
	log->end = committed < log->next ? log->next : committed + 1;
}

static rt_err usage_count_log(
	struct ps_usage *usage, uint32_t shard, struct usage_slice *slice, struct rt_errinfo *info)
{
	struct log_usage *log = slice->log;
	rt_err err = RT_OK;
	if (log->next < log->end && slice->bytes_left > 0) {
		const struct ps_span span = {
			shard, log->next, log->end - 1, slice->bytes_left, PS_GAPS_LAST};
		err = ps_store_read_span(usage->store, &span, usage_count_record, slice, info);
	}
	if (atomic_load(&usage->store->shards[shard].wipes) != log->wipes) {
		/* The log was wiped meanwhile. Count it again, and ignore any error from the old
		 * log. */
		usage_begin_log(usage, shard);
		return RT_OK;
	}
	if (slice->malformed) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"shard %u: the record at offset %" PRIu64 " is malformed", shard,
			log->next);
	}
	return err;
}

void ps_usage_begin(struct ps_usage *usage)
{
	for (uint32_t shard = 0; shard < usage->store->log_count; shard++) {
		usage_begin_log(usage, shard);
	}
}

rt_err ps_usage_count(struct ps_usage *usage, size_t bytes, struct rt_errinfo *info)
{
	for (uint32_t shard = 0; shard < usage->store->log_count; shard++) {
		struct usage_slice slice = {.store = usage->store,
			.shard = shard,
			.log = &usage->logs[shard],
			.bytes_left = bytes};
		RT_TRY(usage_count_log(usage, shard, &slice, info));
		bytes = slice.bytes_left;
	}
	return RT_OK;
}

void ps_usage_sum(const struct ps_usage *usage, struct ps_usage_sum *out)
{
	*out = (struct ps_usage_sum){0};
	for (uint32_t shard = 0; shard < usage->store->log_count; shard++) {
		const struct log_usage *log = &usage->logs[shard];
		out->counted += log->next - log->first;
		out->records += log->end - log->first;
		out->shards += shard < usage->store->shard_count && log->end > log->first;
		for (size_t i = 0; i < log->types.count; i++) {
			usage_add(&out->types, &log->types.at[i]);
		}
	}
}

/* ---- life cycle ---- */

struct ps_usage *ps_usage_new(struct ps_store *store)
{
	struct ps_usage *usage =
		RT_MUST(calloc(1, sizeof(*usage) + store->log_count * sizeof(usage->logs[0])));
	usage->store = store;
	return usage;
}

void ps_usage_free(struct ps_usage *usage)
{
	for (uint32_t shard = 0; usage != NULL && shard < usage->store->log_count; shard++) {
		ps_type_usages_done(&usage->logs[shard].types);
	}
	free(usage);
}
