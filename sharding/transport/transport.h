/*
 * transport.h - carries frames between the nodes of a cluster, over TCP or Unix sockets.
 *
 * Each node dials every other node once per lane (wire.h). A connection carries frames in one
 * direction only, from the node that dialled. It begins with a handshake in which both sides name
 * their cluster, node and process (handshake.h). A node that does not belong to the cluster is
 * refused with a text that both sides log. The RAFT lane is dialled first and has keep-alives: if a
 * peer is silent for silence_ms, all its lanes are closed. With `security` every connection uses
 * TLS, and both sides present a certificate and prove an identity.
 *
 * The sockets are not nng's, so that a node knows each connection's peer, sees backpressure, and
 * switches threads less often.
 *
 * Threads:  any thread may call any function. The port's callbacks run on the transport's own
 *           thread, and `receive` also inside sh_transport_take, but never two at once. A callback
 *           must not block, or call sh_transport_take or sh_transport_close.
 * Order:    FIFO per peer and lane, within one connection. A broken connection loses its queue.
 * Memory:   sending copies the frame. A received frame is reference-counted (sh_frame_release), and
 *           may outlive the transport.
 * Limits:   a frame has at most SH_FRAME_MAX bytes. Sending fails when the queue of a peer and lane
 *           is full, and receiving pauses while a connection has too many unreleased bytes; one
 *           frame always fits. A transport can know 2,048 nodes in its lifetime.
 * Blocking: only sh_transport_open and sh_transport_close block.
 * Failure:  delivery may fail silently at any time.
 */
#ifndef SHARDING_TRANSPORT_TRANSPORT_H
#define SHARDING_TRANSPORT_TRANSPORT_H

#include <stdatomic.h>

#include "runtime/tls/identity.h"
#include "runtime/tls/tls.h"
#include "sharding/transport/wire.h"

#define SH_FRAME_MAX   (8u * 1024u * 1024u)
#define SH_CONNECT_MS  750u
#define SH_RETRY_MS    20u /* default initial backoff before a node is dialled again */
#define SH_RETRY_TIMES 5u  /* the backoff grows to at most this multiple of its initial value */

/* A flag for the lane of a frame whose sender retries after RT_E_FULL. The frame may use only half of
 * the queue, which leaves the rest to frames that would be lost. */
#define SH_LANE_YIELD 0x10u

#define SH_STAMP_MAX 319u

struct sh_transport;

/* Describes a node in a handshake: who it is, and how it proves that. */
struct sh_identity {
	char cluster[33]; /* cluster id, as 32 hexadecimal digits */
	uint64_t node;    /* node id, from 1 */
	/* Random key that identifies the node's data directory, as recorded in the coordinator's
	 * table of members. */
	char key[33];
	uint64_t instance;      /* random id of the node's process */
	uint64_t incarnation;   /* how many times a node has opened this data directory */
	uint32_t feature_level; /* the highest feature level that the node's build supports */
	/* URLs for clients and for other nodes; if peer is NULL, the bound URL is used. */
	const char *rpc, *peer;
	/* Public key that the remote node has proven to own; empty if it proved none. */
	char identity[RT_IDENTITY_CHARS + 1];
	/* The progress of the receiving node's store, as that node last reported it to the sender
	 * (port->recall). It lets a node detect that it runs on an old copy of its data (copies.h).
	 * Printable text, or empty. */
	char stamp[SH_STAMP_MAX + 1];
	bool was_dialled; /* this node opened the connection to the node described */
};

/* The TLS settings of a transport; all zero for plain connections. The pointers are borrowed until
 * the transport is closed. */
struct sh_security {
	struct rt_tls *tls;
	const struct rt_identity *identity;
	bool lenient; /* also accept plain connections, and fall back to them if TLS fails */
};

/* A frame received from the node `from`. Release it with sh_frame_release. */
struct sh_frame {
	uint64_t from;
	enum sh_lane lane;
	struct rt_bytes bytes;
	_Atomic uint32_t references; /* reference count; starts at 1, the receiver's reference */
};
void sh_frame_hold(struct sh_frame *frame, uint32_t count);
void sh_frame_release(struct sh_frame *frame); /* drops one reference, from any thread */

