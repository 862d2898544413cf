/*
 * together.h - runs transactions: commands to several entities, of which all or none take effect.
 * docs/replication.md describes the protocol, and tests/spin/together.pml is its model.
 *
 * The protocol is a linear two-phase commit without a coordinator. The commands ("parts") form a
 * chain, sorted by entity, so transactions cannot deadlock. Each part but the last is decided,
 * locks its entity, and sends the rest of the chain on. The record of the last part is the commit.
 * The verdict (commit or abort) travels back along the chain, and releases the locks.
 *
 * Locks and verdicts are rows in the store (persistence/together.h), and a leader keeps all of its
 * shard's rows in memory.
 *
 * Command ids expire, so a shard asks the sender before it decides a part that it may have
 * forgotten.
 *
 * Threads: one struct for each shard thread. Call ac_together_new and ac_together_free while that
 *          thread is not running, and everything else on it.
 * Limits:  each shard bounds the number and bytes of its transactions; further ones get BUSY.
 */
#ifndef ACTORS_TOGETHER_TOGETHER_H
#define ACTORS_TOGETHER_TOGETHER_H

#include "actors/call/together_calls.h"
#include "actors/entity/shard.h"

struct ac_together;

struct ac_together_options {
	struct ac_host *host;
	uint32_t shard_count;
	uint32_t (*shard_of)(uint64_t hash, uint32_t shard_count);
	/* Returns false if the shard's leadership is about to move. Records that are not urgent,
	 * which clear the rows of verdicts that are no longer needed, must then wait. */
	bool (*is_open)(const struct ac_shard *shard);
	/* Called when a shard's rows have been read: ac_together_is_ready may now be true. */
	void (*loaded)(struct ac_shard *shard);
	/* Submits a call to any shard. The call's `done` runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *call);
	void *arg;
};

struct ac_together *ac_together_new(const struct ac_together_options *options);
void ac_together_free(struct ac_together *together); /* does nothing if `together` is NULL */

/* Returns true if the shard's stored locks and verdicts, up to `upto`, the end of its log, are in
 * memory. Otherwise starts to read them. The shard must not serve until this has returned true. */
bool ac_together_is_ready(struct ac_together *together, struct ac_shard *shard, uint64_t upto);
/* Call ac_together_lead right after ac_shard_lead, and ac_together_leave right before
 * ac_shard_drop. */
void ac_together_lead(struct ac_together *together, struct ac_shard *shard);
void ac_together_leave(struct ac_together *together, struct ac_shard *shard);
/* Cancels the thread's timer and requests. Call it after ac_together_leave for all its shards. */
void ac_together_stop(struct ac_together *together);

/* Handles a call of AC_BY_TOGETHER or AC_BY_LOCKS, for a shard that this node leads, and always
 * responds. A "$Together" must be valid, and addressed to its first part (sh_calls_check). */
void ac_together_call(struct ac_together *together, struct ac_shard *shard, struct ac_call *call);
/* Returns true if a transaction that began in this shard still owes its caller a response. */
bool ac_together_has_callers(const struct ac_together *together, const struct ac_shard *shard);

#define AC_LOCKS_LISTED 8u
/* Appends a JSON object with the thread's counters, and the oldest of the locks that have been held
 * for a second or more. */
void ac_together_add_status(const struct ac_together *together, struct pr_buffer *out);

#endif
