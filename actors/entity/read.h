/*
 * read.h - reads the records of an entity on a reader's thread.
 *
 * Page by page those that the index has, then the newest, whose offsets only the shard knows
 * (unindexed.h).
 *
 * Threads: start and done on the worker, in between a reader thread has it.
 * Memory:  the owner's; what a page brought stays until ac_read_from or ac_read_done.
 */
#ifndef ACTORS_ENTITY_READ_H
#define ACTORS_ENTITY_READ_H

#include "actors/entity/entity.h"

struct ac_read {
	struct ps_load load; /* first, so that its job leads back here */
	uint8_t pid[PS_PID_MAX];
	uint64_t *tail; /* offsets that the index may not have yet, ascending */
	uint32_t tail_count;
	uint32_t tail_from, tail_read; /* of the tail: what this page brought */
	struct rt_bytes *tail_records;
	uint64_t covered; /* 0, or: nothing of the tail up to this offset is wanted */
	/* 0, or: the first page begins behind the newest snapshot that was taken by then. */
	uint64_t at_time_ms;
	void (*done)(struct ac_read *read);
};

/* hash: of pid. Everything that is committed now will be read. */
void ac_read_init(
	struct ac_read *read, const struct ac_shard *shard, struct rt_bytes pid, uint64_t hash);
/* Reads the page that starts at load.from_seq; done runs on the worker. An error ends in
 * load.err, RT_E_FULL included. */
void ac_read_start(struct ac_read *read, struct ac_host *host);
/* The records of the page in order, then, when it was the last, those of the tail. */
bool ac_read_next(const struct ac_read *read, size_t *cursor, uint64_t *out_offset,
	struct rt_bytes *out_record);
/* Frees the page, and starts to read the one at from_seq, without a snapshot. */
void ac_read_from(struct ac_read *read, struct ac_host *host, uint64_t from_seq);
void ac_read_done(struct ac_read *read);

#endif
