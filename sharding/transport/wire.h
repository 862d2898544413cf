/*
 * wire.h - the interface through which shards send frames to other nodes. The transport implements
 * it, and so does the simulator's network.
 */
#ifndef SHARDING_TRANSPORT_WIRE_H
#define SHARDING_TRANSPORT_WIRE_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* A lane is a separate connection to each peer, so that one kind of traffic never queues behind
 * another. */
enum sh_lane {
	SH_LANE_RAFT, /* Raft messages (peer.proto) */
	SH_LANE_CALL, /* forwarded calls and responses, cluster tables and reports (outgoing.h) */
	SH_LANE_BULK, /* snapshot installs: peer.proto messages with many records */
	SH_LANES
};

struct sh_wire {
	/* Sends a copy of the frame to a node. Returns RT_E_CLOSED if the node is not connected,
	 * and RT_E_FULL if the send queue is full. */
	rt_err (*send)(void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame);
	/* Like `send`, for a frame that is worth compressing. May be NULL. */
	rt_err (*send_compressed)(
		void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame);
	/* Returns true if the node is connected, so that a frame could reach it. */
	bool (*up)(void *arg, uint64_t node);
	/* `via` returns the node that relays frames to `node`, or 0 if the direct connection is not
	 * broken. `relays` returns true if other nodes reach each other through this node
	 * (relay.h). Both may be NULL. */
	uint64_t (*via)(void *arg, uint64_t node);
	bool (*relays)(void *arg);
	void *arg;
};

#endif
