/*
 * divergence.h - keeps a replica from giving up committed records to a leader that has others.
 *
 * Raft rules that out unless a majority has lost data, as when an old copy of a node has elected a leader
 * with a node that lagged. Nothing can merge the two histories, so each replica keeps its own.
 *
 * An install or a removal discards the log without comparing it. So the replica holds such a notice back,
 * and first fetches the leader's record at the end of its own committed log. Every release serves that.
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
	uint64_t heard;  /* the highest commit that a leader has announced since the start */
	uint64_t agreed; /* the term of a leader whose record has matched the committed log */
	_Atomic uint64_t rival; /* the leader that has contradicted the committed log, or 0 */
};

/* Returns false if the replica must ignore the message. Sets `rival`, and clears it once the replica has
 * committed more, which shows that a leader agrees with it. */
bool sh_divergence_admits(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_message *message);

/* Returns the index at which the logs must be compared before the core gets this notice, or 0. */
uint64_t sh_divergence_doubts(const struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice);
/* Compares the log with a chunk from the sender of the notice. Sets `agreed` or `rival`, unless the chunk
 * lacks the record in doubt. */
void sh_divergence_compare(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice, const struct sh_message *chunk);

#endif