struct sh_transport_port {
	/* Delivers a received frame. The callback owns one reference, which it must release. */
	void (*receive)(void *arg, struct sh_frame *frame);
	/* Reports that a node became reachable (its RAFT and CALL lanes are open; BULK may
	 * follow later) or unreachable. After up == false, frames sent earlier may never get a
	 * response. */
	void (*changed)(void *arg, uint64_t node, bool up);
	/* Returns true if the cluster has a node with this id and key. Called for the remote side
	 * of each new connection. The URLs in `who` are the remote node's own claim, and are valid
	 * during the call. On false, the callback writes the reason to `why`. */
	bool (*known)(void *arg, const struct sh_identity *who, char *why, size_t capacity);
	/* Reports that a peer refused this node: the peer is of another cluster, does not know this
	 * node, or is connected to another process with this node's id. */
	void (*refused)(void *arg, uint64_t node, const char *why);
	/* Returns true if `identity` (empty if none was proven) belongs to the node. A refusal from
	 * a peer that fails this check is only logged. If the callback is NULL, every refusal is
	 * trusted. */
	bool (*believed)(void *arg, uint64_t node, const char *identity);
	/* Reports that a node of another cluster dialled this address, expecting its own node
	 * `target`. May be NULL. */
	void (*foreign)(void *arg, const struct sh_identity *who, uint64_t target);
	/* Runs every SH_RELAY_TICK_MS, once the transport knows another node. May be NULL. */
	void (*tick)(void *arg);
	/* Writes the stamp that `node` last sent to this node, which says how far its store had
	 * come (copies.h). The handshake returns the stamp to `node`. May be NULL. */
	void (*recall)(void *arg, uint64_t node, char out[SH_STAMP_MAX + 1]);
};

struct sh_transport_options {
	struct sh_identity self;
	/* URL to listen at, such as tcp://127.0.0.1:0, tcp://[::1]:7471 or ipc:///path. */
	const char *listen;
	/* A socket that already listens at that URL, or NULL; the transport takes it over and sets
	 * *socket to -1. */
	int *socket;
	/* A connection that is silent for this long is closed; 0 means 2,000. */
	uint32_t silence_ms;
	/* Initial backoff before an unreachable node is dialled again; 0 means 20. */
	uint32_t retry_ms;
	/* Limit of the send queue per peer and lane; 0 means a sixth of the memory budget
	 * RT_BUDGET_PEERS. */
	uint64_t queue_bytes;
	/* Limit of received, unreleased bytes per connection; 0 means 32 MiB. */
	uint64_t unreleased_bytes;
	struct sh_security security;
	const struct sh_transport_port *port;
	void *arg;
};

/* Opens the transport and starts listening. Returns RT_E_IO, with the URL and the cause in info, if
 * it cannot listen. */
rt_err sh_transport_open(const struct sh_transport_options *options, struct sh_transport **out,
	struct rt_errinfo *info);
/* Closes the transport; NULL is a no-op. Calls port->changed for each node that was up. No callback
 * runs after the function has returned. */
void sh_transport_close(struct sh_transport *transport);
/* Returns the URL at which the transport listens, with the actual port. */
const char *sh_transport_url(const struct sh_transport *transport);

/* Keeps a connection to the node at this URL from now on. Redials after each failure with a backoff
 * (retry_ms, doubling up to 5 times that), and at once if the node dials in or its URL changes.
 *
 * A NULL url closes all connections with the node, inbound ones too. The node may dial in again,
 * subject to port->known.
 *
 * Returns RT_E_INVAL for this node's own id or a URL over 255 bytes, and RT_E_NOMEM if memory is
 * short or too many nodes are known. */
rt_err sh_transport_peer(struct sh_transport *transport, uint64_t node, const char *url);
/* Sends a copy of the frame to a node. Returns RT_E_CLOSED if the lane is not connected, RT_E_FULL
 * if its queue is full, RT_E_INVAL for an empty frame, and RT_E_TOOLARGE for an oversized frame.
 * After an error nothing was sent. */
rt_err sh_transport_send(
	struct sh_transport *transport, uint64_t node, enum sh_lane lane, struct rt_bytes frame);
/* Like sh_transport_send, but compresses the frame on the calling thread, if that makes it smaller
 * and the peer supports compression. The peer's callback gets the original frame. */
rt_err sh_transport_send_compressed(
	struct sh_transport *transport, uint64_t node, enum sh_lane lane, struct rt_bytes frame);
bool sh_transport_up(const struct sh_transport *transport, uint64_t node);
/* Returns true if the last handshake with the node ended in a refusal by either side, or if the
 * connected process of that node is not `instance`. Only the transport's callbacks may call it. */
bool sh_transport_rejects(const struct sh_transport *transport, uint64_t node, uint64_t instance);

struct sh_damaged_frames {
	uint64_t count;
	/* sender and arrival time (rt_clock_now_ms) of the last frame with a wrong checksum */
	uint64_t from, at_ms;
};
/* Returns the count of frames with a wrong checksum. Each such frame has closed its connection. */
struct sh_damaged_frames sh_transport_damaged_frames(const struct sh_transport *transport);

/* Lets the caller poll for frames of the RAFT and CALL lanes instead of the transport's thread,
 * which saves a thread switch per frame. Returns a descriptor that the transport owns, valid until
 * close; call sh_transport_take whenever it is readable. In case the caller is busy, the
 * transport's thread still reads these lanes eight times per silence_ms, and before it reports a
 * node as unreachable. */
int sh_transport_lend(struct sh_transport *transport);
/* Undoes sh_transport_lend: the transport's thread polls the RAFT and CALL lanes again. */
void sh_transport_recall(struct sh_transport *transport);
/* Reads the frames that have arrived on the RAFT and CALL lanes, and passes them to port->receive
 * on the calling thread. */
void sh_transport_take(struct sh_transport *transport);

#endif
