/* progress.c - reports how far the store has got: the number of its last synced journal write
 * (group), and each shard's committed offset. */
#include "persistence/journal/progress.h"

#include "persistence/db.h"

uint64_t ps_progress_synced(struct ps_store *store)
{
	ps_journal_lock(store->journal);
	const uint64_t number = store->journal->synced.number;
	ps_journal_unlock(store->journal);
	return number;
}

uint64_t ps_progress_logged(const struct ps_store *store)
{
	return atomic_load_explicit(&store->counts.logged, memory_order_relaxed);
}

uint64_t ps_progress_committed(struct ps_store *store, uint32_t shard)
{
	uv_mutex_lock(&store->tails);
	const uint64_t committed = ps_shard_committed(&store->shards[shard]);
	uv_mutex_unlock(&store->tails);
	return committed;
}
