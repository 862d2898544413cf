/*
 * floor.h - lets a test set a replica's floor, the index up to which its log is compacted. On its
 * own, a replica moves the floor only after many terms or membership changes.
 */
#ifndef TESTS_SUPPORT_FLOOR_H
#define TESTS_SUPPORT_FLOOR_H

#include "sharding/replica/replica_core.h"

/* Moves the floor to upto, or as far as may be, and writes it. *out_floor: the log may lack its front
 * up to here once that is durable; 0: nothing of it. RT_E_AGAIN: takes part in nothing, or is being
 * installed. */
static inline rt_err floor_move(struct sh_replica *replica, uint64_t upto, uint64_t *out_floor)
{
	if (replica->state == SH_REPLICA_ENDED) {
		return RT_E_CLOSED;
	}
	if (sh_replica_inert(replica) || replica->install != NULL) {
		return RT_E_AGAIN;
	}
	*out_floor = 0;
	if (!sh_install_serves(replica)) {
		upto = upto < replica->applied ? upto : replica->applied;
		sh_raft_compact(&replica->raft, upto);
		*out_floor = upto < replica->raft.floor ? upto : replica->raft.floor;
	}
	return sh_replica_mark(replica) == RT_OK ? RT_OK : sh_replica_end(replica);
}

#endif
