/*
 * sweeps.h - worlds in which an operator sweeps, and entities are deleted and expire.
 *
 * The truth of a shard is the model: it removes nothing. All other checks of a world go on, so the
 * accounts, timers and effects must come through every sweep unharmed.
 */
#ifndef TESTS_CLUSTERSIM_SWEEPS_H
#define TESTS_CLUSTERSIM_SWEEPS_H

#include "tests/clustersim/timed.h"

#define CS_TALLY       "tally"
#define CS_TALLIES     16u
#define CS_TALLY_SETS  "sets"  /* the `ref` of an Add that sets the entity's timer */
#define CS_TALLY_RINGS "rings" /* and of the Add that the timer sends */

extern const struct troupe_aggregate cs_tally_aggregate;

struct cs_tally {
	uint32_t shard;
	/* The entity after each of its events, over all its lives; [0] is before the first. */
	struct cs_tally_step {
		uint64_t seq, offset;
		int64_t balance;
		bool deleted;
	} * steps;
	size_t count, cap;
	uint64_t last_ms; /* time of its last event that is not a carry */
	uint64_t cut;     /* its records below this offset may go */
	bool skipped
		[CS_READERS]; /* the reader has missed an event since the last that it was shown */
	bool has_timer;
	bool freed; /* a sweep has removed its tombstone */
};

struct cs_sweeps {
	struct cs_tally tallies[CS_TALLIES];
	uint32_t tally_count;
	struct cs_tally_read {
		uint32_t tally;
		size_t least; /* the oldest step that it may show */
		uint64_t seq;
		int64_t balance;
		bool found, answered;
	} * reads;
	size_t read_count, read_cap;
	uint32_t asking; /* calls without a response */
	uint64_t keep_ms, idle_ms;
	bool carries_wrongly;
	bool holds; /* reader 0 counts as a process manager */
	/* For the last sweep of each shard: the truth's length before it, and whether it is planned. */
	uint64_t final_upto[CS_SHARDS];
	bool final_sent[CS_SHARDS], final_done[CS_SHARDS];
	uint64_t ids;
};

/* ---- sweep_model.c ---- */
/* Returns NULL if the pid is not a tally's. */
struct cs_tally *cs_tally_of(const struct cs *cs, struct rt_bytes pid);
void cs_sweep_model_check(struct cs *cs); /* in the end */

#endif
