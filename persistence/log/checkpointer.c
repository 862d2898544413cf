/*
 * checkpointer.c - the thread that runs checkpoints (checkpoint.h), and the rules for when the
 * writer wakes it or waits for it.
 */
#include <sys/prctl.h>

#include "persistence/background.h"
#include "persistence/log/checkpoint.h"
#include "persistence/log/merge.h"
#include "persistence/sweep/sweeper.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define RETRY_MS    500u /* delay between attempts while the disk is full */
/* A checkpoint gets 1/8 of the usable disk space, since the journal holds up to three checkpoints'
 * worth. */
#define SPACE_SHARE 8u
#define LEAST_BYTES (1024u * 1024u)
/* Merges are planned only after this many checkpoints, since planning lists all table files. */
#define MERGE_EVERY 16u

struct ps_checkpointer {
	struct ps_store *store;
	struct ps_merger *merger;
	struct ps_sweeper *sweeper;
	uv_thread_t thread;
	_Atomic bool stopping;
};

static void checkpointer_wake(struct ps_store *store)
{
	uv_mutex_lock(&store->lock);
	atomic_store(&store->checkpoint.asked, true);
	uv_cond_signal(&store->checkpoint.wake);
	uv_mutex_unlock(&store->lock);
}

void ps_checkpoint_request(struct ps_store *store, enum ps_checkpoint_request request)
{
	store->checkpoint.requests |= request;
	checkpointer_wake(store);
}

void ps_checkpoint_note(struct ps_store *store, uint64_t bytes, bool took_spare)
{
	uint64_t before = atomic_fetch_add(&store->checkpoint.fresh, bytes);
	uint64_t due = store->checkpoint.bytes;
	if (took_spare || (before < due && before + bytes >= due)) {
		checkpointer_wake(store);
	}
}

void ps_checkpoint_fit(struct ps_store *store, uint64_t space)
{
	struct ps_checkpoint_state *checkpoint = &store->checkpoint;
	uint64_t bytes = space / SPACE_SHARE < LEAST_BYTES ? LEAST_BYTES : space / SPACE_SHARE;
	bytes = bytes < checkpoint->most ? bytes : checkpoint->most;
	uint64_t before = atomic_exchange(&checkpoint->bytes, bytes);
	if (bytes < before && checkpoint->fresh >= bytes) {
		checkpointer_wake(store);
	}
}

bool ps_checkpoint_is_behind(const struct ps_store *store)
{
	return store->checkpoint.fresh >= 2 * store->checkpoint.bytes && !store->checkpoint.waits;
}

/* Tells the writer whether checkpoints are paused, and waits until the next step is due. */
static void checkpointer_rest(struct ps_checkpointer *checkpointer, bool is_paused)
{
	struct ps_store *store = checkpointer->store;
	struct ps_checkpoint_state *checkpoint = &store->checkpoint;
	uv_mutex_lock(&store->lock);
	atomic_store(&checkpoint->waits, is_paused);
	uv_cond_broadcast(&store->space);
	for (uint64_t until = rt_clock_now_ms() + RETRY_MS;
		is_paused && !checkpointer->stopping && rt_clock_now_ms() < until;) {
		uv_cond_timedwait(&checkpoint->wake, &store->lock, RETRY_MS * RT_NS_PER_MS);
	}
	while (!is_paused && !checkpointer->stopping && !checkpoint->asked &&
		checkpoint->requests == 0 &&
		(checkpoint->fresh < checkpoint->bytes || store->failed)) {
		uv_cond_wait(&checkpoint->wake, &store->lock);
	}
	uv_mutex_unlock(&store->lock);
}

static void checkpointer_run(void *arg)
{
	struct ps_checkpointer *checkpointer = arg;
	struct ps_store *store = checkpointer->store;
	prctl(PR_SET_NAME, "ps-settler");
	rocksdb_set_perf_level(rocksdb_disable);
	ps_background_enter();
	for (uint32_t checkpoints = 0; !checkpointer->stopping;) {
		struct rt_errinfo info = {0};
		const uint64_t saved = store->checkpoint.saved;
		atomic_store(&store->checkpoint.asked, false);
		rt_err err = ps_checkpoint_step(store, false, &checkpointer->stopping, &info);
		if (store->checkpoint.saved != saved && checkpoints++ % MERGE_EVERY == 0) {
			ps_merger_wake(checkpointer->merger);
		}
		bool is_paused = (err == RT_E_NOSPACE || err == RT_E_CORRUPT) &&
				 ps_db_writable(store, NULL) == RT_OK;
		if (is_paused && !store->checkpoint.waits) {
			rt_log(RT_LOG_WARN, "store",
				"checkpoints of the journal are paused until %s: %s",
				err == RT_E_NOSPACE ? "there is free disk space"
						    : "a file is repaired",
				info.text);
		}
		checkpointer_rest(checkpointer, is_paused);
	}
}

struct ps_checkpointer *ps_checkpointer_start(struct ps_store *store)
{
	struct ps_checkpointer *checkpointer = RT_MUST(calloc(1, sizeof(*checkpointer)));
	checkpointer->store = store;
	checkpointer->merger = ps_merger_start(store);
	checkpointer->sweeper = ps_sweeper_start(store);
	if (checkpointer->merger == NULL || checkpointer->sweeper == NULL ||
		uv_thread_create(&checkpointer->thread, checkpointer_run, checkpointer) != 0) {
		ps_sweeper_stop(checkpointer->sweeper);
		ps_merger_stop(checkpointer->merger);
		free(checkpointer);
		return NULL;
	}
	return checkpointer;
}

void ps_checkpointer_stop(struct ps_checkpointer *checkpointer)
{
	if (checkpointer != NULL) {
		ps_sweeper_stop(checkpointer->sweeper);
		checkpointer->stopping = true;
		checkpointer_wake(checkpointer->store);
		uv_thread_join(&checkpointer->thread);
		ps_merger_stop(checkpointer->merger);
		free(checkpointer);
	}
}
