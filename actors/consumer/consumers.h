/*
 * consumers.h - the consumer service, which feeds events to the process managers and projections
 * that run in workers, and to outlets (proto/consumers.proto).
 *
 * The service runs on the leader of the meta group. It reads the feed, decides which worker gets
 * which event and when, retries failures, and keeps the consumers' positions. Sessions and queued
 * events live in memory, and end with the leadership. Two nodes that both believe that they lead do
 * no harm: command ids make a process manager's commands take effect once, and the position stored
 * in a projection's database fences the projection.
 *
 * Threads: call ac_consumers_new and ac_consumers_free while the service's thread is not running,
 *          and everything else on that thread.
 * Cost:    none before the first call, and no timer runs while there is no consumer.
 */
#ifndef ACTORS_CONSUMER_CONSUMERS_H
#define ACTORS_CONSUMER_CONSUMERS_H

#include "actors/contract/call.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/registry.h"

struct ac_consumers;

struct ac_consumers_options {
	const struct ac_registry *registry;
	struct rt_thread *thread; /* the shard thread that owns the meta group */
	uint32_t shard_count;
	const char *cluster; /* the cluster's id; borrowed */
	uint64_t seed;       /* seed for the random session ids */
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	/* Returns a call that was passed to ac_consumers_call, with its response set. Runs on the
	 * service's thread. */
	void (*answered)(void *arg, struct ac_call *call);
	/* Returns the offset up to which the meta group's log is committed on this node. */
	uint64_t (*meta_offset)(void *arg);
	void *arg;
};

struct ac_consumers *ac_consumers_new(const struct ac_consumers_options *options);
/* Frees the service. Call it after ac_consumers_leave, when no post can run any more. Does nothing
 * if `host` is NULL. */
void ac_consumers_free(struct ac_consumers *host);

/* Starts the service, because this node now leads the meta group. */
void ac_consumers_lead(struct ac_consumers *host);
/* Ends all sessions, and responds to all waiting calls. Until the next ac_consumers_lead, calls
 * fail with UNAVAILABLE. */
void ac_consumers_leave(struct ac_consumers *host);

/* Returns true if the call reads the present progress of a process manager, which includes the
 * checkpoints that the shards keep. Such a call must go to the service instead of the entity
 * process/NAME. Any thread may call this. */
bool ac_consumers_merge_progress(const struct ac_registry *registry, const struct pr_call *in);

/* Handles a call to the service. The call always gets a response, either later or before this
 * returns. Access control must have set `by` to the name of the caller's token. For Join and Poll
 * it must also have set `position` to that token's feed permissions, one on each line (empty allows
 * all events). A session is bound to both values, and gets no event outside these permissions. */
void ac_consumers_call(struct ac_consumers *host, struct ac_call *call);

#endif
