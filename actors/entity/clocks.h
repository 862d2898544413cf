/*
 * clocks.h - what time it is, by this node's wall clock and those of the others: one that is wrong is
 * outvoted. docs/timers.md says what follows for users.
 *
 * A reading goes on with this node's monotonic clock, so a step of its own wall clock shows at once.
 * A frame that was long under way makes its sender's clock look behind, never ahead. Hence the
 * higher of two readings counts, and a clock that seems ahead is doubted later than one behind.
 *
 * Threads: one. Purity: times are given.
 */
#ifndef ACTORS_ENTITY_CLOCKS_H
#define ACTORS_ENTITY_CLOCKS_H

#include <stdbool.h>
#include <stdint.h>

#define AC_CLOCKS_MAX 64u

/* Unix milliseconds. The first three are the node's own while that agrees with the others. */
struct ac_time {
	uint64_t wall_ms;     /* the time of commands */
	uint64_t earliest_ms; /* it is no earlier: timers fire by this; 0: not known for a moment */
	uint64_t latest_ms;   /* it is no later: `after` counts from this */
	/* If the middle clock is over a minute from every other, the next one ahead of it; else 0. */
	uint64_t rival_ms;
};

/* All zero: a node alone. */
struct ac_clocks {
	struct ac_reading {
		uint64_t node, since_ms;
		int64_t lead_ms, before_ms; /* its wall clock less the monotonic one here */
	} readings[AC_CLOCKS_MAX];
	int64_t leads_ms[AC_CLOCKS_MAX]; /* that count, ascending */
	uint32_t count;
	uint64_t unsure_until_ms;
};

/* now_ms: of the monotonic clock. */
void ac_clocks_heard(struct ac_clocks *clocks, uint64_t node, uint64_t wall_ms, uint64_t now_ms);
/* A node can be reached; it is about to tell its time, unless it is of an older release. */
void ac_clocks_expect(struct ac_clocks *clocks, uint64_t now_ms);
/* Of nodes that have been silent for ten minutes. */
void ac_clocks_forget(struct ac_clocks *clocks, uint64_t now_ms);
struct ac_time ac_clocks_time(const struct ac_clocks *clocks, uint64_t own_ms, uint64_t now_ms);

#endif
