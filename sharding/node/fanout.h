/*
 * fanout.h - chooses who gets a periodic message, so that its cost follows the size of a copyset
 * rather than that of the cluster.
 *
 * A node's *neighbours* share a shard with it, and get the message in every round. The other nodes
 * take turns.
 */
#ifndef SHARDING_NODE_FANOUT_H
#define SHARDING_NODE_FANOUT_H

#include <stdint.h>

#define SH_FANOUT_ALL_UPTO 4u /* with no more peers than this, all get every message */

struct sh_fanout_peer {
	uint64_t node;
	bool is_neighbour;
};

/* Keeps the peers that get the message of this round, and returns their number. Each peer is kept
 * at least once in `rounds` consecutive rounds. If some peers are not neighbours, one of those is
 * kept in every round. While no neighbour is known, all are kept. */
static inline uint32_t sh_fanout_choose(
	struct sh_fanout_peer *peers, uint32_t count, uint32_t round, uint32_t rounds)
{
	uint32_t others = 0, kept = 0;
	for (uint32_t i = 0; i < count; i++) {
		others += !peers[i].is_neighbour;
	}
	if (count <= SH_FANOUT_ALL_UPTO || others == 0 || others == count) {
		return count;
	}
	for (uint32_t i = 0, other = 0; i < count; i++) {
		if (peers[i].is_neighbour || other++ == round % others ||
			peers[i].node % rounds == round % rounds) {
			peers[kept++] = peers[i];
		}
	}
	return kept;
}

#endif
