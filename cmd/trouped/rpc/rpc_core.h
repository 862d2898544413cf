/*
 * rpc_core.h - what the sources of the listener (rpc_server.h) share.
 *
 *   rpc_server.c    its life and its limits
 *   listen.c       the sockets that it listens on
 *   acceptor.c    accepts, and says who is one too many
 *   connection.c  bytes of tcp and ipc in and out; frames.c knows their wire, socket_io.c their TLS
 *   unauthenticated.c   those of them that nobody knows yet
 *   websocket.c          the same by nng, for ws
 *   origins.c     the host names and web origins that are allowed
 *   admission.c   the limits of the node, a connection and a token
 *   dispatch.c        a message becomes calls, and their answers a message
 *
 * A hall is the listener's part of one thread. The lobby is the hall of its own thread, which is
 * there before the node's workers and after them, and on a node that has none. A connection is in
 * one hall at a time, and only that thread touches it:
 *
 *   accepted --> lobby --a message that the guard lets through--> the emptiest hall of a worker
 *                  ^----------------------------stop-------------------------------'
 *
 * So clients that come, go, shake hands, guess or stall cost the workers nothing.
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
#define TD_READ_BYTES         (64u * 1024u) /* of one connection, before the others have their turn */
#define TD_BUSY_RETRY_MS      20u
#define TD_WS_CLIENTS_MAX     1024u /* nng keeps up to a message for each, for as long as it likes */

struct td_peer;
struct td_connection;
TAILQ_HEAD(td_connections, td_connection);

/* How answers get to a peer. Every message that was taken ends with one `send`, after which the
 * peer may be gone. */
struct td_peer_ops {
	/* Where to write a body of this size. NULL: nowhere, the peer is gone or cut off. */
	uint8_t *(*reserve)(struct td_peer *peer, const struct td_reply_route *route, size_t size);
	void (*send)(struct td_peer *peer, const struct td_reply_route *route);
	/* It is not read for so long; answers still go out. Before the `send` of a message. */
	void (*pause_reads)(struct td_peer *peer, uint32_t ms);
	bool is_ws;
};

/* A client, and how much of the node it uses right now. */
struct td_peer {
	struct td_rpc_server *server;
	const struct td_peer_ops *ops;
	_Atomic(struct td_io_loop *) loop; /* any thread reads it; all else is that hall's */
	uint64_t id;
	uint32_t messages, calls; /* under way, */
	size_t bytes;             /* likewise */
	bool admitted;            /* false: one too many, and told so */
	bool trusted;             /* the guard has let a message through */
	uint32_t auth_pending;    /* messages that wait for the guard */
	struct td_auth_state auth_state;
	struct td_principal *owner; /* the token whose share the connection counts for, or NULL */
	bool closed;
	bool is_worker; /* it may have sessions, which end with it */
};

struct td_io_loop {
	struct td_rpc_server *server;
	struct rt_thread *thread;
	struct td_thread_counters *thread_counters;
	_Atomic uint32_t count; /* connections that are here, or on their way here or away */

	struct td_connections all;
	struct td_connections answered; /* in this turn; `flush` writes to them */
	struct td_connections stalled;  /* owe bytes or do not take theirs; longest first */
	size_t held_bytes;              /* for the stalled */
	size_t read_bytes;              /* since its worker was last given a turn in between */
	struct rt_post flush;
	bool flush_posted;
	struct rt_timer stall_timer;
	bool stall_timer_runs;
	uint8_t input[TD_READ_BYTES];
};

/* A socket that listens. */
struct td_listen_socket {
	uv_poll_t poll;
	int fd;
	bool ipc;
	bool tls;   /* its URL says so */
	char *path; /* its file; NULL: none */
};

/* The lobby's. */
struct td_acceptor {
	struct td_listen_socket sockets[TD_LISTEN_SOCKETS_MAX];
	uint32_t socket_count;
	int spares[TD_SPARES]; /* descriptors with which to say that there are none */
	uint32_t spare_count;
	struct td_connections overflow; /* not admitted; oldest first */
	uint32_t overflow_count, overflow_max;
	int descriptor_max;        /* those above are left to the store and the cluster */
	bool uses_handshake_queue; /* there is TLS or a need of tokens: connections begin in the crowd */
	struct rt_handshake_queue handshakes;
	struct rt_timer pause;
	uint64_t last_id;
	uint64_t warned_ms;
};

