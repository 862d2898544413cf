/*
 * transport.h - frames between the nodes of a cluster, over TCP or local sockets.
 *
 * Each node dials every other one, once per lane; a connection carries frames one way only, from the
 * node that dialled. It begins with a handshake that names cluster, node and process on both sides
 * (handshake.h). A node that does not belong here is refused with a text that both sides log. The
 * RAFT lane is dialled first and watched: a peer that says nothing for silence_ms loses all lanes.
 * With `safety` all of it is inside TLS, and both sides show a certificate and prove an identity.
 *
 * Threads:  everything from any thread. The port is called on a thread of the transport's own,
 *           `receive` also inside sh_transport_take, never two at once; none of it may block, take
 *           or close the transport.
 * Order:    FIFO per peer and lane, over one connection. A broken one loses what it held.
 * Memory:   send copies. A received frame is counted (sh_frame_release) and may outlive the
 *           transport.
 * Limits:   SH_FRAME_MAX bytes a frame; what waits to be sent, per peer and lane, and what was
 *           received and not released, per connection: beyond that send says full, and receiving
 *           pauses. One frame always fits. 2,048 nodes, ever.
 * Blocking: only open and close.
 * Failure:  delivery may fail at any time, silently.
 */
#ifndef SHARDING_TRANSPORT_TRANSPORT_H
#define SHARDING_TRANSPORT_TRANSPORT_H

#include <stdatomic.h>

#include "runtime/tls/identity.h"
#include "runtime/tls/tls.h"
#include "sharding/transport/wire.h"

#define SH_FRAME_MAX   (8u * 1024u * 1024u)
#define SH_CONNECT_MS  750u
#define SH_RETRY_MS    20u /* until a node that refused a connection is dialled again, and */
#define SH_RETRY_TIMES 5u  /* so much longer after further refusals */

struct sh_transport;

/* What a node is called by others, and how it proves it. */
struct sh_identity {
	char cluster[33];       /* 32 hexadecimal digits */
	uint64_t node;          /* from 1 */
	char key[33];           /* of this node's data, as the cluster's table has it */
	uint64_t instance;      /* random, of this process */
	uint64_t incarnation;   /* how often the data was opened by a node */
	uint32_t feature_level; /* the highest that its program supports */
	const char *rpc, *peer; /* URLs for clients and for nodes; peer NULL: what was bound */
	char identity[RT_IDENTITY_CHARS + 1]; /* that another node has proven; empty: none */
};

/* All zero: plain. Borrowed until close. */
struct sh_security {
	struct rt_tls *tls;
	const struct rt_identity *identity;
	bool lenient; /* takes plain connections too, and dials them where TLS fails */
};

/* A received frame. */
struct sh_frame {
	uint64_t from;
	enum sh_lane lane;
	struct rt_bytes bytes;
	_Atomic uint32_t references; /* one to begin with: the receiver's */
};
void sh_frame_hold(struct sh_frame *frame, uint32_t count);
void sh_frame_release(struct sh_frame *frame); /* any thread */

struct sh_transport_port {
	/* The frame is the receiver's now. */
	void (*receive)(void *arg, struct sh_frame *frame);
	/* A node can be reached (its RAFT and CALL lanes stand) or no longer. After `false` nothing
	 * that was sent before will be answered for sure. BULK may come later. */
	void (*changed)(void *arg, uint64_t node, bool up);
	/* Does the cluster have a node with this key? Asked about the other side of each new
	 * connection. Its URLs are what it says of itself, valid during the call. False: `why` says
	 * the reason in words. */
	bool (*known)(void *arg, const struct sh_identity *who, char *why, size_t capacity);
	/* A peer refused this node: it is of another cluster, does not know this one, or is connected
	 * to another process that runs as this node. */
	void (*refused)(void *arg, uint64_t node, const char *why);
	/* Is this the identity of that node (empty: it has proven none)? Else its refusal is only
	 * logged. NULL: yes. */
	bool (*believed)(void *arg, uint64_t node, const char *identity);
	/* A node of another cluster takes this one for a node of its own. May be NULL. */
	void (*foreign)(void *arg, const struct sh_identity *who, uint64_t target);
};

struct sh_transport_options {
	struct sh_identity self;
	const char *listen;   /* tcp://127.0.0.1:0, tcp://[::1]:7471, ipc:///path */
	int *socket;          /* listens there already, and is taken (-1); NULL: none does */
	uint32_t silence_ms;  /* a connection that does not answer so long is closed; 0: 2,000 */
	uint32_t retry_ms;    /* until a node that could not be reached is dialled again; 0: 20 */
	uint64_t queue_bytes; /* per peer and lane; 0: 64 MiB */
	uint64_t unreleased_bytes; /* per connection; 0: 32 MiB */
	struct sh_security security;
	const struct sh_transport_port *port;
	void *arg;
};

/* Listens. RT_E_IO names the URL and what is wrong with it. */
RT_NODISCARD rt_err sh_transport_open(const struct sh_transport_options *options,
	struct sh_transport **out, struct rt_errinfo *info);
/* NULL is a no-op. Calls `changed` for nodes that were up. After it returns nothing of the port is
 * called. */
void sh_transport_close(struct sh_transport *transport);
/* What was bound, with the real port. */
const char *sh_transport_url(const struct sh_transport *transport);

/* Dials a node from now on: again after each break (retry_ms, doubling, up to 5 times that), at once
 * when the node dials this one, and anew when the URL is another one than before. NULL: hangs up,
 * also on connections that the node dialled. It may dial again; then `known` is asked. RT_E_INVAL:
 * this node itself, or a URL over 255 bytes. RT_E_NOMEM: also too many nodes. */
RT_NODISCARD rt_err sh_transport_peer(
	struct sh_transport *transport, uint64_t node, const char *url);
/* RT_E_CLOSED: not connected. RT_E_FULL: too much waits. RT_E_INVAL, RT_E_TOOLARGE: an empty or too
 * large frame. In all cases nothing was sent. */
RT_NODISCARD rt_err sh_transport_send(
	struct sh_transport *transport, uint64_t node, enum sh_lane lane, struct rt_bytes frame);
bool sh_transport_up(const struct sh_transport *transport, uint64_t node);

/* The caller waits for frames of the RAFT and CALL lanes in place of the transport's thread, and so
 * saves each a change of thread: it takes them when the descriptor is readable, which is the
 * transport's and good until close. If it is busy, the transport's thread takes them all the same,
 * eight times in silence_ms, and before it says that a node cannot be reached. */
int sh_transport_lend(struct sh_transport *transport);
/* The transport's thread waits for them again. */
void sh_transport_recall(struct sh_transport *transport);
/* Gives the port the frames that have come on these lanes. */
void sh_transport_take(struct sh_transport *transport);

#endif
