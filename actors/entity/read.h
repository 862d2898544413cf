/*
 * read.h - reads the records of one entity on a reader thread.
 *
 * It reads the indexed records page by page, and then the "tail": the newest records, whose offsets
 * only the shard knows (unindexed.h). It applies the entity's pending patches to all of them.
 *
 * Threads: a read starts and completes on the shard's thread. In between, a reader thread owns it.
 * Memory:  the caller owns the struct. The records of a page stay valid until ac_read_from or
 *          ac_read_done.
 */
#ifndef ACTORS_ENTITY_READ_H
#define ACTORS_ENTITY_READ_H

#include "actors/entity/entity.h"
#include "actors/entity/import_trial.h"
#include "persistence/sweep/patch.h"

struct ac_read {
	struct ps_load load; /* must be first, so that its job can be cast to this struct */
	uint8_t pid[PS_PID_MAX];
	uint64_t *tail; /* ascending offsets of records that the index may not have yet */
	uint32_t tail_count;
	uint32_t tail_from, tail_read; /* the range of `tail` that the current page has read */
	struct rt_bytes *tail_records;
	/* If not 0, the entity's state already includes its records up to this offset, so those in
	 * `tail` are not read. */
	uint64_t covered;
	/* If not 0, the first page starts after the newest snapshot that had been taken by this
	 * Unix time. */
	uint64_t at_time_ms;
	/* If not 0, only this many events are read: the newest ones up to load.upto_seq. The first
	 * page sets load.from_seq to the first of them, and lowers load.upto_seq to the last. */
	uint32_t newest_count;
	uint64_t last_seq; /* the entity's last sequence number, once looked up; 0 without events */
	/* Set with the first page. If the entity is deleted, the page is not to be used. */
	struct ac_deleted deleted;
	/* true once the read has checked whether the entity is deleted, and has set `deleted` */
	bool end_is_known;
	/* offsets of the shard's newest sweep and newest patch when the read began */
	uint64_t swept, patched;
	uint64_t committed; /* the shard's last committed offset when the read began */
	/* the patches that no sweep has applied yet, which the read applies itself; NULL if there
	 * can be none */
	struct ac_read_patches *patches;
	/* A cached state that the first page tries before RocksDB. If `is_cached` is then set, the
	 * page is only that snapshot, and `cached_events` is as in struct ps_state. */
	struct ac_state_place cached;
	bool is_cached;
	uint32_t cached_events;
	/* Records that follow the stored ones, or NULL. Only the shard's thread reads them. */
	const struct ac_import_trial *trial;
	bool skips_store;  /* the trial's records are the whole history */
	bool is_retracted; /* the tombstone in `deleted` is that of "$Retract" */
	void (*done)(struct ac_read *read);
};

/* Prepares a read of all the entity's records that are committed now. `hash` is the hash of
 * `pid`. */
void ac_read_init(
	struct ac_read *read, const struct ac_shard *shard, struct rt_bytes pid, uint64_t hash);
/* Returns the entity's last sequence number. Call it once a page has been read. */
static inline uint64_t ac_read_last_seq(const struct ac_read *read)
{
	const uint64_t restored = read->load.has_snapshot ? read->load.snapshot.seq : 0;
	return read->last_seq > restored ? read->last_seq : restored;
}
/* Makes a cached state, which is malloc'd, the read's only page. */
void ac_read_take_cached(struct ac_read *read, const struct ps_state *state);
/* Starts reading the page that begins at load.from_seq. `done` then runs on the shard's thread. Any
 * error, including RT_E_FULL, is reported in load.err. */
void ac_read_start(struct ac_read *read, struct ac_host *host);
/* Iterates over the page's records in order and, after the last page, over the tail. Start with
 * *cursor set to 0. Returns false at the end. */
bool ac_read_next(const struct ac_read *read, size_t *cursor, uint64_t *out_offset,
	struct rt_bytes *out_record);
/* If the events directly after sequence number `seq` have expired, so that the page begins later,
 * returns the first sequence number after that gap. Otherwise returns 0. */
uint64_t ac_read_skips_to(const struct ac_read *read, uint64_t seq);
/* Frees the current page, and starts reading the page that begins at `from_seq`, without a
 * snapshot. */
void ac_read_from(struct ac_read *read, struct ac_host *host, uint64_t from_seq);
void ac_read_done(struct ac_read *read);

#endif
