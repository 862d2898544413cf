/*
 * sweeps.h - plans the sweeps of the shards that one thread leads, and writes them to their logs.
 * docs/removing.md describes what a sweep removes, and docs/storage.md how it is applied.
 *
 * One shard is planned at a time. If its leadership ends, the plan is dropped; the records that it
 * has written then have no effect.
 *
 * Threads: call ac_sweeps_new and ac_sweeps_free while the shard thread is not running, and
 *          everything else on that thread.
 */
#ifndef ACTORS_SWEEP_SWEEPS_H
#define ACTORS_SWEEP_SWEEPS_H

#include "actors/call/sweep_calls.h"
#include "actors/entity/shard.h"

struct ac_sweeps;

struct ac_sweeps_options {
	struct ac_host *host;
	uint32_t shard_count;
	uint32_t (*shard_of)(uint64_t hash, uint32_t shard_count);
	/* Returns false if leadership is about to move, so that nothing may be written. */
	bool (*is_open)(const struct ac_shard *shard);
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

struct ac_sweeps *ac_sweeps_new(const struct ac_sweeps_options *options);
/* Call ac_sweeps_leave for every shard first. Does nothing if `sweeps` is NULL. */
void ac_sweeps_free(struct ac_sweeps *sweeps);

/* Handles the command Start or the query Status for a shard that this node leads. The response is a
 * Shard message of proto/sweeps.proto. */
void ac_sweeps_call(struct ac_sweeps *sweeps, struct ac_shard *shard, struct ac_call *call);
/* Drops the shard's plan, because this node no longer leads it. */
void ac_sweeps_leave(struct ac_sweeps *sweeps, const struct ac_shard *shard);

/* Returns the number of entities that each shard's last sweep has skipped, plus the number of those
 * sweeps that have failed. */
uint64_t ac_sweeps_missed(const struct ac_sweeps *sweeps);

#endif