/* Blocks by writer: set at creation, the lobby's, written by all threads. */
struct td_rpc_server {
	struct td_rpc_server_options options;
	char *urls[TD_URLS_MAX]; /* what clients dial */
	struct rt_system *own;   /* the lobby's thread */
	bool running;
	struct td_io_loop *accept_loop;
	struct td_counters *counters; /* that of options.beside, if there is one */
	struct td_ws *ws;             /* NULL: no such URL */

	struct td_acceptor acceptor;
	struct td_io_loop *loops; /* of workers */
	uint32_t loop_count;

	_Alignas(RT_CACHELINE) _Atomic bool stopping;
	_Atomic uint32_t connections;      /* admitted */
	_Atomic uint32_t posting;          /* threads that hand a message to a hall right now */
	_Atomic uint32_t active;           /* messages under way, */
	_Atomic uint32_t polls;            /* those of them that may wait long for events, */
	_Atomic uint32_t open_calls;       /* their calls */
	_Atomic uint64_t bytes;            /* and their bytes */
	_Atomic size_t held_bytes;         /* of all halls */
	_Atomic size_t auth_pending_bytes; /* of messages that wait for the guard */
	_Atomic uint64_t messages, calls, malformed, busy, refused, send_failures;
};

/* ---- dispatch.c; in the peer's hall ---- */
/* One message; route and body are copied. */
void td_dispatch_message(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);
/* Its connection has ended. */
void td_dispatch_disconnected(struct td_peer *peer);

/* ---- url.c ---- */
/* Its transport is left to nng. */
bool td_url_is_nngs(const char *url);
bool td_url_is_tls(const char *url);

/* ---- listen.c; before the lobby runs ---- */
/* Listens at all addresses of a tcp, tls+tcp, ipc or abstract URL. port: the one that was taken. */
RT_NODISCARD rt_err td_listen_open(
	struct td_acceptor *acceptor, const char *url, int *port, struct rt_errinfo *info);
void td_listen_close(struct td_listen_socket *port); /* any thread */

/* ---- acceptor.c; in the lobby, or while that does not run ---- */
/* Also settles options.connections_max. */
void td_acceptor_init(struct td_rpc_server *server);
RT_NODISCARD rt_err td_acceptor_start(struct td_rpc_server *server, struct rt_errinfo *info);
void td_acceptor_stop(struct td_rpc_server *server);
/* Admits a peer if there is a place, or one who has shown no token can be made to give its own. */
bool td_acceptor_admit(struct td_peer *peer);
/* A new peer, in the lobby; admitted if there is a place. */
void td_acceptor_add_peer(struct td_rpc_server *server, struct td_peer *peer);
/* Answers a message that has come without TLS where that is needed. */
void td_acceptor_reject_plaintext(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body);

/* ---- connection.c; in the hall ---- */
void td_io_loop_init(
	struct td_io_loop *loop, struct td_rpc_server *server, struct rt_thread *thread);
/* Takes the descriptor. */
void td_connection_open(struct td_rpc_server *server, int fd, const struct td_listen_socket *port);
void td_io_loop_evacuate(struct td_io_loop *loop); /* all go to the lobby */
bool td_io_loop_has_unsent(const struct td_io_loop *loop);
void td_io_loop_close_all(struct td_io_loop *loop);

/* ---- unauthenticated.c; in the lobby ---- */
void td_unauthenticated_serve(struct rt_unauth_conn *unauth); /* its turn in the crowd */
/* Closes the oldest guest, unless that came less than so long ago. False: none was closed. */
bool td_overflow_evict(struct td_io_loop *accept_loop, uint64_t age_ms);
/* Likewise the one that the crowd can spare best, for the sake of another. */
bool td_unauthenticated_evict(const struct td_peer *favoured, uint64_t age_ms);

/* ---- websocket.c; not in the lobby ---- */
/* Listens by nng. port: the one that was taken, if it has one. */
RT_NODISCARD rt_err td_ws_listen(
	struct td_rpc_server *server, const char *url, int *port, struct rt_errinfo *info);
/* In the lobby. Closes the oldest admitted client that has shown no token, or only one that is over its
 * share, unless that is `favoured` or younger than age_ms. Returns false if there is none; ws may be NULL. */
bool td_ws_evict(struct td_ws *ws, const struct td_peer *favoured, uint64_t age_ms);
bool td_ws_has_unsent(const struct td_ws *ws);
/* False: nng does not come to an end. Its threads may still come back then, and all that they know
 * must stay. */
bool td_ws_close(struct td_ws *ws);
/* After close, and after the lobby has stopped: nng posts nothing more. */
void td_ws_stop_callbacks(struct td_ws *ws);
void td_ws_free(struct td_ws *ws); /* after the last post has run */

#endif
