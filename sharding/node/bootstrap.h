/*
 * bootstrap.h - brings a node without data into a cluster, by joining an existing cluster or
 * founding a new one.
 *
 * Without the option `join` the node founds a cluster, unless nodes of another cluster dial it as
 * one of their members. In that case it has lost its data, and would start a second cluster beside
 * the first. It is then *stranded*: it waits for an operator's decision, even across restarts (the
 * file SH_STRANDED in its data directory).
 *
 * With `join` the node asks the listed nodes to admit it, for as long as that takes. If all of them
 * are new too, the first in the list founds the cluster and the others join it, so every node can
 * be given the same list. Every listed node must respond before that, since a silent node may have
 * the cluster's data.
 *
 * Blocking: sh_bootstrap_run and sh_bootstrap_strand block, and poll the node's `stopped` callback
 *           often.
 */
#ifndef SHARDING_NODE_BOOTSTRAP_H
#define SHARDING_NODE_BOOTSTRAP_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/peers.h"

/* Name of the file in the data directory that says why the node is stranded: it has no data, but an
 * existing cluster dials it as a member, so it waits for an operator's decision. */
#define SH_STRANDED "stranded"

struct sh_node;

/* Joins a cluster, or decides to found one. On RT_OK, *joined is the cluster's reply, which the
 * caller frees with protobuf-c, or NULL if this node is to found the cluster. Returns RT_E_CLOSED
 * if the node was stopped, and RT_E_INVAL, with the reason in info, if the cluster refused it. */
rt_err sh_bootstrap_run(
	struct sh_node *node, Troupe__Cluster__Joined **joined, struct rt_errinfo *info);
/* Marks the node as stranded (it has lost its data, and waits for an operator), and blocks until
 * the node is stopped; then returns RT_E_CLOSED. `why` is the reason given to callers, or NULL to
 * use the text of the file SH_STRANDED. */
rt_err sh_bootstrap_strand(struct sh_node *node, const char *why);

/* Writes a message for the operator to out: the node `who` of another cluster has dialled this node
 * as its member `wanted`, and what can be done about it. */
void sh_bootstrap_explain(const struct sh_node *node, const struct sh_identity *who,
	uint64_t wanted, char *out, size_t capacity);

#endif
