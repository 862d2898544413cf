/*
 * members.h - a Raft configuration: the nodes that replicate one shard. Each is a voter or a
 * learner (a member without a vote).
 *
 * Memory: a plain value; equal sets have equal bytes.
 */
#ifndef SHARDING_RAFT_MEMBERS_H
#define SHARDING_RAFT_MEMBERS_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define SH_MEMBERS_MAX   7u
#define SH_MEMBERS_BYTES (2u + 8u * SH_MEMBERS_MAX) /* maximum size of an encoded set */

struct sh_members {
	uint64_t node[SH_MEMBERS_MAX]; /* node ids (from 1), ascending; unused entries are 0 */
	uint8_t count;
	uint8_t voters; /* bit i is set if node[i] is a voter */
};

/* Returns true if the node ids are nonzero and strictly ascending, and no voter bit lies beyond
 * count. */
bool sh_members_valid(const struct sh_members *members);
/* Returns the index of the node in members->node, or -1 if the node is not a member. */
int sh_members_find(const struct sh_members *members, uint64_t node);
bool sh_members_votes(const struct sh_members *members, uint64_t node);
uint32_t sh_members_voter_count(const struct sh_members *members);
/* Returns the index of the node among the voters only, or 0 if the node is not a voter. */
uint32_t sh_members_rank(const struct sh_members *members, uint64_t node);
/* Adds a node, or changes whether a member votes. Returns RT_E_FULL if the set already has
 * SH_MEMBERS_MAX nodes, and RT_E_INVAL if node is 0. */
rt_err sh_members_put(struct sh_members *members, uint64_t node, bool votes);
void sh_members_remove(struct sh_members *members, uint64_t node);
bool sh_members_equal(const struct sh_members *a, const struct sh_members *b);
/* Returns how many nodes were added, removed, promoted or demoted between the sets a and b. */
uint32_t sh_members_distance(const struct sh_members *a, const struct sh_members *b);

/* Encodes the set as count (u8), voters (u8), then each node id (u64, little endian). Returns the
 * number of bytes written. */
size_t sh_members_encode(const struct sh_members *members, uint8_t out[SH_MEMBERS_BYTES]);
/* Decodes what sh_members_encode wrote. Returns RT_E_CORRUPT for a wrong length, a node id that is
 * 0 or out of order, or a voter bit without a node. */
rt_err sh_members_decode(struct rt_bytes bytes, struct sh_members *out);

#endif
