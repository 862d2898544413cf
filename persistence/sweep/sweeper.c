/* sweeper.c - chooses the next shard to sweep, paces the work, and purges the store's files. */
#include "persistence/sweep/sweeper.h"

#include <stdio.h>
#include <sys/prctl.h>

#include "persistence/background.h"
#include "persistence/log/checkpoint.h"
#include "persistence/log/merge.h"
#include "persistence/sweep/sweep_apply.h"
#include "persistence/sweep/sweep_pace.h"
#include "persistence/sweep/sweep_rows.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define IDLE_MS  250u
#define WAIT_MS  10u /* poll interval while waiting for the checkpointer */
#define RETRY_MS 5000u
/* A purge (a rewrite of the files that still hold removed data) waits this long, plus the duration
 * of the last purge, so that one purge serves the sweeps of several shards. */
#define QUIET_MS 1000u

struct ps_sweeper {
	struct ps_store *store;
	struct rt_background thread;
	struct ps_sweep_run run;
	uint32_t next_shard;
	uint64_t purge_at_ms, purge_took_ms;
};

/* Sleeps for `ms`. Returns false if the thread must stop. */
static bool sweeper_pause(struct ps_sweeper *sweeper, uint64_t ms)
{
	return rt_background_sleep(&sweeper->thread, (int64_t)(ms * RT_NS_PER_MS));
}

/* Publishes why sweeping is stalled. An empty `why` means that it is not stalled. */
static void sweeper_report(struct ps_sweeper *sweeper, const char *why)
{
	struct ps_store *store = sweeper->store;
	uv_mutex_lock(&store->lock);
	const bool is_new = why[0] != '\0' && store->sweep_stall[0] == '\0';
	snprintf(store->sweep_stall, sizeof(store->sweep_stall), "%.255s", why);
	uv_mutex_unlock(&store->lock);
	if (is_new) {
		rt_log(RT_LOG_WARN, "store", "a sweep is stalled, and will be retried: %s", why);
	}
}

static rt_err sweeper_check_space(struct ps_store *store, struct rt_errinfo *info)
{
	RT_TRY(ps_db_writable(store, info));
	return ps_store_check_space(store, info);
}

/* ---- sweeps ---- */

static bool sweeper_is_urgent(const struct ps_store *store, uint32_t shard)
{
	return ps_sweep_blocks_leader(ps_sweep_status_of(store, shard));
}

/* Returns the next shard with a sweep to apply, or log_count if there is none. A shard that cannot
 * be served without its sweep goes first. */
static uint32_t sweeper_choose(const struct ps_sweeper *sweeper)
{
	const struct ps_store *store = sweeper->store;
	uint32_t chosen = store->log_count;
	for (uint32_t i = 0; i < store->log_count; i++) {
		const uint32_t shard = (sweeper->next_shard + i) % store->log_count;
		if (ps_sweep_is_due(store, shard) && sweeper_is_urgent(store, shard)) {
			return shard;
		}
		chosen = chosen == store->log_count && ps_sweep_is_due(store, shard) ? shard
										     : chosen;
	}
	return chosen;
}

static bool sweeper_has_urgent(const struct ps_sweeper *sweeper)
{
	const uint32_t shard = sweeper_choose(sweeper);
	return shard < sweeper->store->log_count && sweeper_is_urgent(sweeper->store, shard);
}

/* Sleeps in proportion to the time worked since began_ms, if the store was busy meanwhile. */
static void sweeper_rest(struct ps_sweeper *sweeper, uint64_t began_ms, uint64_t appended)
{
	const uint64_t now_ms = rt_clock_now_ms(), took_ms = now_ms - began_ms;
	const uint64_t records = sweeper->store->counts.appended_records - appended;
	const uint64_t until_ms = now_ms + ps_sweep_pause_ms(took_ms, records);
	while (rt_clock_now_ms() < until_ms && !sweeper_has_urgent(sweeper) &&
		sweeper_pause(sweeper, WAIT_MS)) {
	}
}

/* Waits until a checkpoint has moved the shard's sweep records from the journal to RocksDB, because
 * only rows in RocksDB can be changed. The sweep records then also remain as the log's last rows,
 * from which the next start finds the end of the log. */
static rt_err sweeper_await_checkpoint(struct ps_sweeper *sweeper)
{
	struct ps_sweep_run *run = &sweeper->run;
	while (ps_checkpoint_is_wanted(run->store, run->shard)) {
		RT_TRY(sweeper_check_space(run->store, &run->info));
		ps_checkpoint_request(run->store, PS_CHECKPOINT_SWEEPS);
		if (!sweeper_pause(sweeper, WAIT_MS)) {
			return RT_E_CLOSED;
		}
	}
	return RT_OK;
}

