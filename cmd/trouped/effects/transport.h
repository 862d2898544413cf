/*
 * transport.h - how calls of the type "$timers" get to the leader of a shard, and their answers back.
 *
 * The client library is not used: it has no room for a long poll with each shard, and keeps a clock
 * running while one waits.
 *
 * Threads: the loop's, but for free.
 * Memory:  a question is copied; an answer is borrowed for the callback.
 */
#ifndef CMD_TROUPED_EFFECTS_TRANSPORT_H
#define CMD_TROUPED_EFFECTS_TRANSPORT_H

#include <uv.h>

#include "actors/contract/call.h"

struct td_leader_call {
	uint32_t shard;
	struct pr_call call; /* with timeout_ms */
	/* Once and later, unless the way is closed before. */
	void (*answered)(void *arg, const struct pr_answer *answer);
	void *arg;
};

struct td_transport {
	void (*ask)(struct td_transport *transport, const struct td_leader_call *leader_call);
	void (*close)(struct td_transport *transport);
	/* When the loop has ended, and a node of this process has answered all its calls. */
	void (*free)(struct td_transport *transport);
};

/* To the node of this process, past its doors. submit: the call is done on any thread. */
struct td_transport *td_transport_local(
	uv_loop_t *loop, void (*submit)(void *arg, struct ac_call *call), void *arg);
/* To any one of these nodes (URLs with commas), with the token and the authority of the environment.
 * RT_E_INVAL: one of the three is wrong. */
RT_NODISCARD rt_err td_transport_remote(
	uv_loop_t *loop, const char *urls, struct td_transport **out, struct rt_errinfo *info);

#endif
