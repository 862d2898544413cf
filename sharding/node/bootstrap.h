/*
 * bootstrap.h - how a node without data comes into a cluster: it joins one, or founds one.
 *
 * Without `join` it founds one, unless nodes of another cluster call it as one of theirs: then it
 * has lost its data, and would be a second cluster beside the first. It is *stranded*: it waits for
 * an operator to decide, also after a restart (SH_STRANDED, a file in its folder).
 *
 * With `join` it asks these nodes to be taken in, for as long as it takes. If all of them are new
 * too, the first of the list founds the cluster, and the others join it. So all nodes can be given
 * the same list. Each node of it has to answer, since a silent one may have the cluster's data.
 *
 * Blocking: all of it; the node's `stopped` is called often.
 */
#ifndef SHARDING_NODE_BOOTSTRAP_H
#define SHARDING_NODE_BOOTSTRAP_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/peers.h"

#define SH_STRANDED "stranded" /* says why */

struct sh_node;

/* RT_OK: *joined has what the cluster said, freed with protobuf-c; NULL: this node founds one.
 * RT_E_CLOSED: stopped. RT_E_INVAL: refused, and why. */
RT_NODISCARD rt_err sh_bootstrap_run(
	struct sh_node *node, Troupe__Cluster__Joined **joined, struct rt_errinfo *info);
/* Waits until it is stopped: RT_E_CLOSED. why: NULL for what the file in the folder says. */
RT_NODISCARD rt_err sh_bootstrap_strand(struct sh_node *node, const char *why);

/* Writes down what happened, and what can be done, when a node of another cluster calls this one as
 * one of theirs. founded: this node has founded a cluster since; else it has no data. */
void sh_bootstrap_explain(const char *dir, const struct sh_foreign_node *who, bool founded,
	char *out, size_t capacity);

#endif
