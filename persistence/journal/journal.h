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
#ifndef PERSISTENCE_JOURNAL_JOURNAL_H
#define PERSISTENCE_JOURNAL_JOURNAL_H

#include <uv.h>

#include "persistence/journal/group.h"
#include "persistence/journal/synced.h"

#define PS_FETCH_MAX 64u

/* A "place" is a 64-bit reference to a record in the journal. It is valid while the journal is open
 * and still has the record's segment. The upper bits are the record's byte position, counted across
 * all segments and wrapping around. The lower bits are the record's size. */
#define PS_PLACE_SIZE_BITS 21u
static inline size_t ps_place_size(uint64_t place)
{
	return place & ((1u << PS_PLACE_SIZE_BITS) - 1);
}
/* Returns the place (position and size, packed in 64 bits) of a record whose checksum is at byte
 * `at` of the segment. */
static inline uint64_t ps_place_of(const struct ps_segment *segment, uint64_t at, size_t size)
{
	return (segment->base + at) << PS_PLACE_SIZE_BITS | size;
}

/* The group that is being written. */
struct ps_draft {
	uint8_t *bytes;
	size_t used;
	uint64_t written; /* bytes of a large group that were already written out */
	uint64_t sum;
	rt_err err;
	struct rt_errinfo *info;
};

struct ps_journal {
	struct ps_journal_dir home;
	/* A thread holds `gate` while it waits for `lock`, so the writer cannot overtake it. */
	uv_mutex_t gate, lock;
	uv_rwlock_t files;
	/* to change this array, hold both locks: `files` and `lock` */
	struct ps_segment **segments;
	size_t count, cap;
	_Atomic uint64_t bytes; /* total size of all segment files */

	/* Guarded by `lock`. */
	size_t current;
	uint64_t at;     /* position of the next group in the current segment */
	uint64_t number; /* number of the last group written */
	struct ps_synced synced;
	struct ps_draft draft;
	_Atomic size_t spares; /* number of spare segments; any thread may read it */
};

/* The first segment and group that recovery still needs. */
struct ps_start {
	uint64_t segment, group;
};

/* Durably creates an empty journal, removing the remains of any earlier one. */
rt_err ps_journal_create(const struct ps_journal_dir *home, struct rt_errinfo *info);

struct ps_journal_options {
	struct ps_journal_dir home; /* borrowed until close */
	uint32_t log_count;
	struct ps_start start;
	uint64_t synced; /* number of a group that is known to have been synced */
	/* Called for each group in order. place_at is the location in the journal of the first byte
	 * of `entries`, encoded by ps_place_of with a size of 0. */
	rt_err (*replay)(void *arg, uint64_t number, struct rt_bytes entries, uint64_t place_at);
	void *arg;
};
/* Opens and replays the whole journal. An incomplete last group that was never synced is truncated
 * and logged, and everything else is synced. RT_E_CORRUPT names the file and the byte.
 * RT_E_NOTFOUND means that the first segment is missing. */
rt_err ps_journal_open(
	const struct ps_journal_options *options, struct ps_journal **out, struct rt_errinfo *info);
void ps_journal_close(struct ps_journal *journal); /* NULL is a no-op */

/* ---- writing ---- */
void ps_journal_lock(struct ps_journal *journal);
void ps_journal_unlock(struct ps_journal *journal);
/* Starts a group: the data of one append. `entries` is the number of ps_journal_add_* calls that
 * will follow, and `bytes` their total size without headers. An error in begin or add is returned
 * by ps_journal_end, and described in `info`. */
void ps_journal_begin(
	struct ps_journal *journal, uint64_t entries, uint64_t bytes, struct rt_errinfo *info);
void ps_journal_add_run(struct ps_journal *journal, const struct ps_run *run);
/* Adds a record to the group, and returns its position in the journal and its size, packed by
 * ps_place_of. */
uint64_t ps_journal_add_record(struct ps_journal *journal, const struct ps_log_row *row);
void ps_journal_add_meta(struct ps_journal *journal, const struct ps_meta_row *row);
/* Ends the group, which is readable from now on, and durable after ps_journal_sync. */
rt_err ps_journal_end(struct ps_journal *journal);
rt_err ps_journal_sync(struct ps_journal *journal, struct rt_errinfo *info);

/* ---- reading ---- */
struct ps_fetch {
	uint32_t shard;
	size_t count;
	uint64_t offsets[PS_FETCH_MAX], places[PS_FETCH_MAX]; /* input, in ascending order */
	/* Output: the records, whose bytes are in `memory`. */
	struct rt_bytes records[PS_FETCH_MAX];
	/* A buffer that the next fetch reuses. The caller frees it. */
	uint8_t *memory;
	size_t memory_cap;
};
void ps_journal_hold(struct ps_journal *journal);
void ps_journal_release(struct ps_journal *journal);
/* Reads the records at fetch->places. Returns RT_E_NOMEM, or RT_E_CORRUPT with the file and the
 * byte in `info`. */
rt_err ps_journal_fetch(
	struct ps_journal *journal, struct ps_fetch *fetch, struct rt_errinfo *info);

/* ---- segments ---- */
/* Returns the segment that holds the record at `place` (see ps_place_of). */
const struct ps_segment *ps_journal_segment(const struct ps_journal *journal, uint64_t place);
/* Returns the segment in which the journal's newest `bytes` begin. Needs the lock. */
const struct ps_segment *ps_journal_recent(const struct ps_journal *journal, uint64_t bytes);
/* Creates a spare segment, a file for later appends, if one is needed. The segment has `size`
 * bytes, or fewer while the journal is still small. After RT_E_NOSPACE nothing has changed. */
rt_err ps_journal_provide(struct ps_journal *journal, uint64_t size, struct rt_errinfo *info);
/* Drops the segments numbered below `before`. Those of about `size` bytes are recycled as spares,
 * until the spares total `keep` bytes. The others are deleted. */
rt_err ps_journal_drop(struct ps_journal *journal, uint64_t before, uint64_t size, uint64_t keep,
	struct rt_errinfo *info);
/* Deletes the spare segments. */
rt_err ps_journal_drop_spares(struct ps_journal *journal, struct rt_errinfo *info);

/* For journal_open.c: create a journal without segments, append a segment (which the journal then
 * owns), and make the next segment the current one. */
struct ps_journal *ps_journal_new(const struct ps_journal_dir *home);
void ps_journal_push(struct ps_journal *journal, struct ps_segment *segment);
void ps_journal_advance(struct ps_journal *journal);

#endif
