/*
 * offset_tracker.h - tracks the offset that one instance of a projection has reached in each shard.
 * It does no I/O.
 *
 * It also tracks holds: a shard is held back while its next record depends on events that the view
 * does not have yet (causes.h).
 *
 * Invariant: applied >= stored. The records between the two are in the open transaction, or were
 *            filtered out since the last commit. A page is usable for a shard only if it continues
 *            from the shard's offset without a gap. A page that was requested before the shard was
 *            held back or given to another instance is not usable.
 *
 * Threads: not thread-safe.
 * Memory:  170 bytes for each shard.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_OFFSET_TRACKER_H
#define ACTORS_CONSUMER_PROJECTION_OFFSET_TRACKER_H

#include <stdint.h>

#include "actors/consumer/feed/causes.h"
#include "actors/consumer/feed/page.h"
#include "proto/json.h"

struct ac_projection_hold {
	/* the shard's next record waits for its cause; always false for a shard that another
	 * instance of the projection writes */
	bool held;
	/* What the shard's last held-back record waits for (its cause). If another instance of the
	 * projection writes the shard: what the shard's next record waited for when it was last
	 * read. */
	struct ac_cause_wait wait;
	uint64_t since_ns;
	/* If another instance of the projection writes the shard: the earliest time to read the
	 * shard's next record again, to see what that record waits for. */
	uint64_t inspect_ns;
};

struct ac_projection_tracker {
	uint32_t count;
	bool *mine;
	/* For each shard, the offset up to which all records are in the view, in the open
	 * transaction, or filtered out. */
	uint64_t *applied;
	/* The value of `applied` when the open transaction began. */
	uint64_t *begun;
	uint64_t *stored; /* the offsets committed in the database */
	/* The history marks of `applied` (proto/position.h); 0 if not known. */
	uint32_t *marks;
	/* the history marks (proto/position.h) that are committed in the database */
	uint32_t *marked;
	/* The committed offsets of the shards that other instances write, as last read. */
	uint64_t *others;
	struct ac_projection_hold *holds;
	uint32_t held;  /* the number of shards whose next record waits for its causes */
	uint64_t *ends; /* the feed's end as last read; the leaders may have more */
	struct ac_cause_absence *absences;
	struct ac_causes causes; /* points to the tracker, which therefore must not move */
};

/* Parses a feed's position token, or a list SHARD:OFFSET,..., into offsets[0..count). Returns false
 * if the text is neither. */
bool ac_projection_parse_position(uint32_t count, const char *text, uint64_t *offsets);
/* Parses the position that a query names into a malloc'd array, or returns RT_E_INVAL. */
rt_err ac_projection_wanted_position(
	uint32_t count, const char *text, uint64_t **out, struct rt_errinfo *info);
/* Appends a position as a JSON string. */
void ac_projection_put_position(struct pr_buffer *out, const uint64_t *offsets, uint32_t count);

/* `name` is the projection's, and must outlive the tracker. */
void ac_projection_tracker_init(
	struct ac_projection_tracker *tracker, const char *name, uint32_t count);
void ac_projection_tracker_done(struct ac_projection_tracker *tracker);

/* Resets the tracker to the database's offsets and marks (which may be NULL), and lifts all holds.
 * `mine` flags the shards that this instance writes. */
void ac_projection_tracker_restart(struct ac_projection_tracker *tracker, const uint64_t *offsets,
	const uint32_t *marks, const bool *mine);
/* Updates the shards' history marks (proto/position.h) before the feed page from `from` to `upto`
 * is applied. `marks` are the marks at `upto`. If a shard's mark differs from its mark at `from`,
 * it is unknown which history the offsets in between belong to. */
void ac_projection_tracker_mark(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks);
void ac_projection_tracker_begin(struct ac_projection_tracker *tracker);
/* Returns to the offsets at which the transaction began, after a rollback. Unblocks all shards that
 * wait for a cause; they block again when their records are applied again. */
void ac_projection_tracker_rewind(struct ac_projection_tracker *tracker);

/* Returns true if this shard's records may be applied from a page that was requested at position
 * `from`: the shard belongs to this instance, is not held back, and the page leaves no gap. */
static inline bool ac_projection_tracker_usable(
	const struct ac_projection_tracker *tracker, const uint64_t *from, uint32_t shard)
{
	return tracker->mine[shard] && !tracker->holds[shard].held &&
	       from[shard] <= tracker->applied[shard];
}
/* Advances to the page's end `upto` every shard for which ac_projection_tracker_usable is true.
 * Call it once the page's records are applied or filtered out. `marks` are the history marks of
 * `upto`, or NULL. */
void ac_projection_tracker_page_done(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks);
/* Computes in `out` the position from which to request the next page, assuming that the page from
 * `from` to `upto` will be applied. `from` is NULL if no page is pending. */
void ac_projection_tracker_next(const struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, uint64_t *out);

/* Returns true if the record that begins with `first`, which is its shard's next one, may be
 * applied. Otherwise holds the shard back. */
bool ac_projection_tracker_admit(struct ac_projection_tracker *tracker,
	const struct ac_projection_event *first, uint64_t now_ns);
/* Notes which causes the next record of a shard waits for, when another instance of the projection
 * applies that shard. Cycles of causes through that shard can then be found. */
void ac_projection_tracker_note_foreign(
	struct ac_projection_tracker *tracker, const struct ac_projection_event *first);
/* Returns the cause, an event that the shard's next record depends on, if the shard has waited for
 * it beyond the time limit and it is not known whether that event exists. Otherwise returns
 * NULL. */
const struct pr_shard_offset *ac_projection_tracker_doubtful(
	const struct ac_projection_tracker *tracker, uint32_t shard, uint64_t now_ms);
/* Lets each blocked shard continue if the event that it waits for is in the view, does not exist or
 * was given up. Returns how many. A record with further dependencies may block its shard again. */
uint32_t ac_projection_tracker_release(struct ac_projection_tracker *tracker);
/* Lets all blocked shards continue without the events that they wait for. Returns how many. */
uint32_t ac_projection_tracker_ignore(struct ac_projection_tracker *tracker);
/* Returns true if a blocked shard waits for a cause in a shard whose events another instance of the
 * projection applies. */
bool ac_projection_tracker_waits_for_others(const struct ac_projection_tracker *tracker);
/* ac_projection_tracker_moved returns true if this instance has an offset or mark of the shard that
 * is not committed yet; ac_projection_tracker_dirty returns true if that holds for any shard. */
bool ac_projection_tracker_moved(const struct ac_projection_tracker *tracker, uint32_t shard);
bool ac_projection_tracker_dirty(const struct ac_projection_tracker *tracker);
/* Records that the current offsets and marks have been committed to the database. */
void ac_projection_tracker_store(struct ac_projection_tracker *tracker);

#endif
