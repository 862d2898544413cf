/*
 * admission.h - the limits on RPC messages, and the responses to a message that exceeds one.
 *
 * Limits apply to the node, to each connection, and to each token (auth/fair_share.h).
 *
 * Threads: the thread of the peer's loop.
 */
#ifndef CMD_TROUPED_RPC_ADMISSION_H
#define CMD_TROUPED_RPC_ADMISSION_H

#include "cmd/trouped/rpc/rpc_core.h"

#define TD_PEER_MESSAGES_MAX 256u
/* How long reading from a connection pauses after a call failed authentication or authorization. */
#define TD_REFUSED_PAUSE_MS  10u
#define TD_RETRY_LATER_MS    (10 * TD_BUSY_RETRY_MS)

/* A message in flight. One allocation holds this struct, its calls, and the body that the calls
 * point into. */
struct td_message {
	struct td_peer *peer;
	struct td_rpc_server *server;
	struct td_reply_route route;
	/* Carries the message back to the loop of its peer. */
	struct rt_post post;
	uint32_t size, count;
	uint64_t received_ns;
	bool polls; /* True if the message is a long poll, and counted in server->polls. */
	/* True if the message's calls and bytes are counted in its token's fair share. */
	bool shared;
	struct rt_bytes token; /* points into the body */
	struct td_caller caller;
	_Atomic uint32_t remaining;
	struct ac_call calls[];
};

/* A message as received, before it is copied and parsed. */
struct td_incoming {
	struct td_peer *peer;
	const struct td_reply_route *route;
	struct rt_bytes body, token;
};

static inline struct td_thread_counters *td_peer_counters(const struct td_peer *peer)
{
	return td_peer_loop(peer)->thread_counters;
}

/* Initializes a new peer on the accept loop, after td_net_admit. Counts and logs a peer that was
 * not admitted. */
void td_admission_add_peer(struct td_peer *peer, const struct td_peer_ops *ops);
/* Logs, at most once a minute, that a client has connected with an SP protocol other than REQ. Only
 * the accept loop may call this. */
void td_admission_warn_of_protocol(struct td_peer *peer, const char *protocol);
/* Responds with UNAUTHENTICATED to a plaintext message on a port that requires TLS. */
void td_admission_reject_plaintext(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);
/* Sends one error response for a whole message whose calls cannot be parsed. */
void td_admission_reject_message(
	const struct td_incoming *request, uint32_t code, const char *text);
/* Sends the same response for every call of a message, without allocating calls. */
RT_PRINTF(4, 5)
void td_admission_reject_calls(const struct td_incoming *request, uint32_t code,
	uint32_t retry_after_ms, const char *format, ...);
/* Returns true if the message is malformed, too large or without calls, and then sends a response
 * that says where and why. */
bool td_admission_reject_malformed(const struct td_incoming *request, uint32_t count);
/* Returns true if the message is over a limit, and then sends BUSY or UNAVAILABLE for each call.
 * Otherwise it may count the message against its token's fair share of messages in flight, and then
 * sets message->shared. */
bool td_admission_reject_excess(const struct td_incoming *request, struct td_message *message);
/* Returns true, and sets BUSY as the call's response, if the limit on long polls is reached.
 * Otherwise counts the message as a long poll and sets message->polls. */
bool td_admission_reject_poll(struct td_message *message, struct ac_call *call);
/* Stops counting the message against its token's fair shares of messages (`shared`) and of long
 * polls (`polls`). */
void td_admission_release_shares(const struct td_message *message);
/* Counts a connection against the first token that it presents. Returns false if that token has
 * used up its share of connections. */
bool td_admission_own_connection(struct td_peer *peer, const struct td_caller *caller);
void td_admission_release_connection(struct td_peer *peer);

#endif
