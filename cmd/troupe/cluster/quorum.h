/*
 * quorum.h - decides whether every group keeps a caught-up majority when one node is stopped.
 *
 * One status cannot tell: its reports may be older than a crash or a restart, and under load every
 * follower lacks the newest records. So the check compares two statuses. A replica counts if its
 * leader has heard from it since the earlier status, and it has all that was committed then.
 *
 * Threads: any. It does no I/O.
 */
#ifndef CMD_TROUPE_CLUSTER_QUORUM_H
#define CMD_TROUPE_CLUSTER_QUORUM_H

#include "cmd/troupe/cluster/topology.h"
#include "proto/json.h"

/* A coordinator of an earlier release does not say when a leader heard from a replica. Its status
 * counts only after this long, when it has dropped every report from before the earlier status. */
#define TR_QUORUM_OLD_COORDINATOR_MS 2500u

struct tr_quorum_evidence {
	const struct tr_topology *earlier, *later;
	/* From the arrival of the earlier status to the request for the later one. */
	uint64_t elapsed_ms;
};

/* Returns true if the node may be stopped; node 0 stands for any one node. Otherwise appends an
 * indented line for each reason to `reasons`. */
bool tr_quorum_survives(
	const struct tr_quorum_evidence *evidence, uint64_t node, struct pr_buffer *reasons);
/* The same for every member of that name. A node that has joined again with an empty directory
 * shares its name with its dead predecessor, and a "yes" for that one says nothing of it. */
bool tr_quorum_survives_name(
	const struct tr_quorum_evidence *evidence, const char *name, struct pr_buffer *reasons);

#endif
