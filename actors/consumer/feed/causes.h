/*
 * causes.h - decides how long a record waits for its causes, the events that its `depends_on`
 * names. Views in the node and projections in workers share these rules
 * (docs/rebuilding.md#behaviour).
 *
 * A record waits without limit for a cause that exists. `depends_on` is never validated, so a
 * record stops waiting for a cause that still does not exist after a time limit, or that in turn
 * waits for the record.
 *
 * The end of the feed does not prove that a cause is absent, because a node reads its own replica,
 * which may lag. Only the shard's leader knows: it fails a read that starts at an absent offset
 * with GONE.
 *
 * Threads: not thread-safe. No function does I/O, except for logging.
 */
#ifndef ACTORS_CONSUMER_FEED_CAUSES_H
#define ACTORS_CONSUMER_FEED_CAUSES_H

#include "proto/shard_offsets.h"

#define AC_CAUSE_WAIT_MS   5000u /* default time to wait for a cause that does not exist */
#define AC_CAUSE_CYCLES_MS 100u  /* interval between searches for cycles */

/* The state of one record's wait. */
struct ac_cause_wait {
	struct pr_shard_offset place; /* the record's shard and offset */
	uint64_t time_ms;             /* the record's timestamp */
	/* The Unix time from which the wait's time limit counts: the record's timestamp, or the
	 * start of the wait if that is earlier. */
	uint64_t born_ms;
	uint64_t ignored;               /* a bit for each cause that is no longer waited for */
	struct pr_shard_offset awaited; /* the cause that was last waited for; offset 0 if none */
	uint32_t awaited_index;
	bool is_silent; /* do not log about this wait, because another process applies the record */
};

/* The last report from a shard's leader that no record had this offset, at the Unix time seen_ms.
 * seen_ms is 0 if there was no such report. */
struct ac_cause_absence {
	uint64_t offset, seen_ms;
};

static inline bool ac_cause_is_absent(
	struct ac_cause_absence absence, struct pr_shard_offset cause, uint64_t due_ms)
{
	return absence.seen_ms >= due_ms && absence.offset <= cause.offset;
}

/* The callbacks through which the functions below inspect a projection's progress. Each is passed
 * `arg`. */
struct ac_causes {
	const char *name; /* the projection's name */
	uint32_t shard_count;
	void *arg;
	/* Returns the offset up to which the shard's events are applied. */
	uint64_t (*reached)(void *arg, uint32_t shard);
	/* Returns true if a check at the Unix time due_ms or later has found that the cause's
	 * record does not exist. */
	bool (*is_missing)(void *arg, struct pr_shard_offset cause, uint64_t due_ms);
	/* Returns the wait state of the shard's next record, or NULL if there is none. */
	struct ac_cause_wait *(*next_in)(void *arg, uint32_t shard);
};

struct ac_cause_wait ac_cause_wait_begin(struct pr_shard_offset place, uint64_t time_ms);
/* Stops the record from waiting for any of its causes, for an operator's `skip`. */
void ac_cause_wait_skip(struct ac_cause_wait *wait);

/* Returns true if the record need not wait for any of its causes, and so may be applied. Otherwise
 * wait->awaited is the cause that it waits for. */
bool ac_causes_met(const struct ac_causes *causes, struct ac_cause_wait *wait,
	struct rt_bytes depends_on, uint32_t limit_ms);
/* Returns the wait state of the shard's next record if that record lacks a cause, or else NULL. */
struct ac_cause_wait *ac_causes_waiting_in(const struct ac_causes *causes, uint32_t shard);
/* Finds the cycles of shards that wait for each other, and releases the oldest record of each. */
void ac_causes_break_cycles(const struct ac_causes *causes);

#endif
