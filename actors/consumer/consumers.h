/*
 * consumers.h - feeds the process managers and projections that workers run (proto/consumers.proto).
 *
 * The service runs at the leader of the meta group. It reads the feed, decides which worker gets
 * which event and when, retries, and keeps positions. Sessions and queued events live in memory and
 * end with the leadership. Two nodes that both believe to lead do no harm: command ids make a
 * process manager's commands take effect once, and the stored position fences a projection.
 *
 * Threads: new and free before the worker runs or after it has stopped; all else on the worker.
 * Cost:    none before the first call, and no timer while there is no consumer.
 */
#ifndef ACTORS_CONSUMER_CONSUMERS_H
#define ACTORS_CONSUMER_CONSUMERS_H

#include "actors/contract/call.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/registry.h"

struct ac_consumers;

struct ac_consumers_options {
	const struct ac_registry *registry;
	struct rt_thread *thread; /* of the meta group */
	uint32_t shard_count;
	uint64_t seed; /* of session ids */
	/* A chain of calls; done of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	/* Hands back a call of ac_consumers_call, on the worker. */
	void (*answered)(void *arg, struct ac_call *call);
	/* The offset up to which the meta group has committed at this node. */
	uint64_t (*meta_offset)(void *arg);
	void *arg;
};

struct ac_consumers *ac_consumers_new(const struct ac_consumers_options *options);
/* After ac_consumers_leave, when no post can run any more. NULL is a no-op. */
void ac_consumers_free(struct ac_consumers *host);

/* This node serves the meta group from now on. */
void ac_consumers_lead(struct ac_consumers *host);
/* Ends all sessions and answers all calls that wait. Until the next lead, calls are UNAVAILABLE. */
void ac_consumers_leave(struct ac_consumers *host);

/* Always answered, later or from inside. The guard has set `by` to the name of the caller's token,
 * and, for Join and Poll, `position` to that token's feed rights, one a line (empty: all events).
 * A session belongs to both, and gets no event outside of these rights. */
void ac_consumers_call(struct ac_consumers *host, struct ac_call *call);

#endif
