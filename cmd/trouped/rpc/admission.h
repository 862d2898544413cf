/*
 * admission.h - the limits that a message must keep, and the responses to one that does not.
 *
 * Limits apply to the node, to each connection, and to each token (auth/fair_share.h).
 *
 * Threads: that of the peer's hall.
 */
#ifndef CMD_TROUPED_RPC_ADMISSION_H
#define CMD_TROUPED_RPC_ADMISSION_H

#include "cmd/trouped/rpc/rpc_core.h"

#define TD_PEER_MESSAGES_MAX 256u
#define TD_REFUSED_PAUSE_MS  10u /* how long a connection is not read after it lacked a permission */
#define TD_RETRY_LATER_MS    (10 * TD_BUSY_RETRY_MS)

/* One allocation: this, the calls, and the body that they are views of. */
struct td_message {
	struct td_peer *peer;
	struct td_rpc_server *server;
	struct td_reply_route route;
	struct rt_post post; /* to the hall of its peer */
	uint32_t size, count;
	uint64_t received_ns;
	bool polls;            /* counted in listener.polls */
	bool shared;           /* its calls and bytes are counted in its token's share */
	struct rt_bytes token; /* a view of the body */
	struct td_caller caller;
	_Atomic uint32_t remaining;
	struct ac_call calls[];
};

/* A message as it has come. */
struct td_incoming {
	struct td_peer *peer;
	const struct td_reply_route *route;
	struct rt_bytes body, token;
};

static inline struct td_thread_counters *td_peer_counters(const struct td_peer *peer)
{
	return atomic_load_explicit(&peer->loop, memory_order_relaxed)->thread_counters;
}

/* Sends one response for a whole message, whose calls cannot be read. */
void td_admission_reject_message(
	const struct td_incoming *request, uint32_t code, const char *text);
/* Sends the same response for every call of a message, without allocating calls. */
RT_PRINTF(4, 5)
void td_admission_reject_calls(const struct td_incoming *request, uint32_t code,
	uint32_t retry_after_ms, const char *format, ...);
/* Returns true, having responded with place and cause, if the message is malformed. */
bool td_admission_reject_malformed(const struct td_incoming *request, uint32_t count);
/* Returns true, having responded, if the message is over a limit. Else it may set message->shared. */
bool td_admission_reject_excess(const struct td_incoming *request, struct td_message *message);
/* Returns true, having failed the call, if no more readers may wait. Else it sets message->polls. */
bool td_admission_reject_poll(struct td_message *message, struct ac_call *call);
/* Releases what message->shared and message->polls count for the token. */
void td_admission_release_shares(const struct td_message *message);
/* Counts a connection for the first token that it shows. Returns false if that has its share. */
bool td_admission_own_connection(struct td_peer *peer, const struct td_caller *caller);
void td_admission_release_connection(struct td_peer *peer);

#endif
