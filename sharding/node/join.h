/*
 * join.h - the client side of joining: asks a running cluster to admit this node.
 *
 * Threads:  one.
 * Blocking: only sh_joining_end blocks, for up to 250 ms.
 */
#ifndef SHARDING_NODE_JOIN_H
#define SHARDING_NODE_JOIN_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/node.h"

#define SH_ENTER_PURPOSE "troupe node enters" /* the purpose string that is signed in Enter.proof */

struct sh_joining;

/* Describes the node that wants to join. The pointers are borrowed until sh_joining_end. */
struct sh_joiner {
	const char *urls; /* comma-separated client URLs of any nodes of the cluster */
	const char *key;  /* this node's key; a retry with the same key gets the same node id */
	const char *name;
	struct sh_node_keys keys;
	bool member; /* the node is already a member, and asks only for the cluster's CA */
};
rt_err sh_joining_begin(
	const struct sh_joiner *who, struct sh_joining **out, struct rt_errinfo *info);
/* Polls the request to join. Returns RT_E_AGAIN if there is no response yet, and RT_E_INVAL, with
 * the reason in info, if the cluster refused. On RT_OK the caller frees *out with protobuf-c, and a
 * CA that came with the response has been passed to keys.given. */
rt_err sh_joining_poll(
	struct sh_joining *joining, Troupe__Cluster__Joined **out, struct rt_errinfo *info);
/* Abandons the request and frees it; NULL is a no-op. */
void sh_joining_end(struct sh_joining *joining);

#endif
