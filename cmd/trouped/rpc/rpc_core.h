/*
 * rpc_core.h - the private declarations of the RPC server (rpc_server.h).
 *
 *   rpc_server.c       opens, stops and closes the server
 *   connection.c       TCP and IPC connections; frames.c is their framing
 *   websocket.c        ws:// connections, through nng
 *   url.c              validates the URLs to listen on
 *   origins.c          the allowed host names and web origins
 *   admission.c        the limits of the node, of a connection and of a token
 *   dispatch.c         turns a message into calls, and their responses into a message
 *   status.c           adds the views and the alerts to a status, and redacts it
 *
 * Sockets, threads and the connection limit are in net/net.h. A connection moves to a shard thread
 * with its first authenticated message, and stays there until the server stops.
 */
#ifndef CMD_TROUPED_RPC_RPC_CORE_H
#define CMD_TROUPED_RPC_RPC_CORE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "cmd/trouped/auth/fair_share.h"
#include "cmd/trouped/net/net.h"
#include "cmd/trouped/rpc/frames.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "runtime/base/container.h"

/* How long a new connection is safe from eviction, so that it can send a message and get a
 * response. */
#define TD_GRACE_MS       100u
#define TD_BUSY_RETRY_MS  20u
/* The most WebSocket clients. nng may buffer one message for each, without a time limit. */
#define TD_WS_CLIENTS_MAX 1024u

struct td_peer;
struct td_connection;

/* The transport's functions for sending responses to a peer. Every received message ends with
 * exactly one `send`, after which the peer may have been freed. */
struct td_peer_ops {
	/* Returns a buffer for a response body of `size` bytes, or NULL if the peer has
	 * disconnected or is being disconnected. */
	uint8_t *(*reserve)(struct td_peer *peer, const struct td_reply_route *route, size_t size);
	void (*send)(struct td_peer *peer, const struct td_reply_route *route);
	/* Stops reading from the peer for `ms` milliseconds; responses are still sent. Call it
	 * before the `send` that responds to a message, since `send` may free the peer. */
	void (*pause_reads)(struct td_peer *peer, uint32_t ms);
	bool is_ws;
};

/* A connected client of any transport, and the resources that it currently uses. */
struct td_peer {
	/* Unless conn.slot is TD_SLOT_ADMITTED, the peer's calls get BUSY. A WebSocket client has
	 * no socket here, and uses only `loop`, `slot` and `accepted_ms`. */
	struct td_net_conn conn;
	struct td_rpc_server *server;
	const struct td_peer_ops *ops;
	uint64_t id;
	uint32_t messages, calls; /* the numbers in flight */
	size_t bytes;             /* the size of the messages in flight */
	bool trusted;             /* One of the peer's messages passed authentication. */
	uint32_t auth_pending;    /* messages that wait for a token lookup */
	struct td_auth_state auth_state;
	/* The token whose fair share the connection counts against, or NULL. */
	struct td_principal *owner;
	bool closed;
	/* Set once the peer has sent a WORK call. It may then have worker sessions, which end with
	 * the connection. */
	struct sh_work_connection work;
};

struct td_rpc_loop {
	struct td_net_loop base;
	struct td_thread_counters *thread_counters;
	/* The connections with responses from this loop iteration; `flush` writes them out. */
	TAILQ_HEAD(, td_connection) answered;
	struct rt_post flush;
	bool flush_posted;
};

/* The fields after `net` are grouped by their writer: set at creation, written by the accept loop,
 * written by all threads. */
struct td_rpc_server {
	struct td_net net;
	_Alignas(RT_CACHELINE) struct td_rpc_server_options options;
	char *urls[TD_URLS_MAX]; /* the URLs that clients connect to */
	/* the server on the local socket uses the same counters as the main RPC server */
	struct td_counters *counters;
	struct td_ws *ws; /* NULL without a ws:// URL */

	uint64_t last_id;            /* the id of the newest peer */
	uint64_t warned_ms;          /* when the connection limit was last logged */
	uint64_t protocol_warned_ms; /* when a client's wrong SP protocol was last logged */

	_Alignas(RT_CACHELINE) _Atomic uint32_t active; /* messages in flight */
	/* how many of the messages in flight are long polls */
	_Atomic uint32_t polls;
	_Atomic uint32_t open_calls; /* calls in flight */
	_Atomic uint64_t bytes;      /* bytes of the messages in flight */
	/* The bytes of the messages that wait for a token lookup. */
	_Atomic size_t auth_pending_bytes;
	_Atomic uint64_t messages, calls, malformed, busy, refused, send_failures;
};

static inline struct td_rpc_server *td_rpc_server_of(const struct td_net_loop *loop)
{
	return RT_CONTAINER(loop->net, struct td_rpc_server, net);
}

/* Returns the peer's current loop. Any thread may call it. */
static inline struct td_rpc_loop *td_peer_loop(const struct td_peer *peer)
{
	return RT_CONTAINER(td_net_conn_loop(&peer->conn), struct td_rpc_loop, base);
}

/* ---- dispatch.c; on the peer's loop ---- */
/* Parses and authenticates one message, and submits its calls. Copies route and body. */
void td_dispatch_message(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);
/* Releases the peer's share of connections and ends its worker sessions after a disconnect. */
void td_dispatch_disconnected(struct td_peer *peer);

/* ---- url.c ---- */
/* Returns true if nng, not this server, implements the URL's transport. */
bool td_url_is_nngs(const char *url);
bool td_url_is_tls(const char *url);

/* ---- connection.c ---- */
extern const struct td_net_ops td_rpc_net_ops;

/* ---- websocket.c; not on the accept loop, unless noted ---- */
/* Listens on the URL through nng. Sets *port to the TCP port that was bound, if there is one. */
rt_err td_ws_listen(
	struct td_rpc_server *server, const char *url, int *port, struct rt_errinfo *info);
/* Closes the oldest admitted WebSocket client that has sent no token, or only a token that is over
 * its fair share. Spares `favoured` and clients younger than TD_GRACE_MS. Returns false if no
 * client was closed. Runs on the accept loop. */
bool td_ws_evict(const struct td_net_conn *favoured);
bool td_ws_has_unsent(const struct td_ws *ws);
/* Closes the nng socket. Returns false if nng does not finish in time: its threads may then still
 * run callbacks, so nothing that those use may be freed. */
bool td_ws_close(struct td_ws *ws);
/* Waits for nng's running callbacks, after which nng posts nothing more. Call it after td_ws_close,
 * once the accept loop's thread has ended. */
void td_ws_stop_callbacks(struct td_ws *ws);
/* Frees ws. Call it after the last posted callback has run. */
void td_ws_free(struct td_ws *ws);

#endif
