/*
 * consumers.h - the consumer service, which feeds events to the process managers and projections
 * that run in workers, and to outlets (proto/consumers.proto).
 *
 * Every Raft group has an instance, which runs on the group's leader. With the feature `runs`, a
 * shard's instance serves the consumers whose names hash to that shard, their *home*. Without the
 * feature, the meta group's instance serves all consumers.
 *
 * The service reads the feed, decides which worker gets which event and when, retries failures, and
 * keeps the consumers' positions. Sessions and queued events live in memory, and end with the
 * leadership. Two nodes that both believe that they lead do no harm: command ids make a process
 * manager's commands take effect once, the position stored in a projection's database fences the
 * projection, and the registry is written with optimistic concurrency.
 *
 * One home feeds a whole projection, because causal order, rebuilds and Kafka transactions need one
 * place. Outlets and subscriptions are projections whose position the service stores, so they share
 * the code for ordering, failover, lag and alerts.
 *
 * Threads: call ac_consumers_new and ac_consumers_free while the group's thread is not running, and
 *          everything else on that thread, unless a function says otherwise.
 * Cost:    none before the first call, and no timer runs while there is no consumer.
 */
#ifndef ACTORS_CONSUMER_CONSUMERS_H
#define ACTORS_CONSUMER_CONSUMERS_H

#include <stdatomic.h>

#include "actors/call/call.h"
#include "actors/catalog/registry.h"
#include "actors/system/consumer_table.h"

struct ac_consumers;
struct ac_shard;

/* Counters that all instances of the consumer service on a node share, so that limits are
 * node-wide. Start them at 0. */
struct ac_consumers_load {
	_Atomic uint64_t queued_bytes;
	_Atomic uint32_t waiters;
};

struct ac_consumers_options {
	const struct ac_registry *registry;
	struct rt_thread *thread; /* the shard thread that owns `shard` */
	/* the Raft group on which this instance of the service runs: a shard, or the meta group */
	struct ac_shard *shard;
	uint32_t shard_count;
	const char *cluster; /* the cluster's id; borrowed */
	/* When the node last started from a copy of its data directory; 0 if it never has. */
	uint64_t copied_ms;
	uint64_t seed; /* seed for the random session ids */
	struct ac_consumers_load *load;
	/* Returns false during a leadership transfer, when the shard accepts no records. */
	bool (*is_open)(const struct ac_shard *shard);
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

struct ac_consumers *ac_consumers_new(const struct ac_consumers_options *options);
/* Frees the service. Call it after ac_consumers_leave, once no posted callback can still run. Does
 * nothing if `host` is NULL. */
void ac_consumers_free(struct ac_consumers *host);

/* Starts the service, because this node now leads the group. */
void ac_consumers_lead(struct ac_consumers *host);
/* Writes the positions that have moved, so that the next leader repeats no finished delivery. Call
 * it before leadership is given up. */
void ac_consumers_save_positions(struct ac_consumers *host);
/* Ends all sessions, and responds to all waiting calls. Until the next ac_consumers_lead, calls
 * fail with UNAVAILABLE. */
void ac_consumers_leave(struct ac_consumers *host);

/* Redirects a call for the entity process/NAME to this service if the call needs the checkpoints
 * that the shards keep: a read of the progress, or a Skip. Any thread may call this. */
void ac_consumers_redirect_progress(const struct ac_registry *registry, struct pr_call *in);
/* Chooses the group for a call that this node has received from a client or has made itself; see
 * ac_consumers_group_of. Any thread may call this. */
void ac_consumers_address(
	const struct ac_registry *registry, uint32_t shard_count, struct ac_call *call);
/* If the call is a List of the consumers of all shards, takes ownership of it and returns true. The
 * meta group's instance of this service handles such calls on every node, whether it leads or
 * not. */
bool ac_consumers_list_all(struct ac_consumers *host, struct ac_call *call);

/* Handles a call to the service. The call always gets a response, either later or before this
 * returns. Access control must have set `by` to the name of the caller's token. For Join and Poll
 * it must also have set `position` to that token's feed permissions, one on each line (empty allows
 * all events). A session is bound to both values, and gets no event outside these permissions. */
void ac_consumers_call(struct ac_consumers *host, struct ac_call *call);

#endif
