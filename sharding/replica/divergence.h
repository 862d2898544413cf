/*
 * divergence.h - keeps a replica from giving up committed records to a leader that has others.
 *
 * Raft rules that out unless a majority has lost data, as when an old copy of a node has elected a leader
 * with a node that lagged. Nothing can merge the two histories, so each replica keeps its own.
 *
 * Threads: the replica's. Any thread may read `rival`.
 */
#ifndef SHARDING_REPLICA_DIVERGENCE_H
#define SHARDING_REPLICA_DIVERGENCE_H

#include <stdatomic.h>

#include "sharding/replica/message.h"

struct sh_divergence {
	/* The log is committed at least up to this index. After a start the store knows more than the core. */
	uint64_t committed;
	_Atomic uint64_t rival; /* the leader that has contradicted the committed log, or 0 */
};

/* Returns false if the replica must ignore the message. Sets `rival`, and clears it once the replica has
 * committed more, which shows that a leader agrees with it. */
bool sh_divergence_admits(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_message *message);

#endif
