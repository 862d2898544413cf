/*
 * net.h - the connection layer of the RPC and HTTP servers. It listens, accepts, enforces the
 * connection limit, polls sockets, and distributes connections among threads. It knows no protocol:
 * each server embeds the structs below, and fills in a struct td_net_ops.
 *
 * A loop (struct td_net_loop) is a server's state on one thread. The accept loop runs on the
 * server's own thread, which exists before and after the shard threads, and on a node that has
 * none. A connection belongs to one loop at a time, and only that loop's thread touches it:
 *
 *   accepted --> accept loop ----td_net_conn_move----> least loaded shard thread
 *                     ^---td_net_conn_move, or td_net_stop---'
 *
 * A server moves a connection only after it has authenticated. So connecting, TLS handshakes and
 * guessed tokens cost the shard threads nothing. Until then the connection is in the handshake
 * queue (runtime/tls/handshake_queue.h), and may be evicted at the connection limit.
 *
 * A connection over the limit is accepted too, as an overflow connection, so that the server can
 * tell the client why. Overflow connections have a small limit of their own, at which the oldest is
 * rejected and closed.
 *
 * Threads: call the functions of the life cycle from one thread that runs no loop. The others run
 *          on the thread of the connection's loop, unless their comment says otherwise.
 */
#ifndef CMD_TROUPED_NET_NET_H
#define CMD_TROUPED_NET_NET_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "cmd/trouped/net/descriptor_limits.h"
#include "cmd/trouped/net/listen.h"
#include "cmd/trouped/net/stream.h"
#include "runtime/base/annot.h"
#include "runtime/sched/thread.h"
#include "runtime/tls/handshake_queue.h"

#define TD_NET_SPARES     8u
/* The most that is read from one connection before the others are served. */
#define TD_NET_READ_BYTES (64u * 1024u)

/*   SERVED --move--> MOVING --arrive--> SERVED
 *      +---close---> CLOSING --libuv has let go--> CLOSED, and the server frees the connection */
enum td_net_state {
	TD_NET_MOVING, /* between two loops, or new */
	TD_NET_SERVED,
	TD_NET_CLOSING,
	TD_NET_CLOSED
};

/* The limit that a connection counts against. */
enum td_net_slot {
	/* This layer does not count the connection. The RPC or HTTP server may apply a limit of its
	 * own. */
	TD_SLOT_NONE,
	TD_SLOT_ADMITTED,
	TD_SLOT_OVERFLOW
};

struct td_net_conn {
	/* Any thread may read this field; all other fields belong to the loop's thread. */
	_Atomic(struct td_net_loop *) loop;
	enum td_net_state state;
	enum td_net_slot slot;
	struct td_stream stream;
	struct rt_unauth_conn unauth; /* the entry in the handshake queue */
	/* The server starts this timer, which calls ops->timeout. Leaving the loop stops it. */
	struct rt_timer timer;
	uv_poll_t poll;
	int events; /* the libuv events being polled for */
	bool stalled;
	size_t held_bytes;
	uint64_t accepted_ms;
	struct rt_post arrival;
	TAILQ_ENTRY(td_net_conn) in_all, in_stalled, in_overflow;
};
TAILQ_HEAD(td_net_conns, td_net_conn);

struct td_net_loop {
	struct td_net *net;
	struct rt_thread *thread;
	/* The connections in this loop, including those that are moving in or out. */
	_Atomic uint32_t count;
	struct td_net_conns all;
	struct td_net_conns stalled; /* longest stalled first */
	size_t held_bytes;           /* buffered for the stalled connections */
	size_t read_bytes;           /* read since the loop last yielded */
	uint8_t input[TD_NET_READ_BYTES];
};

/* The callbacks through which a server handles its connections. */
struct td_net_ops {
	/* The sizes of the server's structs that begin with a td_net_loop and a td_net_conn. This
	 * layer allocates them, zeroed. */
	size_t loop_size, conn_size;
	void (*init_loop)(struct td_net_loop *loop);
	/* Releases what the server has allocated for the loop. May be NULL. */
	void (*clear_loop)(struct td_net_loop *loop);

	/* Initializes a connection that was just accepted. It is called before `arrived`, which
	 * reports that the connection has entered the accept loop. */
	void (*accepted)(struct td_net_conn *conn, const struct td_listen_socket *socket);
	/* The connection has entered its loop, and polls for nothing yet. */
	void (*arrived)(struct td_net_conn *conn);
	/* The connection is about to leave its event loop. conn->state says whether it moves to
	 * another loop or closes. */
	void (*leaving)(struct td_net_conn *conn);
	/* The connection is closed. The server frees it, now or later, with free(). */
	void (*closed)(struct td_net_conn *conn);

	/* The socket is ready for these libuv events. */
	void (*ready)(struct td_net_conn *conn, int events);
	/* Serves an unauthenticated connection whose turn in the handshake queue has come. */
	void (*serve_queued)(struct td_net_conn *conn);
	void (*timeout)(struct td_net_conn *conn);
	/* Sends a last response on a connection that was accepted over the limit. The connection is
	 * closed afterwards, unless it has been admitted meanwhile. */
	void (*reject)(struct td_net_conn *conn);
	/* Makes room for the connection `favoured` by closing another unauthenticated connection,
	 * one that is not waiting in the handshake queue. Recently accepted connections are spared.
	 * Returns false if none was closed. May be NULL. */
	bool (*evict_other)(const struct td_net_conn *favoured);
};

