/*
 * rpc_core.h - the private declarations of the RPC server (rpc_server.h).
 *
 *   rpc_server.c       opens, stops and closes the server
 *   listen.c           the listening sockets
 *   acceptor.c         accepts connections and enforces the connection limit
 *   connection.c       TCP and IPC connections; frames.c is their framing, socket_io.c their TLS
 *   unauthenticated.c  serves and evicts connections that have shown no token yet
 *   websocket.c        ws:// connections, through nng
 *   origins.c          the allowed host names and web origins
 *   admission.c        the limits of the node, of a connection and of a token
 *   dispatch.c         turns a message into calls, and their responses into a message
 *
 * An I/O loop (struct td_io_loop) is the server's state on one thread. The accept loop runs on the
 * server's own thread, which exists before and after the shard threads, and on a node that has
 * none. A connection belongs to one loop at a time, and only that loop's thread touches it:
 *
 *   accepted --> accept loop --first authenticated message--> least loaded shard thread
 *                     ^-------------------------stop-------------------------'
 *
 * Thus connecting, TLS handshakes, guessed tokens and clients that stall before they authenticate
 * cost the shard threads nothing.
 */
#ifndef CMD_TROUPED_RPC_RPC_CORE_H
#define CMD_TROUPED_RPC_RPC_CORE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "cmd/trouped/auth/fair_share.h"
#include "cmd/trouped/rpc/frames.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "proto/client/url.h"
#include "runtime/base/annot.h"
#include "runtime/tls/handshake_queue.h"

#define TD_LISTEN_SOCKETS_MAX (TD_URLS_MAX * PR_ADDRESSES_MAX)
#define TD_SPARES             8u
/* The most that is read from one connection before the others are served. */
#define TD_READ_BYTES         (64u * 1024u)
#define TD_BUSY_RETRY_MS      20u
/* The most WebSocket clients. nng may buffer one message for each, without a time limit. */
#define TD_WS_CLIENTS_MAX     1024u

struct td_peer;
struct td_connection;
TAILQ_HEAD(td_connections, td_connection);

/* The transport's functions for sending responses to a peer. Every received message ends with
 * exactly one `send`, after which the peer may have been freed. */
struct td_peer_ops {
	/* Returns a buffer for a response body of `size` bytes, or NULL if the peer has
	 * disconnected or is being disconnected. */
	uint8_t *(*reserve)(struct td_peer *peer, const struct td_reply_route *route, size_t size);
	void (*send)(struct td_peer *peer, const struct td_reply_route *route);
	/* Stops reading from the peer for `ms` milliseconds; responses are still sent. Call it
	 * before the `send` of a message. */
	void (*pause_reads)(struct td_peer *peer, uint32_t ms);
	bool is_ws;
};

/* A connected client of any transport, and the resources that it currently uses. */
struct td_peer {
	struct td_rpc_server *server;
	const struct td_peer_ops *ops;
	/* The peer's I/O loop. Any thread may read this field; all other fields belong to that
	 * loop. */
	_Atomic(struct td_io_loop *) loop;
	uint64_t id;
	uint32_t messages, calls; /* in flight */
	size_t bytes;             /* of the messages in flight */
	/* False if the connection is over the limit: its calls get BUSY. */
	bool admitted;
	bool trusted;          /* one of its messages passed authentication */
	uint32_t auth_pending; /* messages that wait for a token lookup */
	struct td_auth_state auth_state;
	/* The token whose fair share the connection counts against, or NULL. */
	struct td_principal *owner;
	bool closed;
	/* The peer has sent a WORK call, so it may have worker sessions, which end with the
	 * connection. */
	bool is_worker;
};

struct td_io_loop {
	struct td_rpc_server *server;
	struct rt_thread *thread;
	struct td_thread_counters *thread_counters;
	/* The connections in this loop, including those that are moving in or out. */
	_Atomic uint32_t count;

	struct td_connections all;
	/* The connections with responses from this loop iteration; `flush` writes them out. */
	struct td_connections answered;
	/* The connections that are stuck inside a message or do not read their responses, longest
	 * stalled first. */
	struct td_connections stalled;
	size_t held_bytes; /* buffered for the stalled connections */
	size_t read_bytes; /* read since the loop last yielded */
	struct rt_post flush;
	bool flush_posted;
	struct rt_timer stall_timer;
	bool stall_timer_runs;
	uint8_t input[TD_READ_BYTES];
};

/* A listening socket. */
struct td_listen_socket {
	uv_poll_t poll;
	int fd;
	bool ipc;
	bool tls;   /* the URL is tls+tcp:// */
	char *path; /* the socket file, or NULL */
};

/* The listening sockets and the connection limit. Belongs to the accept loop. */
struct td_acceptor {
	struct td_listen_socket sockets[TD_LISTEN_SOCKETS_MAX];
	uint32_t socket_count;
	/* Reserved file descriptors. When the process runs out, one is closed so that a client can
	 * still be accepted and told BUSY. */
	int spares[TD_SPARES];
	uint32_t spare_count;
	struct td_connections overflow; /* The connections over the limit, oldest first. */
	uint32_t overflow_count, overflow_max;
	/* File descriptors from this number on are reserved for the store and the cluster. */
	int descriptor_max;
	/* TLS is enabled or tokens are required, so new connections start in the handshake
	 * queue. */
	bool uses_handshake_queue;
	struct rt_handshake_queue handshakes;
	struct rt_timer pause;
	uint64_t last_id;
	uint64_t warned_ms;
};

/* The fields are grouped by their writer: set at creation, written by the accept loop, written by
 * all threads. */
