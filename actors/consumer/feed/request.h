/*
 * request.h - the calls that process managers, consumers and sweeps make to their own node.
 *
 * Threads: the port's thread. A response arrives on any thread, and is posted to the port's thread.
 * Memory:  a request copies all that the call points to. It is freed after `done`, or when the
 *          response to a cancelled request arrives.
 */
#ifndef ACTORS_CONSUMER_FEED_REQUEST_H
#define ACTORS_CONSUMER_FEED_REQUEST_H

#include "actors/call/call.h"
#include "actors/consumer/feed/feed_request.h"

struct ac_request;

struct ac_request_port {
	struct rt_thread *thread;
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
	uint32_t timeout_ms; /* 0 sets no deadline */
	/* The requests are for a shard that `thread` leads. They are never forwarded, and do not
	 * start once they are cancelled. */
	bool is_local;
};

typedef void ac_request_done(void *owner, const struct ac_call *call);

/* Submits a copy of the call. *slot points to the request until `done` runs, and is NULL from then
 * on. */
void ac_request_send(const struct ac_request_port *port, struct ac_request **slot,
	const struct pr_call *in, ac_request_done *done, void *owner);
/* Reads a page of the feed. */
void ac_request_feed(const struct ac_request_port *port, struct ac_request **slot,
	const struct ac_projection_feed_request *ask, ac_request_done *done, void *owner);
/* ac_request_progress calls the built-in entity process/ID, which stores a process manager's
 * progress. ac_request_table calls a key-value table of consumer_table.h. Both send `message` as a
 * command or, if it is NULL, query the whole state. */
void ac_request_progress(const struct ac_request_port *port, struct ac_request **slot,
	const char *id, const ProtobufCMessage *message, ac_request_done *done, void *owner);
void ac_request_table(const struct ac_request_port *port, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, ac_request_done *done, void *owner);
/* Queries only the progress that the entity process/ID itself stores. A process manager also has
 * checkpoints in the shards' own logs; those are left out. */
void ac_request_stored_progress(const struct ac_request_port *port, struct ac_request **slot,
	const char *id, ac_request_done *done, void *owner);
/* Unpacks the response to a state query into a malloc'd message, which is empty if the entity does
 * not exist. Returns NULL if the query failed. */
void *ac_request_state(const struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
/* Cancels a request, so that its `done` does not run. Does nothing if *slot is NULL. */
void ac_request_cancel(struct ac_request **slot);
/* Returns true if the call is a request of a local port. Such a call must not be traced, because it
 * is recognized by its `done`. */
bool ac_request_is_local(const struct ac_call *call);
/* Returns true if the call is a local request that has been cancelled. */
bool ac_request_is_void(const struct ac_call *call);

#endif
