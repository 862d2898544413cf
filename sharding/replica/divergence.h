/*
 * divergence.h - keeps a replica from discarding committed records for a leader whose log has
 * different records at those indexes.
 *
 * Raft rules that out unless a majority has lost data, as when an old copy of a node and a lagging
 * node have elected a leader. The two histories cannot be merged, so each replica keeps its own.
 *
 * An INSTALL or REMOVED message (a *notice*) makes the core discard the log without comparing it.
 * So the replica holds the notice back, and first fetches the leader's record at the replica's last
 * committed index. Every release of Troupe serves that FETCH.
 *
 * Threads: the replica's thread. Any thread may read `rival`.
 */
#ifndef SHARDING_REPLICA_DIVERGENCE_H
#define SHARDING_REPLICA_DIVERGENCE_H

#include <stdatomic.h>

#include "sharding/replica/message.h"

struct sh_divergence {
	/* The log is committed at least up to this index. After the node starts, the value comes
	 * from the store, and may exceed the Raft state machine's commit index. */
	uint64_t committed;
	uint64_t heard; /* the highest commit index that a leader has sent since the start */
	/* the term of a leader whose log was compared with this node's committed log, and
	 * matched */
	uint64_t agreed;
	_Atomic uint64_t rival; /* the leader that has contradicted the committed log, or 0 */
};

/* Returns false if the replica must ignore the Raft message. If the message contradicts this
 * replica's committed log, records its sender in divergence->rival. Clears that field once the
 * replica has committed more, which shows that a leader agrees with the replica. */
bool sh_divergence_admits(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_message *message);

/* `notice` is an INSTALL or REMOVED message, which would make this replica discard its log. Returns
 * the index at which the log must first be compared with the leader's, or 0 if no comparison is
 * needed. */
uint64_t sh_divergence_doubts(const struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice);
/* Compares this log with the records (`chunk`) fetched from the leader that sent `notice`, at the
 * index that sh_divergence_doubts returns. Sets divergence->agreed if they match, and
 * divergence->rival if they differ. If the chunk lacks that index, sets `agreed` if the leader's
 * log begins after the index, and otherwise neither field. */
void sh_divergence_compare(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice, const struct sh_message *chunk);

#endif
