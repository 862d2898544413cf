/*
 * recover.h - disaster recovery: turns one node's data into a new cluster when the other nodes are
 * permanently lost.
 *
 * A group that has lost its quorum elects no leader, even if a surviving log is complete. Recovery
 * declares all records in this node's logs committed, makes the node the only member of every
 * group, and makes it node 1 of a new cluster. The new cluster refuses nodes with data of the old
 * cluster, so a node that returns after all cannot cause a conflict; it must join with an empty
 * directory. The workers' declarations are kept. If the node has the meta group's log, then tokens,
 * the audit log, the tables (recover_tables.h) and the positions of process managers
 * (recover_positions.h) are kept too.
 *
 * Commands that other nodes acknowledged, but that had not reached this node, are lost. Lost
 * commands that came from runs are sent again (recover_runs.h).
 *
 * Threads: no other thread or process may use the store.
 * Source:  etcd's --force-new-cluster.
 */
#ifndef SHARDING_RECOVER_RECOVER_H
#define SHARDING_RECOVER_RECOVER_H

#include "sharding/recover/recover_access.h"
#include "sharding/recover/recover_runs.h"
#include "sharding/recover/recover_together.h"
#include "sharding/region/self.h"

struct sh_recovered {
	char cluster[SH_ID_CHARS + 1]; /* id of the new cluster; empty if nothing was changed */
	uint32_t shard_count;
	uint64_t records; /* number of log records that were kept */
	/* Malloc'd list of the shards of which this node has no complete replica. */
	uint32_t *missing;
	uint32_t missing_count;
	struct sh_torn torn; /* partly lost transactions; the caller clears torn.listed */
	struct sh_recovered_runs runs;
	uint32_t paused_inlets;
};

/* Recovers the store in one synced batch, so that either everything changes or nothing does. If
 * shards are missing, they start empty when accept_missing is true; otherwise the function returns
 * RT_E_NOTFOUND. Returns RT_E_CORRUPT, with the shard in info, if a replica is damaged. */
rt_err sh_recover(struct ps_store *store, bool accept_missing, struct sh_recovered *out,
	struct rt_errinfo *info);
struct ps_pid_table;
struct sh_restored {
	bool (*is_erased)(void *arg, struct rt_bytes pid); /* see recover_runs.h */
	void *arg;
	/* for each shard, the changes that suspend restored timers and effects, to append to its
	 * log */
	const struct rt_byte_list *rows;
	/* The meta group's log in a later backup, from which the tokens, the audit log and the
	 * erasure receipts are taken. later.read is NULL if there is no such backup. */
	struct sh_meta_source later;
	const struct ps_pid_table *untold; /* see sh_tables_records (recover_tables.h) */
	bool precedes_erasure; /* An erasure or a redaction follows the restore point. */
};
/* Like sh_recover with accept_missing, for a restored backup. */
rt_err sh_recover_restored(struct ps_store *store, const struct sh_restored *restored,
	struct sh_recovered *out, struct rt_errinfo *info);

#endif
