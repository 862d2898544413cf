/* recover_ages.c - converts between log offsets and the times in their records, for a recovery. */
#include "sharding/recover/recover_ages.h"

#include <inttypes.h>

#include "actors/call/copy_command.h"
#include "persistence/sweep/sweep.h"

struct ages_window {
	uint64_t time_ms, damaged; /* time of the last command; offset of a damaged record, or 0 */
};

static bool ages_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ages_window *window = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		window->damaged = offset;
	} else if (record.kind == PS_KIND_COMMAND && !ac_copy_is_record(&record) &&
		   record.time_ms != 0) {
		window->time_ms = record.time_ms;
	}
	return window->damaged == 0;
}

/* Searches backwards in windows of doubling size, because a sweep may have left a long gap. */
rt_err sh_ages_time_of(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t *out_ms,
	struct rt_errinfo *info)
{
	const uint64_t first = ps_store_first_offset(store, shard);
	struct ages_window window = {0};
	for (uint64_t count = 1; window.time_ms == 0 && offset >= first; count *= 2) {
		const struct ps_span span = {shard,
			offset - first >= count ? offset + 1 - count : first, offset, SIZE_MAX,
			PS_GAPS_NONE};
		RT_TRY(ps_store_read_span(store, &span, ages_visit, &window, info));
		if (window.damaged != 0) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"shard %" PRIu32 ": the record at %" PRIu64 " is damaged", shard,
				window.damaged);
		}
		offset = span.from - 1;
	}
	*out_ms = window.time_ms;
	return RT_OK;
}

static bool ages_visit_sweep(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	uint64_t *time_ms = arg;
	struct ps_record record;
	(void)offset;
	if (ps_record_decode(bytes, &record) == RT_OK && record.kind == PS_KIND_SWEEP_END &&
		record.time_ms > *time_ms) {
		*time_ms = record.time_ms;
	}
	return true;
}

static rt_err ages_search_sweeps(
	struct ps_store *store, struct ps_span span, uint64_t *time_ms, struct rt_errinfo *info)
{
	const uint64_t first = ps_store_first_offset(store, span.shard);
	span.from = span.from > first ? span.from : first;
	return span.from <= span.upto
		       ? ps_store_read_span(store, &span, ages_visit_sweep, time_ms, info)
		       : RT_OK;
}

/* The store's sweep status covers only the indexed records, so the log after the index watermark is
 * searched for sweeps too. */
rt_err sh_ages_last_sweep(
	struct ps_store *store, const uint64_t *last, uint64_t *out_ms, struct rt_errinfo *info)
{
	*out_ms = 0;
	for (uint32_t shard = 0; shard < ps_store_shard_count(store); shard++) {
		const struct ps_sweep_status status = ps_sweep_status_of(store, shard);
		const uint64_t known =
			status.newest > status.applied ? status.newest : status.applied;
		const struct ps_span newest = {
			shard, known, known <= last[shard] ? known : 0, SIZE_MAX, PS_GAPS_NONE};
		const struct ps_span rest = {shard, ps_store_index_watermark(store, shard) + 1,
			last[shard], SIZE_MAX, PS_GAPS_NONE};
		RT_TRY(ages_search_sweeps(store, newest, out_ms, info));
		RT_TRY(ages_search_sweeps(store, rest, out_ms, info));
	}
	return RT_OK;
}

/* Lowers *offset from the end of the log to the last record that is not newer than time_ms. */
static rt_err ages_find(struct ps_store *store, uint32_t shard, uint64_t time_ms, uint64_t *offset,
	struct rt_errinfo *info)
{
	uint64_t young = *offset + 1;
	*offset = *offset > 0 ? ps_store_first_offset(store, shard) - 1 : 0;
	while (*offset + 1 < young) {
		uint64_t middle = *offset + (young - *offset) / 2;
		uint64_t its_ms;
		RT_TRY(sh_ages_time_of(store, shard, middle, &its_ms, info));
		*(its_ms <= time_ms ? offset : &young) = middle;
	}
	return RT_OK;
}

rt_err sh_ages_remembered(struct ps_store *store, const uint64_t *last, uint64_t window,
	uint64_t *out_offsets, struct rt_errinfo *info)
{
	uint32_t shards = ps_store_shard_count(store);
	uint64_t forgotten_ms = 0;
	for (uint32_t i = 0; i < shards; i++) {
		uint64_t its_ms = 0;
		if (last[i] >= ps_store_first_offset(store, i) + window) {
			RT_TRY(sh_ages_time_of(store, i, last[i] - window, &its_ms, info));
		}
		forgotten_ms = its_ms > forgotten_ms ? its_ms : forgotten_ms;
	}
	/* forgotten_ms is the newest time of any record outside its shard's deduplication window. A
	 * process manager's command is written after the event that caused it. So the commands for
	 * events after forgotten_ms are still deduplicated. */
	for (uint32_t i = 0; i < shards; i++) {
		out_offsets[i] = forgotten_ms > 0 ? last[i] : 0;
		RT_TRY(ages_find(store, i, forgotten_ms, &out_offsets[i], info));
	}
	return RT_OK;
}
