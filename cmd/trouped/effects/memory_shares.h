/*
 * memory_shares.h - which effects the node takes from the leaders, so that no receiver uses up the memory
 * of the others. What the node does not take stays on the leaders' disks.
 *
 * An open breaker holds one effect, shortly before its probe, and a stalled path holds only those
 * in flight. Any other destination may hold 32 KiB, and beyond that a quarter of the free part of
 * a pool that all share.
 *
 * Threads: the loop's.
 */
#ifndef CMD_TROUPED_EFFECTS_MEMORY_SHARES_H
#define CMD_TROUPED_EFFECTS_MEMORY_SHARES_H

#include "cmd/trouped/effects/destinations.h"

/* The skips of one Take. The texts are borrowed until a task is added or removed. */
struct td_skips {
	Troupe__Timers__Skip *items, **pointers;
	size_t count, cap;
	size_t bytes, fields; /* of the Take so far, at most */
	uint32_t valid_ms;    /* the Take should wait no longer; UINT32_MAX: there are no skips */
};

/* Returns true if the node takes a task that a leader offers. */
bool td_shares_accept(struct td_destinations *all, const Troupe__Timers__Task *given);
/* Returns true if a waiting task should go back to its leader. */
bool td_shares_is_surplus(const struct td_task *task);
/* Returns true if probes wait because the memory for them is used up. */
bool td_shares_probes_wait(const struct td_destinations *all);

/* Lists what td_shares_accept would refuse from a shard, as far as it fits into a Take that also
 * names `holds` tickets. */
void td_skips_init(
	struct td_skips *skips, struct td_destinations *all, uint32_t shard, size_t holds);
void td_skips_done(struct td_skips *skips);

#endif
