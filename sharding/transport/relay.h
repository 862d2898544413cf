/*
 * relay.h - carries frames around a broken link, through a third node that reaches both ends.
 *
 * A node that cannot connect to a member sends it probes through the other nodes. Once the member
 * has answered for a moment, it counts as reachable again, and all frames for it take that way, each
 * on its lane. So Raft, calls, feeds and reports need not know about broken links.
 *
 * A third node passes on only what it got from the origin itself, and only over a direct
 * connection, so there are no loops. Releases before 0.18.0 ignore probes, and so get nothing else.
 *
 * Threads: any thread may use the wire. The other functions must not run concurrently.
 * Order:   a change of the way is reported like a broken connection and a new one, because frames
 *          on the old way may be lost or overtaken. No frame is sent twice.
 * Limits:  a relayed frame is not compressed, and must be SH_RELAY_HEAD below SH_FRAME_MAX.
 * Failure: the third node silently drops what it cannot send at once.
 */
#ifndef SHARDING_TRANSPORT_RELAY_H
#define SHARDING_TRANSPORT_RELAY_H

#include "sharding/transport/wire.h"

#define SH_RELAY_TICK_MS 250u
#define SH_RELAY_HEAD    26u

struct sh_relay;

struct sh_relay_options {
	uint64_t node, instance; /* this node, and its process */
	struct sh_wire direct;
	/* Returns true if frames of this process of the node may arrive through others. They must not
	 * get around a refusal. */
	bool (*admits)(void *arg, uint64_t node, uint64_t instance);
	/* Reports that a node became reachable by any way, or unreachable. */
	void (*changed)(void *arg, uint64_t node, bool up);
	void *arg;
};

struct sh_relay *sh_relay_new(const struct sh_relay_options *options);
void sh_relay_free(struct sh_relay *relay); /* NULL is a no-op */
/* Returns the wire to use instead of the direct one. It lives as long as the relay. */
const struct sh_wire *sh_relay_wire(const struct sh_relay *relay);

/* Takes each change of a direct connection, and passes it on to `changed`. */
void sh_relay_changed(struct sh_relay *relay, uint64_t node, bool up);
/* Takes each received frame. Returns true if the caller must deliver it; if it was relayed, *from
 * is then its origin, and *frame the part that the origin sent. */
bool sh_relay_receive(
	struct sh_relay *relay, enum sh_lane lane, uint64_t *from, struct rt_bytes *frame);
/* Call it every SH_RELAY_TICK_MS, with the other members of the cluster. */
void sh_relay_tick(struct sh_relay *relay, const uint64_t *members, uint32_t count);

#endif
