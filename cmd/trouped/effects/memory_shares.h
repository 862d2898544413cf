/*
 * memory_shares.h - decides which effects the node leases, so that no receiver uses up the memory
 * of the others. Effects that the node does not lease stay on the leaders' disks.
 *
 * For a URL with an open circuit breaker, the node holds one effect, shortly before the probe. For
 * a URL prefix at which requests hang, it holds only the effects in flight. Any other destination
 * may use 32 KiB, and beyond that a quarter of the free part of a pool that all destinations share.
 *
 * Threads:  the effects thread.
 */
#ifndef CMD_TROUPED_EFFECTS_MEMORY_SHARES_H
#define CMD_TROUPED_EFFECTS_MEMORY_SHARES_H

#include "cmd/trouped/effects/destination_queues.h"

/* The destinations and paths that one Take call asks the leader to skip. The strings are borrowed
 * until a task is added or removed. */
struct td_skips {
	Troupe__Timers__Skip *items, **pointers;
	size_t count, cap;
	/* upper bounds for the encoded size and the number of protobuf fields of the Take call,
	 * with the items so far */
	size_t bytes, fields;
	/* How long the long poll for effects (Take) may wait before this list must be recomputed;
	 * UINT32_MAX if the list is empty. */
	uint32_t valid_ms;
};

/* Returns true if the node should accept a task that a leader offers. */
bool td_shares_accept(struct td_destinations *all, const Troupe__Timers__Task *given);
/* Returns true if a waiting task should be given back to its shard's leader, because requests to
 * its URL hang or their circuit breaker is open. One task is kept as the breaker's probe. */
bool td_shares_is_surplus(const struct td_task *task);
/* Returns true if circuit breaker probes must wait because the memory for them is used up. */
bool td_shares_probes_wait(const struct td_destinations *all);

/* Lists the destinations and URL prefixes whose effects td_shares_accept would refuse from a shard,
 * so that the shard can skip them. The list is cut to fit into one poll for effects (the call Take)
 * that also renews `holds` leases. */
void td_skips_init(
	struct td_skips *skips, struct td_destinations *all, uint32_t shard, size_t holds);
void td_skips_done(struct td_skips *skips);

#endif
