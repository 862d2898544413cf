/* replaced.c - finds the records of earlier sweeps that later sweeps have superseded, by comparing
 * the ranges of offsets that they cover. */
#include "actors/sweep/replaced.h"

#include "runtime/base/array.h"

/* ---- intervals ---- */

/* Returns the index of the first interval that ends at or after `offset`. */
static size_t intervals_search(const struct ac_intervals *set, uint64_t offset)
{
	size_t low = 0;
	for (size_t high = set->count; low < high;) {
		const size_t middle = low + (high - low) / 2;
		if (set->at[middle].upto < offset) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	return low;
}

static void intervals_add(struct ac_intervals *set, struct ac_interval added)
{
	const size_t first = intervals_search(set, added.from - 1);
	size_t end = first;
	for (; end < set->count && set->at[end].from <= added.upto + 1; end++) {
		added.from = set->at[end].from < added.from ? set->at[end].from : added.from;
		added.upto = set->at[end].upto > added.upto ? set->at[end].upto : added.upto;
	}
	RT_ARRAY_GROW(set->at, set->cap, set->count + 1);
	memmove(&set->at[first + 1], &set->at[end], (set->count - end) * sizeof(added));
	set->count = set->count + 1 - (end - first);
	set->at[first] = added;
}

/* Returns the smallest interval that encloses all offsets of `wanted` that are not in the set. */
static struct ac_interval intervals_lack(const struct ac_intervals *set, struct ac_interval wanted)
{
	const size_t low = intervals_search(set, wanted.from);
	const size_t high = intervals_search(set, wanted.upto);
	struct ac_interval lacked = wanted;
	if (low < set->count && set->at[low].from <= wanted.from) {
		lacked.from = set->at[low].upto + 1;
	}
	if (high < set->count && set->at[high].from <= wanted.upto) {
		lacked.upto = set->at[high].from - 1;
	}
	return lacked;
}

/* ---- earlier sweeps ---- */

rt_err ac_replaced_load(struct ac_replaced *replaced, struct ps_store *store, uint32_t shard,
	uint64_t upto, struct rt_errinfo *info)
{
	struct ps_offsets found = {.max = SIZE_MAX};
	struct ac_intervals later = {0};
	uint64_t first = UINT64_MAX; /* first offset of the nearest later sweep that is complete */
	rt_err err =
		ps_store_tagged(store, shard, rt_bytes_str(PS_SWEEP_TAG), 1, upto, &found, info);
	RT_TRY(err);
	replaced->records = RT_MUST(calloc(found.count + 1, sizeof(*replaced->records)));
	replaced->count = found.count;
	for (size_t i = found.count; err == RT_OK && i-- > 0;) {
		struct ps_sweep_record record = {.offset = found.at[i]};
		err = ps_sweep_record_read(store, shard, &record, info);
		const struct ac_interval range = {record.range.from, record.range.upto};
		ps_sweep_range_done(&record.range);
		replaced->records[i] = (struct ac_old_sweep){record.offset, record.first, {1, 0}};
		if (record.kind == PS_KIND_SWEEP_END) {
			first = record.first;
		} else if (err == RT_OK && record.kind == PS_KIND_SWEEP_RANGE &&
			   record.offset >= first) {
			replaced->records[i].needed = intervals_lack(&later, range);
			intervals_add(&later, range);
		}
	}
	free(later.at);
	free(found.at);
	return err;
}

void ac_replaced_done(struct ac_replaced *replaced)
{
	free(replaced->records);
	free(replaced->described.at);
	*replaced = (struct ac_replaced){0};
}

enum ac_replaced_verdict ac_replaced_judge(
	struct ac_replaced *replaced, uint64_t offset, uint64_t open_from)
{
	const struct ac_old_sweep *old =
		bsearch(&offset, replaced->records, replaced->count, sizeof(*old), rt_compare_u64);
	if (old == NULL) {
		replaced->kept = offset;
		return AC_REPLACED_NOT;
	}
	if (old->first != 0) {
		return replaced->kept >= old->first                  ? AC_REPLACED_NOT
		       : replaced->kept_unless_written >= old->first ? AC_REPLACED_IF_WRITTEN
								     : AC_REPLACED_ALREADY;
	}
	const struct ac_interval lacked =
		old->needed.from > old->needed.upto
			? old->needed
			: intervals_lack(&replaced->described, old->needed);
	if (lacked.from > lacked.upto) {
		return AC_REPLACED_ALREADY;
	}
	/* An old SweepRange covers only offsets before its own record, and the new range includes
	 * that record. So the new range covers `lacked` if that begins at or after open_from. */
	*(lacked.from >= open_from ? &replaced->kept_unless_written : &replaced->kept) = offset;
	return lacked.from >= open_from ? AC_REPLACED_IF_WRITTEN : AC_REPLACED_NOT;
}

void ac_replaced_end_range(
	struct ac_replaced *replaced, const struct ps_sweep_range *range, bool written)
{
	if (written) {
		intervals_add(&replaced->described, (struct ac_interval){range->from, range->upto});
	} else if (replaced->kept_unless_written > replaced->kept) {
		replaced->kept = replaced->kept_unless_written;
	}
	replaced->kept_unless_written = 0;
}
