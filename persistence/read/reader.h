/*
 * reader.h - a small thread pool for blocking reads of the store, so that shard threads never
 * block.
 *
 * A job's `work` runs on a reader thread, and its `done` then runs on the shard thread that
 * submitted it. The job types below load entities, look up retried commands and read feeds.
 *
 * Threads: submit and `done` run on the owning shard thread, and `work` on a reader thread.
 * Memory:  the caller owns the job, and must not touch it between submit and `done`.
 * Order:   jobs start in the order of submission, except that other jobs overtake
 *          low-priority jobs, which keep a quarter of the time (read_share.h).
 * Limits:  when PS_READS_MAX jobs are waiting, submit returns RT_E_FULL.
 */
#ifndef PERSISTENCE_READ_READER_H
#define PERSISTENCE_READ_READER_H

#include <sys/queue.h>

#include "persistence/record.h"
#include "persistence/store.h"
#include "runtime/sched/thread.h"

#define PS_READS_MAX 65536u

struct ps_reader;

struct ps_job {
	struct rt_post post;
	struct rt_thread *thread;
	void (*work)(struct ps_job *job, struct ps_store *store);
	void (*done)(struct ps_job *job); /* runs on the submitting thread */
	STAILQ_ENTRY(ps_job) next;
	bool low_priority; /* true for a long read that no command is waiting for */
};

rt_err ps_reader_start(
	struct ps_store *store, uint32_t threads, struct ps_reader **out, struct rt_errinfo *info);
/* Finishes the queued jobs and stops the threads. Does nothing if reader is NULL. */
void ps_reader_stop(struct ps_reader *reader);
uint32_t ps_reader_threads(const struct ps_reader *reader);
/* Returns the longest time that a running job has gone without using the CPU, as when a read hangs.
 * `elapsed_ms` is the time since the previous call. All calls must come from one thread. */
uint64_t ps_reader_blocked_ms(struct ps_reader *reader, uint64_t elapsed_ms);
/* Makes a reader thread time one uncached read from the disk, unless the previous probe is still
 * running. Returns the milliseconds of the faster of the last two probes. Any thread may call
 * it. */
uint64_t ps_reader_probe(struct ps_reader *reader);
rt_err ps_reader_submit(struct ps_reader *reader, struct rt_thread *thread, struct ps_job *job);

/* A job that loads an entity: its newest snapshot with seq <= upto_seq if want_snapshot is set, and
 * the records after that, in pages of about max_bytes. While `more` is set, run it again with
 * from_seq = next_seq. If a sweep has removed the wanted events, the page begins with a later
 * record that needs no earlier ones (enum ps_boundary). RT_E_AGAIN means that a sweep removed them
 * during the read. */
struct ps_load {
	struct ps_job job;
	uint32_t shard;
	struct rt_bytes pid; /* the entity's persistence id, borrowed until `done` */
	/* The first event to load, 1 for all. It is raised to snapshot.seq + 1 if a snapshot is
	 * found. */
	uint64_t from_seq;
	uint64_t upto_seq; /* the last event to load; UINT64_MAX for all */
	bool want_snapshot;
	size_t max_bytes; /* approximate page size; 0 means 1 MiB */
	/* The remaining fields are the results, which ps_load_clear frees. */
	rt_err err;
	struct rt_errinfo info;
	bool has_snapshot;
	struct ps_snapshot snapshot;
	struct rt_bytes *records; /* the encoded records, in log order */
	uint64_t *offsets;
	size_t record_count;
	bool more;
	uint64_t next_seq;
	uint8_t *memory; /* the allocation that holds the bytes of all records */
};
/* Reads the snapshot and records of one entity that `load` asks for. A reader thread calls this for
 * a submitted load; any other thread that may block can call it directly. */
void ps_load_run(struct ps_load *load, struct ps_store *store);
void ps_load_clear(struct ps_load *load);

/* A job that looks up a command id and reads its record. `found` is false if the id does not occur
 * within the deduplication window. */
struct ps_lookup {
	struct ps_job job;
	uint32_t shard;
	struct rt_bytes pid; /* the persistence id of the command's entity, borrowed until `done` */
	uint8_t id_size;
	uint8_t id[PS_COMMAND_ID_MAX];
	/* Input: the record's offset if the caller already knows it and only wants the record;
	 * otherwise 0. */
	uint64_t offset;
	/* Input: find the newest matching record below this offset; 0 for no limit. */
	uint64_t below;
	bool skips_plain; /* input: as in struct ps_id */
	rt_err err;
	struct rt_errinfo info;
	bool found;
	struct rt_bytes record; /* the record that was found; ps_lookup_clear frees it */
};
void ps_lookup_run(struct ps_lookup *lookup, struct ps_store *store);
void ps_lookup_clear(struct ps_lookup *lookup);

/* Parameters of ps_walk_run, which passes a shard's records from..upto to a visitor in order, on a
 * thread that may block. The records are borrowed, and the visitor returns false to stop after the
 * current one. With a tag or a pid, the indexed part of the log is filtered through the index, but
 * the rest is passed unfiltered, so the visitor must still check each record. */
struct ps_walk {
	uint32_t shard;
	uint64_t from, upto;
	/* Filters, each empty to match all. If both are set, pid is used. */
	struct rt_bytes tag, pid;
	struct rt_bytes other_tag; /* with `tag`: records with this tag match too */
	size_t bytes; /* roughly how many bytes the visitor will take before it stops */
	/* Output: the offset to continue at; upto + 1 if all records were visited. */
	uint64_t next;
};
rt_err ps_walk_run(struct ps_walk *walk, struct ps_store *store, ps_visit_fn *visit, void *arg,
	struct rt_errinfo *info);

/* A job that reads a shard's records from..upto, and copies all but Raft's own entries. */
struct ps_scan {
	struct ps_job job;
	uint32_t shard;
	uint64_t from, upto; /* upto must not exceed the committed offset */
	size_t max_bytes;    /* stop after this many bytes of copied records; 0 means 256 KiB */
	rt_err err;
	struct rt_errinfo info;
	struct rt_bytes *records;
	uint64_t *offsets;
	size_t record_count;
	uint64_t next; /* the offset to continue at; upto + 1 if all records were read */
	uint8_t *memory;
};
void ps_scan_run(struct ps_scan *scan, struct ps_store *store);
void ps_scan_clear(struct ps_scan *scan);

/* struct ps_erase is a job that empties up to this many logs, while the writer continues with the
 * other logs. Nothing may append to these logs or stage their records. It deletes their records and
 * all derived data, and each log restarts at offset 1. The erasure is atomic across a crash,
 * because the next open completes it. Concurrent readers see what ps_store_append describes for a
 * wipe. */
#define PS_ERASE_MAX 64u
struct ps_erase {
	struct ps_job job;
	uint32_t shards[PS_ERASE_MAX];
	uint32_t count;
	/* The remaining fields are the results. */
	rt_err err; /* after an error the store accepts no more writes */
	struct rt_errinfo info;
	bool had[PS_ERASE_MAX]; /* for each of `shards`: true if the log had something to erase */
};
/* Does the work of an erase job. It may also be called directly, on a thread that may block. */
void ps_erase_run(struct ps_erase *erase, struct ps_store *store);
/* Completes a job that emptied logs, so that records queued for the indexer from now on count as
 * written after the emptying. Call it on the thread that queues these shards' records, before it
 * queues another one. */
void ps_erase_done(const struct ps_erase *erase, struct ps_store *store);

#endif
