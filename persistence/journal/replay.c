/* replay.c - replays the journal when a store is opened. */
#include "persistence/journal/replay.h"

#include "persistence/log/checkpoint.h"
#include "persistence/log/log_rows.h"

#define ERASE_NONE UINT64_MAX
#define ERASE_ALL  0u

struct replay {
	struct ps_store *store;
	struct rt_errinfo *info;
	/* per shard: the offset from which its log rows in RocksDB must be deleted */
	uint64_t *erase;
	/* The group that is being read. */
	uint64_t number, place_at;
	const uint8_t *entries;
	rt_err err;
};

/* Applies the header of a run (consecutive records of one shard) to the shard's tail, the list of
 * its records in the journal. tail.from is 0 until the shard's first run is replayed. */
static void replay_run(void *arg, const struct ps_run *run)
{
	struct replay *replay = arg;
	struct ps_store *store = replay->store;
	struct ps_shard *at = &store->shards[run->shard];
	bool wipe = (run->flags & PS_RUN_WIPE) != 0;
	if (wipe) {
		ps_meta_put_number(store, PS_META_FLOOR, run->shard, run->from);
	}
	if (replay->number > store->checkpoint.saved && (run->flags & PS_RUN_ERASE) != 0) {
		replay->erase[run->shard] = ERASE_ALL;
	} else if (replay->number > store->checkpoint.saved && (run->flags & PS_RUN_VOID) != 0) {
		replay->erase[run->shard] = run->from;
	}
	if (wipe || at->tail.from == 0 || run->from < at->tail.from) {
		ps_tail_reset(&at->tail, run->from);
	} else if (run->from <= ps_tail_end(&at->tail)) {
		ps_tail_cut(&at->tail, run->from);
	} else {
		replay->err = rt_errinfo_set(replay->info, RT_E_CORRUPT,
			"the journal has a gap: shard %u continues at offset %llu, but %llu was "
			"expected",
			run->shard, (unsigned long long)run->from,
			(unsigned long long)ps_tail_end(&at->tail));
	}
	at->committed = run->committed;
}

static void replay_record(void *arg, uint32_t shard, struct rt_bytes record)
{
	struct replay *replay = arg;
	uint64_t at = (uint64_t)(record.data - replay->entries) - PS_RECORD_CHECK;
	ps_tail_push(&replay->store->shards[shard].tail,
		replay->place_at + (at << PS_PLACE_SIZE_BITS) + record.size);
}

static void replay_meta(void *arg, const struct ps_meta_row *row)
{
	ps_meta_put(((struct replay *)arg)->store, row);
}

static rt_err replay_group(void *arg, uint64_t number, struct rt_bytes entries, uint64_t place_at)
{
	struct replay *replay = arg;
	const struct ps_group_visitor visitor = {replay_run, replay_record, replay_meta, replay};
	replay->number = number;
	replay->place_at = place_at;
	replay->entries = entries.data;
	replay->store->checkpoint.fresh += ps_group_bytes(entries.size);
	ps_group_walk(entries, &visitor);
	return replay->err;
}

static rt_err replay_journal(struct replay *replay)
{
	struct ps_store *store = replay->store;
	struct ps_journal_options options = {.home = {store->db_dir, store->id},
		.log_count = store->log_count,
		.replay = replay_group,
		.arg = replay};
	RT_TRY(ps_checkpoint_load(store, &options.start, replay->info));
	options.synced = store->checkpoint.saved;
	rt_err err = ps_journal_open(&options, &store->journal, replay->info);
	/* A journal segment that RocksDB refers to was not found. Either RocksDB's manifest is
	 * truncated or the segment is missing, so the message names both. */
	return err != RT_E_NOTFOUND ? err
				    : rt_errinfo_wrap(replay->info, RT_E_CORRUPT,
					      "%s is truncated, or", store->manifest);
}

static rt_err replay_join(struct replay *replay, uint32_t shard)
{
	struct ps_store *store = replay->store;
	struct ps_shard *at = &store->shards[shard];
	uint64_t erase = replay->erase[shard];
	RT_TRY(erase == ERASE_ALL ? ps_rows_erase_all(store, shard, replay->info)
				  : ps_rows_erase(store, shard, erase, ERASE_NONE, replay->info));
	RT_TRY(ps_rows_load(store, shard, replay->info));
	uint64_t next = at->last + 1;
	if (at->tail.from == 0) {
		ps_tail_reset(&at->tail, next);
	}
	uint64_t end = ps_tail_end(&at->tail);
	if (at->tail.from > next || end < next || end <= at->watermark) {
		return rt_errinfo_set(replay->info, RT_E_CORRUPT,
			"%s: shard %u: the tables of %s end at offset %llu and are indexed to "
			"%llu, which does not match the journal's offsets %llu to %llu",
			store->db_dir, shard, store->manifest, (unsigned long long)next - 1,
			(unsigned long long)at->watermark, (unsigned long long)at->tail.from,
			(unsigned long long)end - 1);
	}
	ps_tail_drop(&at->tail, next);
	at->committed = at->committed > next - 1 ? at->committed : next - 1;
	at->last = end - 1;
	at->durable = end - 1;
	return RT_OK;
}

rt_err ps_replay(struct ps_store *store, struct rt_errinfo *info)
{
	struct replay replay = {.store = store, .info = info};
	replay.erase = RT_MUST(calloc(store->log_count, sizeof(*replay.erase)));
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		replay.erase[shard] = ERASE_NONE;
	}
	rt_err err = replay_journal(&replay);
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		err = replay_join(&replay, shard);
	}
	free(replay.erase);
	return err;
}
