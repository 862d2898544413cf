/*
 * hashes.h - compares the hashes that nodes report for their replicas, shard by shard.
 *
 * A hash covers the records `first` to `upto` of a shard. In a running cluster the replicas differ
 * in length, so nodes with longer replicas are asked again, for a hash up to the end of the
 * shortest.
 *
 * Memory:  struct tr_hashes owns its array until tr_hashes_done.
 * Threads: one.
 */
#ifndef CMD_TROUPE_CLUSTER_HASHES_H
#define CMD_TROUPE_CLUSTER_HASHES_H

#include <stddef.h>
#include <stdint.h>

#include "proto/json.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define TR_HASH_MAX 64u

struct tr_hash {
	bool there; /* true if the node has a replica of the shard */
	/* True if the hash was requested again, for a shorter range. The old hash is then
	 * discarded, even if the next response has none. */
	bool asked;
	uint64_t first, upto;
	uint64_t sweep; /* the newest sweep that the replica has applied */
	bool sweeping;
	char hash[TR_HASH_MAX + 1];
};

/* The hashes of one node, indexed by shard. */
struct tr_hashes {
	uint64_t node;
	struct tr_hash *of;
	size_t count;
};

void tr_hashes_init(struct tr_hashes *hashes, uint64_t node, size_t count);
/* Frees the hashes. Does nothing for a zeroed struct. */
void tr_hashes_done(struct tr_hashes *hashes);
/* Stores the hashes of a node's JSON response. After tr_hashes_question, only the shards in that
 * request are updated. Returns RT_E_PROTO if the response is malformed. */
rt_err tr_hashes_read(struct tr_hashes *hashes, struct rt_bytes json, struct rt_errinfo *info);

/* Builds the second request for the node `of`: {"upto":[{"shard":,"upto":},...]}, with the end of
 * the shortest replica for each shard in which this node's replica is longer. Returns false if
 * there is no such shard. */
bool tr_hashes_question(const struct tr_hashes *all, size_t count, const struct tr_hashes *of,
	struct pr_buffer *out);
/* Returns true if the shard's replicas cannot be compared, because some have a sweep to apply. */
bool tr_hashes_are_sweeping(const struct tr_hashes *all, size_t count, size_t shard);
/* Returns true if all replicas of the shard have the same range and hash, or if it has no
 * replica. */
bool tr_hashes_equal(const struct tr_hashes *all, size_t count, size_t shard);

#endif
