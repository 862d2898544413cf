/*
 * merge.h - merges the small table files of a shard's log into large ones. Private to this module.
 *
 * Each checkpoint adds a file to each busy shard, so a terabyte of records would make 250,000
 * files. A run of neighbouring files is merged when it has PS_MERGE_FILES files or fills a large
 * one, and only if that at least doubles the size of each record's file. So a record is rewritten
 * few times.
 *
 * Threads: the merger has a thread of its own, which works at most a tenth of the time.
 * Failure: a run that has a damaged block is left as it is, and logged. Nothing is merged while
 *          disk space is low. RocksDB replaces the files atomically.
 */
#ifndef PERSISTENCE_LOG_MERGE_H
#define PERSISTENCE_LOG_MERGE_H

#include "persistence/db.h"

#define PS_MERGE_FILES 32u
#define PS_MERGE_BYTES (60u * 1024u * 1024u) /* RocksDB splits its output at 64 MiB */

/* A table file, or a run of neighbouring files, with the records first..last of one shard. */
struct ps_log_file {
	uint32_t shard;
	uint64_t first, last, bytes;
};

/* Takes files that are sorted by shard and offset, and overwrites the start of the array with the
 * runs of files that should be merged. Returns the number of runs. */
size_t ps_merge_choose(struct ps_log_file *files, size_t count);
/* Returns, in a malloc'd array, the sequences of neighbouring table files ("runs") that should each
 * be merged. */
struct ps_log_file *ps_merge_plan(struct ps_store *store, size_t *out_count);
/* Merges a run of files, as returned by ps_merge_plan, and blocks meanwhile. It gives up early when
 * *stop becomes true. */
void ps_merge_run(struct ps_store *store, const struct ps_log_file *run, const _Atomic bool *stop);

/* ---- for sweeps; all of these block ---- */
/* Returns the approximate bytes that these records take in table files. */
uint64_t ps_merge_measure(struct ps_store *store, const struct ps_log_file *records);
/* Checks that the files with these records can be rewritten: all blocks are readable, and the disk
 * has space. Otherwise the compaction would fail the store, again after each restart. */
rt_err ps_merge_check(
	struct ps_store *store, const struct ps_log_file *records, struct rt_errinfo *info);
/* A sweep overwrites these records by ingesting a new table file into RocksDB. This function
 * compacts that file into the last level, which drops the overwritten rows. */
void ps_merge_down(struct ps_store *store, const struct ps_log_file *records);
/* Merges a shard's table files that have become tiny because sweeps removed old records. */
void ps_merge_swept(struct ps_store *store, uint32_t shard, const _Atomic bool *stop);
/* Rewrites all files of a family. */
void ps_merge_family(struct ps_store *store, enum ps_family family);

struct ps_merger;
/* Starts the merger thread. Returns NULL if it cannot be started. */
struct ps_merger *ps_merger_start(struct ps_store *store);
/* Makes the merger thread look for more files to merge, once it has finished the merges that it has
 * already planned. */
void ps_merger_wake(struct ps_merger *merger);
void ps_merger_stop(struct ps_merger *merger); /* NULL is a no-op */

#endif