struct td_rpc_server {
	struct td_rpc_server_options options;
	char *urls[TD_URLS_MAX]; /* the URLs that clients connect to */
	struct rt_system *own;   /* runs the accept loop's thread */
	bool running;
	struct td_io_loop *accept_loop;
	struct td_counters *counters; /* Shared with options.beside, if that is set. */
	struct td_ws *ws;             /* NULL without a ws:// URL */

	struct td_acceptor acceptor;
	struct td_io_loop *loops; /* one for each shard thread */
	uint32_t loop_count;

	_Alignas(RT_CACHELINE) _Atomic bool stopping;
	_Atomic uint32_t connections; /* the admitted connections */
	/* The threads that are posting a message to an I/O loop right now. */
	_Atomic uint32_t posting;
	_Atomic uint32_t active;     /* messages in flight */
	_Atomic uint32_t polls;      /* of these, the long polls */
	_Atomic uint32_t open_calls; /* calls in flight */
	_Atomic uint64_t bytes;      /* bytes of the messages in flight */
	_Atomic size_t held_bytes;   /* the sum over all I/O loops */
	/* The bytes of the messages that wait for a token lookup. */
	_Atomic size_t auth_pending_bytes;
	_Atomic uint64_t messages, calls, malformed, busy, refused, send_failures;
};

/* ---- dispatch.c; on the peer's I/O loop ---- */
/* Parses and authenticates one message, and submits its calls. Copies route and body. */
void td_dispatch_message(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);
/* Releases the peer's share of connections and ends its worker sessions after a disconnect. */
void td_dispatch_disconnected(struct td_peer *peer);

/* ---- url.c ---- */
/* Returns true if nng, not this server, implements the URL's transport. */
bool td_url_is_nngs(const char *url);
bool td_url_is_tls(const char *url);

/* ---- listen.c; before the accept loop runs ---- */
/* Listens on all addresses of a tcp, tls+tcp, ipc or abstract URL. Sets *port to the TCP port that
 * was bound. */
RT_NODISCARD rt_err td_listen_open(
	struct td_acceptor *acceptor, const char *url, int *port, struct rt_errinfo *info);
/* Closes the socket and removes its file. Any thread may call it. */
void td_listen_close(struct td_listen_socket *port);

/* ---- acceptor.c; on the accept loop, or while that does not run ---- */
/* Initializes the acceptor, and computes the final options.connections_max. */
void td_acceptor_init(struct td_rpc_server *server);
RT_NODISCARD rt_err td_acceptor_start(struct td_rpc_server *server, struct rt_errinfo *info);
void td_acceptor_stop(struct td_rpc_server *server);
/* Admits a peer if a slot is free or can be freed by evicting an unauthenticated connection.
 * Returns false otherwise. */
bool td_acceptor_admit(struct td_peer *peer);
/* Registers a new peer with the accept loop, and admits the peer if there is a slot. */
void td_acceptor_add_peer(struct td_rpc_server *server, struct td_peer *peer);
/* Responds with UNAUTHENTICATED to a plaintext message on a port that requires TLS. */
void td_acceptor_reject_plaintext(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);

/* ---- connection.c; on the thread of the I/O loop ---- */
void td_io_loop_init(
	struct td_io_loop *loop, struct td_rpc_server *server, struct rt_thread *thread);
/* Creates a connection in the accept loop. Takes ownership of fd. */
void td_connection_open(struct td_rpc_server *server, int fd, const struct td_listen_socket *port);
/* Moves all connections of the loop back to the accept loop. */
void td_io_loop_evacuate(struct td_io_loop *loop);
bool td_io_loop_has_unsent(const struct td_io_loop *loop);
void td_io_loop_close_all(struct td_io_loop *loop);

/* ---- unauthenticated.c; on the accept loop ---- */
/* Reads once from a connection whose turn in the handshake queue has come. */
void td_unauthenticated_serve(struct rt_unauth_conn *unauth);
/* Closes the oldest connection over the limit, unless it is younger than age_ms. Returns false if
 * none was closed. */
bool td_overflow_evict(struct td_io_loop *accept_loop, uint64_t age_ms);
/* Closes the connection that the handshake queue picks for eviction, unless it is `favoured` or
 * younger than age_ms. Returns false if none was closed. */
bool td_unauthenticated_evict(const struct td_peer *favoured, uint64_t age_ms);

/* ---- websocket.c; not on the accept loop, unless noted ---- */
/* Listens on the URL through nng. Sets *port to the TCP port that was bound, if there is one. */
RT_NODISCARD rt_err td_ws_listen(
	struct td_rpc_server *server, const char *url, int *port, struct rt_errinfo *info);
/* Closes the oldest admitted WebSocket client that has shown no token, or only a token that is over
 * its share. Spares `favoured` and clients younger than age_ms. Returns false if none was closed.
 * Runs on the accept loop; ws may be NULL. */
bool td_ws_evict(struct td_ws *ws, const struct td_peer *favoured, uint64_t age_ms);
bool td_ws_has_unsent(const struct td_ws *ws);
/* Closes the nng socket. Returns false if nng does not finish in time: its threads may then still
 * run callbacks, so nothing that those use may be freed. */
bool td_ws_close(struct td_ws *ws);
/* Waits for nng's running callbacks, after which nng posts nothing more. Call it after td_ws_close,
 * once the accept loop has stopped. */
void td_ws_stop_callbacks(struct td_ws *ws);
/* Frees ws. Call it after the last posted callback has run. */
void td_ws_free(struct td_ws *ws);

#endif
