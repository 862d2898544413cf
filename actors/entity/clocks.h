/*
 * clocks.h - estimates the current time from this node's wall clock and those of its peers, so that
 * a wrong clock is outvoted. docs/timers.md describes the consequences for users.
 *
 * A peer's reading is advanced by this node's monotonic clock, so a step of this node's own wall
 * clock is noticed at once. A delayed frame makes its sender's clock look behind, never ahead. So
 * the higher of two readings is used, and this node's clock is trusted further when it seems ahead
 * than when it seems behind.
 *
 * The last reading of a node that falls silent or leaves counts for ten minutes. A node that has
 * just started uses its own clock until it hears another, and fires no timers for up to 2 s
 * meanwhile, which affects only shards with a single replica.
 *
 * Threads: not thread-safe.
 * Purity:  reads no clock; the caller passes the times in.
 */
#ifndef ACTORS_ENTITY_CLOCKS_H
#define ACTORS_ENTITY_CLOCKS_H

#include <stdint.h>

#define AC_CLOCKS_MAX 64u

/* The cluster's estimate of the time, in Unix milliseconds. The first three fields equal this
 * node's wall clock while that agrees with the other nodes. */
struct ac_time {
	uint64_t wall_ms; /* the timestamp for commands */
	/* Lower bound of the true time, by which timers fire; 0 while it is briefly unknown. */
	uint64_t earliest_ms;
	/* upper bound of the true time; a timer's delay (`after`) is added to this */
	uint64_t latest_ms;
	/* If the median of the nodes' clocks is more than a minute away from every other clock, it
	 * may be wrong. This is then the time on the nearest clock that is ahead of the median.
	 * Otherwise 0. */
	uint64_t rival_ms;
};

/* The latest readings of the peers' clocks. A zeroed struct describes a node without peers. */
struct ac_clocks {
	struct ac_reading {
		uint64_t node, since_ms;
		/* The peer's wall clock minus this node's monotonic clock: the largest value
		 * measured in the current time window (WINDOW_MS in clocks.c), and in the previous
		 * one. */
		int64_t lead_ms, before_ms;
	} readings[AC_CLOCKS_MAX];
	/* For each peer, the larger of its lead_ms and before_ms; sorted in ascending order. */
	int64_t leads_ms[AC_CLOCKS_MAX];
	uint32_t count;
	uint64_t unsure_until_ms;
};

/* Records that `node` has reported the wall-clock time `wall_ms`. `now_ms` is this node's monotonic
 * time. */
void ac_clocks_heard(struct ac_clocks *clocks, uint64_t node, uint64_t wall_ms, uint64_t now_ms);
/* Notes that a peer has become reachable and will soon report its time, unless it runs an older
 * version. If no peer's time is known yet, ac_time.earliest_ms is 0 (unknown) for up to two
 * seconds, so that timers wait for the report. */
void ac_clocks_expect(struct ac_clocks *clocks, uint64_t now_ms);
/* Discards the readings of nodes that have been silent for ten minutes. */
void ac_clocks_forget(struct ac_clocks *clocks, uint64_t now_ms);
struct ac_time ac_clocks_time(const struct ac_clocks *clocks, uint64_t own_ms, uint64_t now_ms);

#endif
