/*
 * recover.h - lets one node's data go on as a cluster of its own when the other nodes are gone for
 * good.
 *
 * A group that lost its majority elects no leader, even if a log that is left is whole. This makes
 * the node's logs the truth: all of their records are committed, and the node is the only member of
 * every group, and node 1 of a new cluster. That cluster refuses nodes with data of the old one, so
 * none that comes back after all can disagree; they join anew with empty folders. What workers
 * declared is kept. If the node has the meta group's log, so are tokens, the audit trail and the
 * places of process managers (recover_positions.h).
 *
 * Lost is what other nodes acknowledged before this one had it.
 *
 * Threads: nobody else has the store open.
 * Source:  etcd's --force-new-cluster.
 */
#ifndef SHARDING_NODE_RECOVER_H
#define SHARDING_NODE_RECOVER_H

#include "sharding/node/self.h"

struct sh_recovered {
	char cluster[SH_ID_CHARS + 1]; /* the new one; "": nothing was changed */
	uint32_t shard_count;
	uint64_t records;  /* that were kept */
	uint32_t *missing; /* malloc'd: shards of which this node has no whole replica */
	uint32_t missing_count;
};

/* Changes everything in one synced batch, or nothing. Missing shards begin empty if accept_missing,
 * else the result is RT_E_NOTFOUND. RT_E_CORRUPT names the shard. */
RT_NODISCARD rt_err sh_recover(struct ps_store *store, bool accept_missing,
	struct sh_recovered *out, struct rt_errinfo *info);

#endif
