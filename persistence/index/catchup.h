/*
 * catchup.h - indexes the records that ps_store_open left unindexed (ps_store_options.leave_tail),
 * once they are known to be committed.
 *
 * It reads one shard from the index watermark + 1 to `upto`, in pages on a reader thread. It stages
 * the records for the indexer in order on the shard thread, and finishes when their index rows are
 * on disk. Only then may entities be loaded; earlier they would miss their newest events.
 *
 * Threads: ps_catchup_start and `done` run on the thread that owns the shard.
 * Order:   nothing else may stage records of the shard meanwhile. Records above `upto` are staged
 *          after `done`.
 * Memory:  the caller gets the struct back in `done`. One page is in memory at a time, and reading
 *          pauses while a whole chunk of records is waiting for the indexer.
 * Failure: `done` gets an error if the log cannot be read. If the store fails, or the reader or
 *          indexer stops, `done` may never run.
 */
#ifndef PERSISTENCE_INDEX_CATCHUP_H
#define PERSISTENCE_INDEX_CATCHUP_H

#include "persistence/index/indexer.h"
#include "persistence/read/reader.h"

struct ps_catchup {
	/* The caller sets these fields before ps_catchup_start. */
	struct ps_store *store;
	struct ps_reader *reader;
	struct ps_stage *stage; /* the shard thread's queue to the indexer */
	struct rt_thread *thread;
	uint32_t shard;
	uint64_t upto; /* last offset to index, which must be committed */
	/* Called at the end, never from inside ps_catchup_start. err is RT_E_FENCED if the shard
	 * was wiped meanwhile, or RT_E_CORRUPT with the details in scan.info. */
	void (*done)(struct ps_catchup *catchup, rt_err err);
	void *arg;
	/* The owner sets this on the shard thread before it stops the reader, so that no more pages
	 * are requested. */
	bool stopped;
	/* The remaining fields are private to catchup.c. */
	struct ps_scan scan;
	struct ps_barrier barrier;
	uint32_t wipes;
	rt_err err;
};
void ps_catchup_start(struct ps_catchup *catchup);

#endif