static rt_err sweeper_sweep(struct ps_sweeper *sweeper, uint32_t shard)
{
	struct ps_store *store = sweeper->store;
	struct ps_sweep_run *run = &sweeper->run;
	*run = (struct ps_sweep_run){.store = store, .shard = shard};
	sweeper->next_shard = shard + 1;
	rt_err err = sweeper_check_space(store, &run->info);
	for (bool more = err == RT_OK; more && !sweeper->thread.stopping;) {
		const uint64_t began_ms = rt_clock_now_ms(),
			       appended = store->counts.appended_records;
		err = run->sweep != 0 ? sweeper_await_checkpoint(sweeper) : RT_OK;
		err = err == RT_OK ? ps_sweep_step(run) : err;
		more = err == RT_E_AGAIN;
		sweeper_rest(sweeper, began_ms, appended);
	}
	ps_sweep_run_done(run);
	if (err == RT_OK) {
		ps_merge_swept(store, shard, &sweeper->thread.stopping);
	}
	sweeper->purge_at_ms = rt_clock_now_ms() + QUIET_MS + sweeper->purge_took_ms;
	return err == RT_E_FENCED ? RT_OK : err;
}

/* ---- the purge ---- */

static uint64_t sweeper_residue(const struct ps_store *store)
{
	uint64_t residue = 0;
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		residue |= store->shards[shard].sweep.residue;
	}
	return residue;
}

static rt_err sweeper_replace_journal(struct ps_sweeper *sweeper)
{
	struct ps_store *store = sweeper->store;
	const uint64_t before = store->checkpoint.replaced;
	while (store->checkpoint.replaced == before) {
		RT_TRY(sweeper_check_space(store, &sweeper->run.info));
		ps_checkpoint_request(store, PS_CHECKPOINT_REPLACE);
		while ((store->checkpoint.requests & PS_CHECKPOINT_REPLACE) != 0 &&
			!store->failed) {
			if (!sweeper_pause(sweeper, WAIT_MS)) {
				return RT_E_CLOSED;
			}
		}
		if (store->checkpoint.replaced == before && !sweeper_pause(sweeper, IDLE_MS)) {
			return RT_E_CLOSED;
		}
	}
	return RT_OK;
}

/* Sets the fraction of the snapshots' RocksDB blob files, oldest first, that a compaction rewrites.
 * By default a compaction moves large snapshots only out of the oldest blob files. */
static rt_err sweeper_set_blob_cutoff(
	struct ps_store *store, const char *share, struct rt_errinfo *info)
{
	const char *const name = "blob_garbage_collection_age_cutoff";
	char *message = NULL;
	rocksdb_set_options_cf(
		store->rocks.db, store->rocks.family[PS_SNAPSHOTS], 1, &name, &share, &message);
	return message == NULL ? RT_OK : ps_db_error(message, info, "set options");
}

/* Compacts a column family. This needs free space for a full copy, since the old files are deleted
 * last. */
static rt_err sweeper_compact(struct ps_sweeper *sweeper, enum ps_family family)
{
	struct ps_store *store = sweeper->store;
	struct rt_errinfo *info = &sweeper->run.info;
	const uint64_t began_ms = rt_clock_now_ms(), appended = store->counts.appended_records;
	RT_TRY(sweeper_check_space(store, info));
	if (store->free_space <
		ps_db_property(store, (int)family, "rocksdb.total-sst-files-size") +
			ps_db_property(store, (int)family, "rocksdb.total-blob-file-size")) {
		return rt_errinfo_set(info, RT_E_NOSPACE,
			"%s has too little disk space for a compaction", store->dir);
	}
	RT_TRY(ps_db_flush(store, family, info));
	ps_merge_family(store, family);
	sweeper_rest(sweeper, began_ms, appended);
	/* RocksDB's C API does not return the result of a compaction. */
	return sweeper->thread.stopping ? RT_E_CLOSED : ps_db_check_background(store, info);
}

