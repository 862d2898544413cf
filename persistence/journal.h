/*
 * journal.h - the write-ahead journal, where everything is written first. Groups (group.h) are
 * appended to segment files (segment.h), with one write and one sync for each. Private to this
 * module.
 *
 *   dropped | oldest ... current | spares
 *
 * After a crash a group is present entirely or not at all, and only if all earlier groups are. A
 * group never spans segments: if it does not fit and there is no spare segment, the file grows.
 *
 * Threads: groups are written and synced between lock and unlock. Records are read either under the
 *          lock, or concurrently between hold and release. One thread at a time adds and drops
 *          segments, and holds neither.
 * Failure: after a failed write or sync, nothing more may be written.
 */
#ifndef PERSISTENCE_JOURNAL_H
#define PERSISTENCE_JOURNAL_H

#include <uv.h>

#include "persistence/group.h"
#include "persistence/synced.h"

#define PS_FETCH_MAX 64u

/* A place says where a record is, for as long as the journal is open and has its segment: in the
 * upper bits its position, counted round and round over all segments; below them its size. */
#define PS_PLACE_SIZE_BITS 21u
static inline size_t ps_place_size(uint64_t place)
{
	return place & ((1u << PS_PLACE_SIZE_BITS) - 1);
}
/* at: where in the segment its check stands. */
static inline uint64_t ps_place_of(const struct ps_segment *segment, uint64_t at, size_t size)
{
	return (segment->base + at) << PS_PLACE_SIZE_BITS | size;
}

/* The group that is being written. */
struct ps_draft {
	uint8_t *bytes;
	size_t used;
	uint64_t written; /* bytes before those, of a large one */
	uint64_t sum;
	rt_err err;
	struct rt_errinfo *info;
};

struct ps_journal {
	struct ps_journal_dir home;
	uv_mutex_t gate, lock; /* who waits for the lock has the gate: the writer cannot overtake */
	uv_rwlock_t files;
	struct ps_segment **segments; /* changed with `files` and `lock` */
	size_t count, cap;
	_Atomic uint64_t bytes; /* of all files */

	/* Under lock. */
	size_t current;
	uint64_t at;     /* in the current one, of the next group */
	uint64_t number; /* of the last group */
	struct ps_synced synced;
	struct ps_draft draft;
	_Atomic size_t spares; /* any thread may look */
};

/* From where on the journal is needed. */
struct ps_start {
	uint64_t segment, group;
};

/* An empty journal; what there was of one is removed. Durable. */
RT_NODISCARD rt_err ps_journal_create(const struct ps_journal_dir *home, struct rt_errinfo *info);

struct ps_journal_options {
	struct ps_journal_dir home; /* borrowed until close */
	uint32_t log_count;
	struct ps_start start;
	uint64_t synced; /* a group that is known to have been */
	/* Is given each group in order. place_at: that of a record of size 0 whose check would stand
	 * at the first byte of the entries. */
	rt_err (*replay)(void *arg, uint64_t number, struct rt_bytes entries, uint64_t place_at);
	void *arg;
};
/* Reads all of it. A last group that was never synced and is not whole is cut, with a line in the
 * log; all else is synced. RT_E_CORRUPT names file and byte. RT_E_NOTFOUND: the first segment. */
RT_NODISCARD rt_err ps_journal_open(
	const struct ps_journal_options *options, struct ps_journal **out, struct rt_errinfo *info);
void ps_journal_close(struct ps_journal *journal); /* NULL is a no-op */

/* ---- to write ---- */
void ps_journal_lock(struct ps_journal *journal);
void ps_journal_unlock(struct ps_journal *journal);
/* entries, bytes: how many runs, records and meta rows will follow, and their own bytes. A failure
 * of begin or add is answered by end, and told in info. */
void ps_journal_begin(
	struct ps_journal *journal, uint64_t entries, uint64_t bytes, struct rt_errinfo *info);
void ps_journal_add_run(struct ps_journal *journal, const struct ps_run *run);
/* Returns its place. */
uint64_t ps_journal_add_record(
	struct ps_journal *journal, uint32_t shard, uint64_t offset, struct rt_bytes record);
void ps_journal_add_meta(struct ps_journal *journal, const struct ps_meta_row *row);
/* The group can be read; it is durable after sync. */
RT_NODISCARD rt_err ps_journal_end(struct ps_journal *journal);
RT_NODISCARD rt_err ps_journal_sync(struct ps_journal *journal, struct rt_errinfo *info);

/* ---- to read ---- */
struct ps_fetch {
	uint32_t shard;
	size_t count;
	uint64_t offsets[PS_FETCH_MAX], places[PS_FETCH_MAX]; /* ascending */
	struct rt_bytes records[PS_FETCH_MAX];                /* out; in memory */
	uint8_t *memory;                                      /* kept for the next; to be freed */
	size_t memory_cap;
};
void ps_journal_hold(struct ps_journal *journal);
void ps_journal_release(struct ps_journal *journal);
/* RT_E_CORRUPT names file and byte. RT_E_NOMEM. */
RT_NODISCARD rt_err ps_journal_fetch(
	struct ps_journal *journal, struct ps_fetch *fetch, struct rt_errinfo *info);

/* ---- segments ---- */
/* The segment that has a place. */
const struct ps_segment *ps_journal_segment(const struct ps_journal *journal, uint64_t place);
/* With the lock: the segment in which the newest so many bytes begin. */
const struct ps_segment *ps_journal_recent(const struct ps_journal *journal, uint64_t bytes);
/* Makes a spare if one is wanted. It has size bytes, or less while the journal is short. RT_E_NOSPACE: nothing
 * has changed. */
RT_NODISCARD rt_err ps_journal_provide(
	struct ps_journal *journal, uint64_t size, struct rt_errinfo *info);
/* Segments before that number are not needed any more. Those of about size bytes become spares
 * until these have keep bytes; the others are removed. */
RT_NODISCARD rt_err ps_journal_drop(struct ps_journal *journal, uint64_t before, uint64_t size,
	uint64_t keep, struct rt_errinfo *info);

/* For journal_open.c: a journal without segments; one more, which it owns then; the next one
 * becomes the current. */
struct ps_journal *ps_journal_new(const struct ps_journal_dir *home);
void ps_journal_push(struct ps_journal *journal, struct ps_segment *segment);
void ps_journal_advance(struct ps_journal *journal);

#endif
