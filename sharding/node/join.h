/*
 * join.h - asks a running cluster to take this node in.
 *
 * Threads:  one.
 * Blocking: only the end, up to 250 ms.
 */
#ifndef SHARDING_NODE_JOIN_H
#define SHARDING_NODE_JOIN_H

#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/node.h"

#define SH_ENTER_PURPOSE "troupe node enters" /* of Enter.proof */

struct sh_joining;

/* Borrowed until the end. */
struct sh_joiner {
	const char *urls; /* for clients, of any nodes of the cluster, with commas between */
	const char *key;  /* of this node; asking again with it gives the same node */
	const char *name;
	struct sh_node_keys keys;
	bool member; /* it is one, and asks for the authority alone */
};
RT_NODISCARD rt_err sh_joining_begin(
	const struct sh_joiner *who, struct sh_joining **out, struct rt_errinfo *info);
/* RT_E_AGAIN: no answer yet. RT_OK: *out is freed with protobuf-c, and an authority that came with it
 * was given to the keys. RT_E_INVAL: refused, and why. */
RT_NODISCARD rt_err sh_joining_poll(
	struct sh_joining *joining, Troupe__Cluster__Joined **out, struct rt_errinfo *info);
void sh_joining_end(struct sh_joining *joining); /* NULL is a no-op */

#endif
