/*
 * writer.h - group commit: the single thread that writes and syncs all logs of a node.
 *
 * A shard thread collects the records of one loop iteration, for all its shards, in a round, and
 * submits it. The writer takes all rounds that queued during its previous sync, writes them as one
 * batch sorted by shard, syncs once, and hands the rounds back. No timer delays a batch. So the
 * latency is one sync on an idle node, and the disk's bandwidth limits a busy one. A round may also
 * cut (truncate) or wipe a shard's log (store.h). The entries of one shard apply in the order in
 * which they were added, across all rounds.
 *
 * Threads:    a round is acquired, filled, submitted and released on its shard thread, where `done`
 *             runs too.
 * Order:      the rounds of one thread complete in the order of submission.
 * Durability: after done(RT_OK), all of the round survives a power cut. After an earlier crash, a
 *             round is present entirely or not at all. After any other result the round's fate is
 *             unknown until the store is reopened, and all later rounds get the same error.
 * Memory:     the shard thread owns a round until submit, and again from `done` on. Record bytes
 *             stay in place until the round is released.
 * Limits:     the writer waits for the indexer while the index backlog is over its limit, and for
 *             the checkpointer (checkpoint.h) while the journal is full. It starts and stops the
 *             checkpointer's thread.
 */
#ifndef PERSISTENCE_JOURNAL_WRITER_H
#define PERSISTENCE_JOURNAL_WRITER_H

#include "persistence/store.h"
#include "runtime/sched/thread.h"

struct ps_writer;

/* One entry of a round: a record, a cut or a wipe. */
struct ps_entry {
	uint32_t pos, size; /* where the record's bytes are in the round's buffer */
	uint32_t shard;
	/* Index of the same shard's next entry in this round, or UINT32_MAX if there is none. */
	uint32_t next;
	uint64_t offset; /* the log offset, which the caller sets before submit */
	enum ps_row_kind kind;
	/* True if the log is known to be committed up to this record. The caller sets it before
	 * submit. */
	bool committed;
	uint64_t hash; /* private to writer.c */
};

struct ps_round {
	struct rt_post post; /* returns the round to its thread; owned by the writer until `done` */
	struct ps_writer *writer;
	struct rt_thread *thread;
	struct ps_entry *entries;
	uint32_t entry_count;
	uint8_t *bytes;
	size_t byte_count;
	void (*done)(struct ps_round *round, rt_err err); /* runs on `thread` */
	void *arg;
	struct ps_round *next; /* link in the shard thread's list, or in the writer's queue */
	/* The remaining fields are private to writer.c. */
	size_t byte_cap;
	uint32_t entry_cap;
	rt_err result;
	struct ps_meta_row *meta;
	uint32_t meta_count, meta_cap;
	bool wipes; /* true if an entry wipes a log */
};

rt_err ps_writer_start(struct ps_store *store, struct rt_system *system, struct ps_writer **out,
	struct rt_errinfo *info);
/* Writes all submitted rounds, and stops the thread. Their completions are posted before it
 * returns, and rounds may still be released afterwards. Does nothing if writer is NULL. */
void ps_writer_stop(struct ps_writer *writer);

/* Returns an empty round, reusing a released one if possible. */
struct ps_round *ps_round_acquire(struct ps_writer *writer, struct rt_thread *thread);
/* Adds an entry for a record of `size` bytes. Returns where to write the record, or NULL if out of
 * memory, and stores the entry's index in *out_entry. The round's buffer may move. The caller links
 * the entry's `next`, and sets its `offset`. */
uint8_t *ps_round_add(struct ps_round *round, uint32_t shard, size_t size, uint32_t *out_entry);
/* Adds an entry that truncates the shard's log from `offset` on. The next record goes to `offset`,
 * or to the end of the log if that is shorter. Only uncommitted records may be cut: cutting a
 * staged record fails the writer permanently with RT_E_INVAL. Returns RT_E_NOMEM if out of
 * memory. */
rt_err ps_round_cut(struct ps_round *round, uint32_t shard, uint64_t offset);
/* Adds an entry that deletes all of the shard's records, with their index, command ids, tags and
 * snapshots. The log then restarts at offset `first`, and the same round may append records there.
 * Until the round's callback `done` runs, nothing may read through the shard's index, and records
 * of the shard that were queued for the indexer are dropped. Returns RT_E_NOMEM if out of
 * memory. */
rt_err ps_round_wipe(struct ps_round *round, uint32_t shard, uint64_t first);
/* Cancels a record before submit, so that it is not written. Its entry stays in the lists, with the
 * kind PS_ROW_DROPPED. */
void ps_round_drop(struct ps_round *round, uint32_t entry);
/* Adds a copy of a meta row, such as Raft's term and vote, to be written in the same batch. */
rt_err ps_round_add_meta(struct ps_round *round, struct rt_bytes key, struct rt_bytes value);
void ps_writer_submit(struct ps_writer *writer, struct ps_round *round);
void ps_round_release(struct ps_round *round);

#endif
