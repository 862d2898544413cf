/* node_calls.h - what a service needs besides node.h, if it only submits calls and responds to
 * them. Such a service does not see struct sh_node. */
#ifndef SHARDING_NODE_NODE_CALLS_H
#define SHARDING_NODE_NODE_CALLS_H

#include "sharding/node/node.h"

const struct ac_registry *sh_node_registry(const struct sh_node *node);
/* Completes an admitted call: runs its `done`, and stops counting it as in flight. */
void sh_node_answered(struct sh_node *node, struct ac_call *call);
/* Returns the unpacked reply of a completed call, to be freed with protobuf-c, or NULL if the call
 * failed or its reply is malformed. */
void *sh_node_unpack_reply(
	const struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
/* Reads the cluster's current catalog. `done` runs once, on any thread; sure is false if the
 * catalog could not be read. */
void sh_catalog_refresh(void *node, void (*done)(void *arg, bool sure), void *arg);

#endif