struct td_net_options {
	const struct td_net_ops *ops;
	struct td_net_limits limits;
	/* If not NULL, clients may speak TLS on the TCP sockets. */
	struct rt_tls *tls;
	/* New connections wait in the handshake queue until they have authenticated. */
	bool queues;
	/* At the connection limit, unauthenticated connections are closed to admit new ones. */
	bool evicts;
	/* How long a new connection is safe from eviction, so that it can get a response. */
	uint32_t grace_ms;
};

/* One server's connections. The fields are grouped by their writer: set at the start, written by
 * the accept loop, written by all threads. */
struct td_net {
	struct td_net_options options;
	struct rt_system *own; /* runs the accept loop's thread */
	bool running;
	struct td_net_loop *accept_loop;

	struct td_net_loop **loops; /* one for each shard thread */
	uint32_t loop_count;
	struct td_listen_sockets sockets;
	struct rt_timer resume; /* ends a pause in accepting */
	/* Reserved file descriptors. When the process runs out, one is closed so that a client can
	 * still be accepted and rejected. */
	int spares[TD_NET_SPARES];
	uint32_t spare_count;
	struct td_net_conns overflow; /* oldest first */
	uint32_t overflow_count;
	struct rt_handshake_queue handshakes;

	_Alignas(RT_CACHELINE) _Atomic bool stopping;
	_Atomic uint32_t connections; /* the admitted connections */
	_Atomic uint32_t posting;     /* the threads that are inside td_net_post */
	_Atomic size_t held_bytes;    /* the sum over all loops */
};

/* ---- loops.c: the life cycle ---- */
/* Initializes a zeroed struct, and creates the accept loop. The server then opens net->sockets.
 * Call td_net_close and td_net_done even if this function or td_net_start fails. */
rt_err td_net_init(
	struct td_net *net, const struct td_net_options *options, struct rt_errinfo *info);
/* Starts the accept loop's thread. */
rt_err td_net_start(struct td_net *net, struct rt_errinfo *info);
/* Lets connections move to these shard threads, which must run until td_net_stop has returned.
 * Call it at most once. */
void td_net_use_threads(struct td_net *net, struct rt_system *threads);
/* Runs a function on the loop's thread, after everything posted there before, and waits for it. */
void td_net_run(struct td_net_loop *loop, void (*run)(struct td_net_loop *, void *), void *arg);
/* Closes the listening sockets. Idempotent. */
void td_net_stop_accepting(struct td_net *net);
/* Sets net->stopping, and moves all connections back to the accept loop. Once it has returned,
 * every loop has seen `stopping`, and the shard threads are no longer used. Idempotent. */
void td_net_stop(struct td_net *net);
/* Returns true if a connection has unsent output. Call it after td_net_stop. */
bool td_net_has_unsent(struct td_net *net);
/* Closes the listening sockets and all connections. The accept loop still runs posts. */
void td_net_close(struct td_net *net);
/* Ends the accept loop's thread, and frees the loops. */
void td_net_done(struct td_net *net);

/* ---- acceptor.c; on the accept loop ---- */
/* Admits the connection if the server is below its limit, or can get there by evicting an
 * unauthenticated connection. Returns false otherwise. */
bool td_net_admit(struct td_net_conn *conn);
/* Changes the limit that the connection counts against to `slot`, even if that limit is reached. On
 * a shard thread, neither the old nor the new value may be TD_SLOT_OVERFLOW. */
void td_net_set_slot(struct td_net_conn *conn, enum td_net_slot slot);
/* Calls ops->reject for a connection that was accepted although the connection limit was reached.
 * Then closes the connection, unless the callback has admitted it after all. */
void td_net_reject(struct td_net_conn *conn);

/* ---- connection.c ---- */
/* Reads at most `capacity` bytes into the loop's `input`. Returns what td_stream_read does. */
ssize_t td_net_conn_read(struct td_net_conn *conn, size_t capacity);
/* Polls for input if `reads` is true, for writability if output is blocked, and for the libuv
 * events in `also`. */
void td_net_conn_watch(struct td_net_conn *conn, bool reads, int also);
/* Sets whether the connection is in its loop's list `stalled`. A connection that is in the list
 * keeps its place. */
void td_net_conn_set_stalled(struct td_net_conn *conn, bool stalled);
/* Records how many bytes are buffered because the client has stalled. */
void td_net_conn_hold(struct td_net_conn *conn, size_t bytes);
/* Returns true if all loops together buffer more than `most` bytes for stalled clients, and this
 * loop buffers more than an equal share of `most`. So a loop may exceed its share while other loops
 * leave theirs unused. */
bool td_net_loop_holds_too_much(const struct td_net_loop *loop, size_t most);
/* Returns true if the connection is on the accept loop, is admitted and authenticated, and there
 * are shard threads to move it to. */
bool td_net_conn_may_move(const struct td_net_conn *conn);
/* Moves the connection from the accept loop to a shard thread, or back. The caller may use the
 * connection until the caller returns to its event loop. Does nothing while the connection is
 * moving or closing. */
void td_net_conn_move(struct td_net_conn *conn);
/* Closes the socket; ops->closed follows from the loop. Does nothing unless the connection is being
 * served. */
void td_net_conn_close(struct td_net_conn *conn);
/* Posts to the thread of the connection's loop. Any thread may call it. The connection may have
 * moved on by the time that the post runs. */
void td_net_post(struct td_net_conn *conn, struct rt_post *post);

/* Returns the connection's current loop. Any thread may call it. */
static inline struct td_net_loop *td_net_conn_loop(const struct td_net_conn *conn)
{
	return atomic_load_explicit(&conn->loop, memory_order_acquire);
}

static inline bool td_net_loop_accepts(const struct td_net_loop *loop)
{
	return loop == loop->net->accept_loop;
}

#endif
