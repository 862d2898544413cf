/*
 * restart_mark.h - the metadata row ("raft" + shard) that holds the Raft state which is not in a
 * replica's log.
 *
 * The *restart marker* saves reading the whole log at a restart: it lists the terms and membership
 * sets from the floor up to an index (`mark`) that was committed and durable. The layout is little
 * endian:
 *
 *   version u8 (1), state u8
 *   floor u64, its term u64, mark u64, vote floor: index u64, term u64
 *   number of sets u16, number of runs u16
 *   sets: the one in force at the floor, then those above it: index u64, members (members.h)
 *   runs (term changes) above the floor: first u64, term u64
 *   hash of all that, u64
 *
 * Limits: bytes from a disk are never trusted: decoding returns RT_E_CORRUPT for anything that
 *         sh_mark_encode would not write.
 */
#ifndef SHARDING_REPLICA_RESTART_MARK_H
#define SHARDING_REPLICA_RESTART_MARK_H

#include "sharding/raft/raft.h"

struct ps_store;

enum sh_mark_state {
	SH_MARK_NORMAL,
	SH_MARK_INSTALLING, /* a snapshot install is in progress, so the log is invalid */
	SH_MARK_REMOVED,    /* the node was removed from the group */
	SH_MARK_STATES
};

struct sh_mark {
	enum sh_mark_state state;
	uint64_t floor, floor_term;
	/* Log index up to which this restart marker describes the log; at least `floor`. */
	uint64_t mark;
	/* End of a log that this node discarded; it votes only for logs at least as up to date. */
	struct sh_raft_entry_id vote_floor;
	struct sh_raft_set base;
	/* The membership changes in the log after `floor` and up to `mark`, ascending. */
	const struct sh_raft_set *sets;
	/* The terms that begin in the log after index `floor` and up to index `mark`, each with its
	 * first index, in ascending order. */
	const struct sh_raft_run *runs;
	uint32_t set_count, run_count;
	/* the allocation that `sets` and `runs` point into, if sh_mark_decode filled this struct */
	void *memory;
};

#define SH_HARD_BYTES 16u
#define SH_KEY_BYTES  6u
/* Builds the key of a shard's row: "hard" for term and vote, or "raft" for the marker, followed by
 * the shard as a big-endian u16. Returns a view of out. */
struct rt_bytes sh_mark_hard_key(uint32_t shard, uint8_t out[SH_KEY_BYTES]);
struct rt_bytes sh_mark_key(uint32_t shard, uint8_t out[SH_KEY_BYTES]);
void sh_mark_hard_encode(uint64_t term, uint64_t vote, uint8_t out[SH_HARD_BYTES]);
rt_err sh_mark_hard_decode(struct rt_bytes bytes, uint64_t *out_term, uint64_t *out_vote);

/* Fills *out with a restart marker in state NORMAL that describes the Raft core's log up to index
 * `mark`. *out borrows the core's lists of terms (`runs`) and of membership changes (`sets`). */
void sh_mark_of(const struct sh_raft *raft, uint64_t mark, struct sh_mark *out);
/* Encodes the marker into a malloc'd buffer, which the caller frees. */
rt_err sh_mark_encode(const struct sh_mark *mark, struct rt_bytes *out);
rt_err sh_mark_decode(struct rt_bytes bytes, struct sh_mark *out);
/* Encodes a copy of the stored marker `row` which says that the replica may have lost votes and
 * entries (amnesia), so that it does not vote until it has caught up (raft.h). `row` is empty if
 * the replica has no marker. */
rt_err sh_mark_with_amnesia(struct rt_bytes row, struct rt_bytes *out);
/* Durably marks all replicas of the store as having lost data (sh_mark_with_amnesia). The store's
 * writer must not be running yet. */
rt_err sh_mark_store_amnesia(struct ps_store *store, struct rt_errinfo *info);
/* Returns the Raft term of the entry at `index`. If the restart marker does not cover that index,
 * returns the term at the nearest index that it covers. */
uint64_t sh_mark_term_at(const struct sh_mark *mark, uint64_t index);
/* Returns true if the replica's stored Raft metadata shows that the log entry at `index` cannot
 * have the term `term`. */
bool sh_mark_contradicts(struct ps_store *store, uint32_t shard, uint64_t index, uint64_t term);
/* Frees the memory that sh_mark_decode has allocated for `mark`. */
void sh_mark_clear(struct sh_mark *mark);

#endif
