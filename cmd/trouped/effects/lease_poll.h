/*
 * lease_poll.h - the talk with the leader of each shard: one Take at a time, which brings tasks and keeps
 * them this node's, and one Report at a time of those that have ended (proto/timers.proto).
 *
 * A shard gives few tasks of one destination, so that a dead one holds little here however many
 * shards there are. It is asked for more while that is too few to keep a destination busy.
 *
 * Threads: the loop's.
 * Limits:  TD_EFFECTS_BYTES, of which a task takes 4 KiB at least; memory_shares.h divides them. A task that
 *          has waited for 10 s is given back, since only its leader knows whether it was
 *          dropped meanwhile.
 */
#ifndef CMD_TROUPED_EFFECTS_LEASE_POLL_H
#define CMD_TROUPED_EFFECTS_LEASE_POLL_H

#include "cmd/trouped/effects/destinations.h"
#include "cmd/trouped/effects/transport.h"

struct td_lease_poll {
	/* Set by the owner. */
	struct td_transport *transport;
	struct td_destinations destinations; /* but for `ended` */

	uint64_t taker;
	struct td_polled_shard **shards;
	uint32_t shard_count, shard_cap;
	bool counted; /* that is all of them */
	uint32_t tasks;
	bool starved; /* a shard is not asked for lack of room */
	bool leaving;
	uint32_t failing; /* shards */
};

/* shard_count 0: shard 0 is asked for it. */
void td_lease_poll_open(struct td_lease_poll *poller, uint32_t shard_count);
/* Three steps to the end. stop: nothing is taken or begun any more. leave: all that is left is given
 * back. close: the loop has to run once more. */
void td_lease_poll_stop(struct td_lease_poll *poller);
void td_lease_poll_leave(struct td_lease_poll *poller);
void td_lease_poll_close(struct td_lease_poll *poller);
/* After stop: what was begun has been reported. After leave: the leaders have answered. */
bool td_lease_poll_is_idle(const struct td_lease_poll *poller);

#endif
