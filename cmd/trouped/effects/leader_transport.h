/*
 * leader_transport.h - carries calls of the type "$timers" to the leader of a shard, and their
 * responses back.
 *
 * The client library is not used, because it cannot hold a long poll for every shard, and keeps a
 * timer running while a call waits.
 *
 * Threads:  the effects thread, except for `free`.
 * Memory:   a call is copied; a response is borrowed for the duration of the callback.
 */
#ifndef CMD_TROUPED_EFFECTS_LEADER_TRANSPORT_H
#define CMD_TROUPED_EFFECTS_LEADER_TRANSPORT_H

#include <uv.h>

#include "actors/call/call.h"

struct td_leader_call {
	uint32_t shard;
	struct pr_call call; /* its timeout_ms must be set */
	/* Runs once and later with the response, unless the transport is closed first. */
	void (*answered)(void *arg, const struct pr_answer *answer);
	void *arg;
};

struct td_transport {
	void (*ask)(struct td_transport *transport, const struct td_leader_call *leader_call);
	void (*close)(struct td_transport *transport);
	/* Call it after the loop has ended and the node in this process, if there is one, has
	 * completed all calls. */
	void (*free)(struct td_transport *transport);
};

/* Creates a transport that submits calls directly to the node in this process, bypassing the RPC
 * and HTTP servers. A submitted call may complete on any thread. */
struct td_transport *td_transport_local(
	uv_loop_t *loop, void (*submit)(void *arg, struct ac_call *call), void *arg);
/* Creates a transport that connects to any one of the nodes at the comma-separated `urls`, with the
 * token and the CA from the environment. Returns RT_E_INVAL if a URL, the token or the CA is
 * invalid. */
rt_err td_transport_remote(
	uv_loop_t *loop, const char *urls, struct td_transport **out, struct rt_errinfo *info);

#endif
