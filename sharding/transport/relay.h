/*
 * relay.h - carries frames around a broken link, through a third node that reaches both ends.
 *
 * A node that cannot connect to a member sends it probes through the other nodes. Once the member
 * has responded for a few ticks, it counts as reachable again, and all frames for it take that
 * route, each on its usual lane (the connection for one kind of traffic). So Raft, calls, feeds and
 * reports need not know about broken links.
 *
 * A third node forwards only frames that it got from the origin itself, and only over a direct
 * connection, so there are no loops. Releases before 0.18.0 ignore probes, so nothing is relayed to
 * them.
 *
 * Moving the leaders away from a broken link instead would leave a replica behind.
 *
 * Threads: any thread may send through the struct sh_wire that sh_relay_wire returns. The other
 *          functions must not run concurrently.
 * Order:   a change of route is reported as a disconnect and a reconnect, because frames on the old
 *          route may be lost or overtaken. No frame is sent twice.
 * Limits:  a relayed frame is not compressed, and has at most SH_FRAME_MAX - SH_RELAY_HEAD bytes.
 * Failure: the third node silently drops frames that it cannot send at once.
 */
#ifndef SHARDING_TRANSPORT_RELAY_H
#define SHARDING_TRANSPORT_RELAY_H

#include "sharding/transport/wire.h"

#define SH_RELAY_TICK_MS 250u
#define SH_RELAY_HEAD    26u

struct sh_relay;

struct sh_relay_options {
	uint64_t node, instance; /* ids of this node and of its process */
	struct sh_wire direct;
	/* Returns true if relayed frames from this process of the node are accepted. A node that
	 * was refused must not get in through a relay. */
	bool (*admits)(void *arg, uint64_t node, uint64_t instance);
	/* Reports that a node became reachable, directly or through a relay, or unreachable. */
	void (*changed)(void *arg, uint64_t node, bool up);
	void *arg;
};

struct sh_relay *sh_relay_new(const struct sh_relay_options *options);
void sh_relay_free(struct sh_relay *relay); /* NULL is a no-op */
/* Returns the interface for sending frames (struct sh_wire) that callers use instead of the
 * transport's own, so that their frames can be relayed. It lives as long as the relay. */
const struct sh_wire *sh_relay_wire(const struct sh_relay *relay);

/* Call it when a direct connection goes up or down. It passes the change on to `changed`. */
void sh_relay_changed(struct sh_relay *relay, uint64_t node, bool up);
/* Call it for each received frame. Returns true if the caller must deliver the frame. For a relayed
 * frame, *from is then the origin, and *frame is the part that the origin sent. */
bool sh_relay_receive(
	struct sh_relay *relay, enum sh_lane lane, uint64_t *from, struct rt_bytes *frame);
/* Call it every SH_RELAY_TICK_MS, with the other members of the cluster. */
void sh_relay_tick(struct sh_relay *relay, const uint64_t *members, uint32_t count);

#endif
