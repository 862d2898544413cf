/*
 * quorum.h - decides whether every Raft group keeps a caught-up majority when one node is stopped.
 *
 * One cluster status is not enough: its reports may be older than a crash or a restart, and under
 * load every follower lacks the newest records. So the check compares two statuses. A replica
 * counts if its leader has heard from it since the earlier status, and it has all records that were
 * committed then.
 *
 * Threads: any. The functions do no I/O.
 */
#ifndef CMD_TROUPE_CLUSTER_QUORUM_H
#define CMD_TROUPE_CLUSTER_QUORUM_H

#include "cmd/troupe/cluster/topology.h"
#include "proto/json.h"

/* A coordinator of an earlier version does not report when a leader last heard from a replica. With
 * such a coordinator, the two statuses must be at least this far apart. By then it has dropped
 * every report from before the earlier status. */
#define TR_QUORUM_OLD_COORDINATOR_MS 2500u

struct tr_quorum_evidence {
	const struct tr_topology *earlier, *later;
	/* The time between receiving the cluster status `earlier` and requesting the status
	 * `later`. */
	uint64_t elapsed_ms;
};

/* Returns true if the node may be stopped; node 0 stands for any one node. Otherwise appends an
 * indented line for each reason to `reasons`. */
bool tr_quorum_survives(
	const struct tr_quorum_evidence *evidence, uint64_t node, struct pr_buffer *reasons);
/* Like tr_quorum_survives, for every member with this name. A node that has joined again with an
 * empty directory shares its name with its dead predecessor, so checking only one of them could
 * give the wrong result. */
bool tr_quorum_survives_name(
	const struct tr_quorum_evidence *evidence, const char *name, struct pr_buffer *reasons);

#endif
