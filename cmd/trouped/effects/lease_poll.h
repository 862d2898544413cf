/*
 * lease_poll.h - leases effects from the leader of each shard, and reports their results
 * (proto/timers.proto).
 *
 * For each shard at most one Take call and one Report call are in flight. Take is a long poll that
 * fetches new tasks and renews the leases of those that the node holds. Report returns the results
 * of finished tasks.
 *
 * A shard hands out only a few tasks for each destination, so a dead destination occupies little
 * memory here however many shards there are. The node asks for more while that number is too small
 * to keep a destination busy.
 *
 * Threads:  the effects thread.
 * Limits:   TD_EFFECTS_BYTES, of which each task counts at least 4 KiB; memory_shares.h divides
 *           them. A task that has waited for 10 s is released, because only its leader knows
 *           whether it was dropped in the meantime.
 */
#ifndef CMD_TROUPED_EFFECTS_LEASE_POLL_H
#define CMD_TROUPED_EFFECTS_LEASE_POLL_H

#include "cmd/trouped/effects/destination_queues.h"
#include "cmd/trouped/effects/leader_transport.h"

struct td_lease_poll {
	/* The owner sets `transport` and `destinations`. */
	struct td_transport *transport;
	/* td_lease_poll_open sets the callback destinations.ended. */
	struct td_destinations destinations;

	uint64_t taker;
	struct td_polled_shard **shards;
	uint32_t shard_count, shard_cap;
	bool counted; /* shard_count is the cluster's real number of shards */
	uint32_t tasks;
	bool starved; /* a shard is not being polled for lack of memory */
	bool leaving;
	uint32_t failing; /* the number of calls to leaders that keep failing */
};

/* Starts polling all shards. If shard_count is 0, the number of shards is learned from shard 0. */
void td_lease_poll_open(struct td_lease_poll *poller, uint32_t shard_count);
/* Shut down in three steps. After stop, no task is leased or started. Leave releases all remaining
 * leases. After close, the loop must run once more. */
void td_lease_poll_stop(struct td_lease_poll *poller);
void td_lease_poll_leave(struct td_lease_poll *poller);
void td_lease_poll_close(struct td_lease_poll *poller);
/* After td_lease_poll_stop, returns true once the results of all started attempts have been
 * reported. After td_lease_poll_leave, returns true once the shards' leaders have responded to the
 * release of the leases. */
bool td_lease_poll_is_idle(const struct td_lease_poll *poller);

#endif
