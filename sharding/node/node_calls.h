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
/* Responds to an admitted call with OK and the JSON text, whose memory the call takes over. */
void sh_node_answer_json(struct sh_node *node, struct ac_call *call, const struct pr_buffer *json);
/* Reads the cluster's current catalog. `done` runs once, on any thread; sure is false if the
 * catalog could not be read. */
void sh_catalog_refresh(void *node, void (*done)(void *arg, bool sure), void *arg);

/* One call that is sent to several shards at once. */
struct sh_fanout {
	/* The caller sets these fields. `done` runs on the thread that gets the last response. */
	uint32_t first, count; /* the shards to call */
	void (*done)(struct sh_fanout *fanout);

	struct sh_fanout_part {
		/* must be first: a pointer to it is cast to its sh_fanout_part */
		struct ac_call call;
		struct sh_fanout *fanout;
		char id[12];
		/* For the caller's use while it merges the shards' replies: this shard's unpacked
		 * reply, and how many of its items are merged so far. */
		void *reply;
		size_t taken;
	} *parts;
	struct rt_bytes payload;
	_Atomic uint32_t left;
};
/* Sends `in` to each shard, with the shard's number as its id. Takes ownership of in.payload. */
void sh_fanout_send(
	struct sh_fanout *fanout, struct sh_node *node, struct pr_call in, uint64_t deadline_ms);
/* Frees the payload, and each shard's response and unpacked reply. */
void sh_fanout_done(struct sh_fanout *fanout);

#endif