static rt_err sweeper_compact_events(struct ps_sweeper *sweeper)
{
	RT_TRY(sweeper_compact(sweeper, PS_INDEX));
	RT_TRY(sweeper_compact(sweeper, PS_TAGS));
	if (sweeper->store->dedupe_is_stale) {
		RT_TRY(sweeper_compact(sweeper, PS_DEDUPE));
		sweeper->store->dedupe_is_stale = false;
	}
	RT_TRY(sweeper_set_blob_cutoff(sweeper->store, "1", &sweeper->run.info));
	RT_TRY(sweeper_compact(sweeper, PS_SNAPSHOTS));
	return sweeper_set_blob_cutoff(sweeper->store, "0.25", &sweeper->run.info);
}

/* Rewrites the files that still hold removed data: the journal, and the column families derived
 * from the log. Then clears each shard's `residue`, the flags that say what remains to be purged.
 * No flag is lost meanwhile, because only this thread sets them. */
static rt_err sweeper_purge(struct ps_sweeper *sweeper)
{
	struct ps_store *store = sweeper->store;
	const uint64_t began_ms = rt_clock_now_ms();
	RT_TRY(sweeper_replace_journal(sweeper));
	RT_TRY(sweeper_compact(sweeper, PS_TIMERS));
	if ((sweeper_residue(store) & PS_RESIDUE_EVENTS) != 0) {
		RT_TRY(sweeper_compact_events(sweeper));
	}
	rt_err err = RT_OK;
	uv_mutex_lock(&store->indexing);
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		if (atomic_exchange(&store->shards[shard].sweep.residue, 0) != 0) {
			err = ps_sweep_rows_save(store, shard, &sweeper->run.info);
		}
	}
	uv_mutex_unlock(&store->indexing);
	sweeper->purge_took_ms = rt_clock_now_ms() - began_ms;
	return err;
}

/* ---- the thread ---- */

static void sweeper_run(void *arg)
{
	struct ps_sweeper *sweeper = arg;
	struct ps_store *store = sweeper->store;
	prctl(PR_SET_NAME, "ps-sweeper");
	rocksdb_set_perf_level(rocksdb_disable);
	ps_background_enter();
	for (uint64_t pause_ms = 0; sweeper_pause(sweeper, pause_ms);) {
		const uint32_t shard = sweeper_choose(sweeper);
		const bool purges =
			rt_clock_now_ms() >= sweeper->purge_at_ms && sweeper_residue(store) != 0;
		const rt_err err = shard < store->log_count ? sweeper_sweep(sweeper, shard)
				   : purges                 ? sweeper_purge(sweeper)
							    : RT_OK;
		const bool stalled = err != RT_OK && !sweeper->thread.stopping;
		sweeper_report(sweeper, stalled ? rt_errinfo_text(&sweeper->run.info, err) : "");
		pause_ms = stalled ? RETRY_MS : shard < store->log_count ? 0 : IDLE_MS;
	}
}

struct ps_sweeper *ps_sweeper_start(struct ps_store *store)
{
	struct ps_sweeper *sweeper = RT_MUST(calloc(1, sizeof(*sweeper)));
	rt_background_init(&sweeper->thread);
	sweeper->store = store;
	if (!rt_background_start(&sweeper->thread, sweeper_run, sweeper)) {
		rt_background_done(&sweeper->thread);
		free(sweeper);
		return NULL;
	}
	return sweeper;
}

void ps_sweeper_stop(struct ps_sweeper *sweeper)
{
	if (sweeper == NULL) {
		return;
	}
	rocksdb_t *db = sweeper->store->rocks.db;
	rt_background_interrupt(&sweeper->thread);
	rocksdb_disable_manual_compaction(db); /* ends a running compaction */
	rt_background_stop(&sweeper->thread);
	rocksdb_enable_manual_compaction(db);
	rt_background_done(&sweeper->thread);
	free(sweeper);
}

/* ---- without a node ---- */

static bool sweeps_are_pending(const struct ps_store *store)
{
	bool pending = false;
	for (uint32_t shard = 0; !pending && shard < store->log_count; shard++) {
		pending = ps_sweep_is_due(store, shard);
	}
	return pending || sweeper_residue(store) != 0;
}

rt_err ps_sweeps_finish(struct ps_store *store, struct rt_errinfo *info)
{
	struct ps_store_stats stats = {0};
	if (!sweeps_are_pending(store)) {
		return RT_OK;
	}
	struct ps_checkpointer *threads = ps_checkpointer_start(store);
	if (threads == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread");
	}
	while (stats.sweep_stall[0] == '\0' && sweeps_are_pending(store)) {
		uv_sleep(WAIT_MS);
		ps_store_stats(store, &stats);
	}
	ps_checkpointer_stop(threads);
	return stats.sweep_stall[0] == '\0'
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "%s", stats.sweep_stall);
}
