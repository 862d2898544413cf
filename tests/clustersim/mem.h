/*
 * mem.h - a store in memory behind the real interface of persistence/: what the whole-cluster
 * simulator links instead of RocksDB and of the writer's, the indexer's and the readers' threads.
 *
 * A disk outlives the processes that use it. A process opens it by its name (ps_store_options.dir)
 * and sees its own writes at once; a crash leaves what was synced and, by chance, whole rounds of
 * what was under way. Rows that the real store derives from the log are computed from the log here,
 * up to the watermark, which a crash takes back to where it was some chunks ago.
 *
 * Time:     everything happens in mem_disk_run at a virtual time; nothing in between.
 * Real:     the codec, keys, pages, loads, scans, lookups and the catch-up are those of the
 *           product; tests/clustersim/conform.c compares the rest with the real store.
 * Threads:  one.
 */
#ifndef TESTS_CLUSTERSIM_MEM_H
#define TESTS_CLUSTERSIM_MEM_H

#include "persistence/db.h"
#include "persistence/index/indexer.h"
#include "persistence/journal/writer.h"
#include "persistence/read/reader.h"
#include "persistence/record.h"
#include "runtime/base/random.h"

#define MEM_NEVER UINT64_MAX

/* How a disk behaves: microseconds, and shares in percent. */
struct mem_shape {
	uint32_t write_max, sync_min, sync_max;
	uint32_t slow_syncs, slow_max; /* so many syncs take up to this much longer */
	uint32_t late_news, late_max;  /* completions that reach the worker late */
	uint32_t survives;             /* of what was written and not synced, in a crash */
	uint32_t read_min, read_max, slow_reads, slow_read_max;
	uint32_t early_reads;    /* that see the store as it is when they are asked for */
	uint32_t full_reads;     /* refused as RT_E_FULL */
	uint32_t chunk_us;       /* staged rows wait so long; 0: as the indexer does */
	uint32_t sweep_step_max; /* between two steps of a sweep */
	bool keeps_rows;         /* a crash takes no derived rows back */
};

struct mem_disk;

struct mem_disk_options {
	const char *name;
	const uint64_t *now_us;
	struct rt_random *random;
	const struct mem_shape *shape; /* may change as time goes on */
};
struct mem_disk *mem_disk_new(const struct mem_disk_options *options);
void mem_disk_free(struct mem_disk *disk);

/* When the next thing happens, MEM_NEVER: nothing does. */
uint64_t mem_disk_next_us(const struct mem_disk *disk);
void mem_disk_run(struct mem_disk *disk); /* everything that is due */

/* The power goes: what its process writes from here on is in vain. Rounds and reads that are under
 * way come back with an error, so that the process can be taken apart in order (ps_writer_stop ...
 * ps_store_close). */
void mem_disk_crash(struct mem_disk *disk);
/* Forgets everything, as if the folder had been deleted. Closed. */
void mem_disk_erase(struct mem_disk *disk);
/* Fills an erased disk from a closed one that has not been swept. */
void mem_disk_copy(struct mem_disk *to, const struct mem_disk *from);
/* Exchanges what two closed disks hold. */
void mem_disk_swap(struct mem_disk *a, struct mem_disk *b);
void mem_disk_stall(struct mem_disk *disk, uint64_t until_us);
enum mem_break {
	MEM_BREAK_WRITE, /* nothing of the next batch is there, or all of it is: nobody knows */
	MEM_BREAK_SYNC   /* readers see the next batch; a crash may take it */
};
/* The next batch fails, and the store with it, until it is opened again. */
void mem_disk_break(struct mem_disk *disk, enum mem_break how);
/* A batch or a read is under way. Not before it is over may the process end in order. */
bool mem_disk_busy(const struct mem_disk *disk);
bool mem_disk_broken(const struct mem_disk *disk);
bool mem_disk_failed(const struct mem_disk *disk);
void mem_disk_space_low(struct mem_disk *disk, bool low);

/* ---- damage (mem_damage.c) ---- */
#define MEM_DAMAGES 8u
struct mem_damage {
	enum ps_family family; /* all of the shard's rows in it, unless it is PS_LOG */
	uint32_t shard, file;
	uint64_t from, upto;
	uint64_t noticed_us;
	bool is_noticed; /* since the store was opened */
	bool is_dropped; /* by the next open, with the other derived rows */
};
struct mem_damages {
	struct mem_damage items[MEM_DAMAGES];
	uint32_t count, files;
	bool is_lenient; /* reads notice the damage, but succeed */
};
struct mem_damages *mem_disk_damages(struct mem_disk *disk);
bool mem_damage_covers(const struct mem_damage *damage, uint32_t shard, uint64_t offset);
/* Notes the damage in the open store, and returns the error of a read. */
rt_err mem_disk_notice(struct mem_disk *disk, struct mem_damage *damage, struct rt_errinfo *info);
/* Moves the last damage of the list into its place. */
void mem_disk_repair(struct mem_disk *disk, struct mem_damage *damage);
/* Some reads of the running process fail with RT_E_IO, or all of its readers hang. */
void mem_disk_upset_reads(struct mem_disk *disk, uint64_t fail_until_us, uint64_t hang_until_us);
/* A write or a read has been held up. */
bool mem_disk_hangs(const struct mem_disk *disk);
/* The last synced record that the store knows to be committed, and the last sweep that it has applied. */
uint64_t mem_disk_committed(const struct mem_disk *disk, uint32_t shard);
uint64_t mem_disk_swept(const struct mem_disk *disk, uint32_t shard);

/* What a restart would find: for checks. NULL: no record there. */
uint64_t mem_disk_first(const struct mem_disk *disk, uint32_t shard);
uint64_t mem_disk_last(const struct mem_disk *disk, uint32_t shard);
struct rt_bytes mem_disk_record(const struct mem_disk *disk, uint32_t shard, uint64_t offset);
bool mem_disk_exists(const struct mem_disk *disk);
/* What the running process would read. */
struct rt_bytes mem_disk_written(const struct mem_disk *disk, uint32_t shard, uint64_t offset);
/* Returns a hash of a running process's timers, as they are once all its records are indexed. The
 * log of removals does not count. */
uint64_t mem_disk_timer_sum(const struct mem_disk *disk, uint32_t shard);

/* What malloc counts for a block, or NULL. */
size_t mem_block_bytes(const void *block);
/* The same for all of its records, rows and snapshots, as written and as synced. */
size_t mem_disk_bytes(const struct mem_disk *disk);

#endif
