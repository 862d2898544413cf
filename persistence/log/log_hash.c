/* log_hash.c - hashes a shard's log, so that its replicas can be compared. */
#include "persistence/sweep/sweep_range.h"
#include "runtime/base/hash.h"

/* Adds a record to the hash. Skips the placeholders of removed records, because replicas may store
 * different numbers of them for the same gap. */
static bool log_hash_add(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct ps_log_hash *sum = arg;
	const uint64_t hash =
		sum->sweep == 0 ? rt_hash(record.data, record.size) : ps_sweep_hash(record);
	if (hash != 0) {
		sum->hash = rt_hash_mix(sum->hash + rt_hash_mix(hash + offset));
	}
	sum->last = offset;
	return true;
}

rt_err ps_store_hash(struct ps_store *store, uint32_t shard, uint64_t upto, struct ps_log_hash *out,
	struct rt_errinfo *info)
{
	const uint64_t durable = ps_store_durable_offset(store, shard);
	const uint64_t first = ps_store_first_offset(store, shard);
	const struct ps_span span = {
		shard, first, upto < durable ? upto : durable, SIZE_MAX, PS_GAPS_LAST};
	*out = (struct ps_log_hash){.first = first,
		.last = first - 1,
		.sweep = ps_sweep_status_of(store, shard).applied};
	RT_TRY(ps_store_read_span(store, &span, log_hash_add, out, info));
	const struct ps_sweep_status after = ps_sweep_status_of(store, shard);
	/* Replicas' hashes cannot be compared while a sweep (removal of records) is pending. If the
	 * log is up to date and still lacks a sweep that its records refer to, that sweep is not
	 * pending: a restore has lost it for good. */
	out->sweeping =
		after.newest > out->sweep || (after.needed > out->sweep && !after.is_current);
	return RT_OK;
}
