/*
 * transport_core.h - private declarations shared by the files of the transport (transport.h).
 *
 *   outbound  a connection that this node dialled, for one lane        transport_dial.c
 *             and the frames that it sends                             transport_send.c
 *   inbound   a connection that another node dialled                   transport_accept.c
 *             and the frames that it receives                          transport_recv.c
 *   auth      which nodes may connect, and the texts of refusals       transport_auth.c
 *   remote    a peer: three outbound, up to three inbound connections  transport.c
 *   watch     a socket that is registered with epoll                   transport.c
 *             and its reads and writes, plain or by TLS                transport_io.c
 *   intake    the epoll set of the inbound RAFT and CALL lanes         transport_intake.c
 *
 * Threads: each transport has one I/O thread, which polls all sockets. It dials, handshakes, pings,
 *          reads, closes and calls the port. Senders write to the socket themselves, and leave to
 *          the I/O thread only what the socket does not accept at once. Unless noted otherwise,
 *          fields are protected by io_lock, which is held by the I/O thread while it is not
 *          polling, or by a thread in sh_transport_take.
 * Order:   only the I/O thread closes an outbound connection, after waiting for its `writers`. Only
 *          the I/O thread dials and frees, and never while any thread walks a list of epoll events.
 *          So an event for a socket that was closed meanwhile still finds its watch, marked as
 *          closed.
 */
#ifndef SHARDING_TRANSPORT_TRANSPORT_CORE_H
#define SHARDING_TRANSPORT_TRANSPORT_CORE_H

#include <uv.h>

#include "runtime/base/hash.h"
#include "sharding/transport/handshake.h"

#define SH_REMOTES_MAX       2048u /* maximum number of nodes in a transport's lifetime */
#define SH_SLOTS             4096u
#define SH_UNFINISHED_MAX    256u /* maximum accepted connections without a valid hello */
#define SH_HANDSHAKE_MS      2000u
#define SH_LOOK_UP_MS        10000u /* timeout of a DNS lookup */
/* A connection that was open for this long is redialled without backoff. */
#define SH_STABLE_MS         1000u
#define SH_NOTES             256u
#define SH_NOTE_MS           5000u  /* minimum interval between equal log lines about one node */
#define SH_NOTE_DOWN_MS      60000u /* like SH_NOTE_MS, for the log line "cannot reach" */
/* Bytes of the little-endian length before each frame; length 0 is a ping or pong. */
#define SH_LENGTH            4u
#define SH_LENGTH_COMPRESSED (UINT32_C(1) << 31) /* flags a compressed frame (compress.h) */
/* From SH_VERSION_CHECKSUMS on, a checksum of the length and a checksum of the frame follow the
 * length. Without the first, a corrupted length would make the receiver wait for the rest of the
 * frame. */
#define SH_CHECKSUM          4u
#define SH_HEAD_MAX          (SH_LENGTH + 2 * SH_CHECKSUM)

static inline uint32_t sh_checksum(const uint8_t *bytes, size_t size)
{
	return (uint32_t)rt_hash(bytes, size);
}

struct sh_watch {
	/* Called with the epoll events that occurred. */
	void (*ready)(struct sh_watch *watch, uint32_t events, uint64_t now);
	int fd; /* negative if there is no socket */
	bool on;
	/* registered in the epoll set that a shard thread may poll (transport_intake.c), not in the
	 * I/O thread's */
	bool in_intake;
	struct rt_tls_stream *tls; /* NULL for a plain connection */
};

/* A buffer of whole frames, each preceded by its length. */
struct sh_chunk {
	struct sh_chunk *next;
	size_t capacity, used;
	uint8_t data[];
};

enum sh_dial_state {
	SH_DIAL_IDLE,
	SH_DIAL_RESOLVING, /* the host name is being looked up */
	SH_DIAL_CONNECTING,
	SH_DIAL_TLS,
	SH_DIAL_HELLO_SENT, /* the hello was sent, and the response is awaited */
	SH_DIAL_OPEN
};

struct sh_outbound {
	struct sh_watch watch; /* must be first, so that a watch can be cast to its connection */
	struct sh_remote *remote;
	enum sh_lane lane;
	enum sh_dial_state state;
	uint32_t turn; /* selects one of the host name's addresses */
	bool plain;    /* TLS failed and is optional, so the next attempt is plain */
	uint64_t next_at, backoff;
	uint64_t began, deadline;       /* start and deadline of the current attempt */
	uint64_t heard, pinged, opened; /* times in ms */
	size_t have;                    /* bytes of the handshake response received so far */
	uint8_t buffer[SH_HANDSHAKE_MAX];

	/* Protects watch.tls while open: senders write, the I/O thread reads. */
	uv_mutex_t tls_lock;

	_Atomic uint32_t version; /* the connection's protocol version; written under `lock` */

	uv_mutex_t lock;               /* protects the fields below */
	bool is_open;                  /* the connection accepts frames */
	struct sh_chunk *queue, *last; /* chunks that wait to be written */
	struct sh_chunk *spare;
	uint64_t queued; /* queued bytes, including those in flight */
	bool sending, ping;
	/* the sending thread has handed the chunks in flight over to the I/O thread */
	bool left;
	_Atomic uint32_t writers; /* number of sender threads that are writing to the socket */

	/* The chunks being written to the socket. They belong to the thread that set `sending`,
	 * until that thread hands them over to the I/O thread by setting `left`. */
	struct sh_chunk *flight;
	size_t flown; /* bytes of the first chunk in flight that are already written */
};

enum sh_inbound_state {
	SH_INBOUND_FIRST, /* waits for the first byte, which shows whether TLS follows */
	SH_INBOUND_TLS,
	SH_INBOUND_HELLO,
	/* Waits, because another process is connected with the same node id and may still be
	 * alive. */
	SH_INBOUND_HELD,
	SH_INBOUND_REFUSING, /* a refusal was sent; waits for the caller to close */
	SH_INBOUND_OPEN,
	SH_INBOUND_DEAD
};

struct sh_box;

struct sh_inbound {
	struct sh_watch watch;   /* must be first, so that a watch can be cast to its connection */
	struct sh_inbound *next; /* in the order they were accepted */
	struct sh_transport *transport;
	/* the state of the node at the other end; set while the connection is open */
	struct sh_remote *remote;
	enum sh_inbound_state state;
	uint64_t deadline, greeted; /* times in ms */
	uint64_t heard, ponged;     /* times in ms */
	struct sh_handshake *hello;
	char address[64];
	bool known_address; /* the caller's IP address is that of a member that this node dials */
	uint8_t *buffer;
	size_t have;        /* bytes in the buffer */
	struct sh_box *big; /* a large frame that is being read directly into its own memory */
	size_t big_have;

	uv_mutex_t lock; /* protects the fields below */
	bool closed;     /* once set, do not use the transport: it may have been freed */
	bool paused;

	_Atomic bool resume; /* enough frames were released to resume reading */
	/* bytes of the frames that were passed to the receiver, and that it has not released yet */
	_Atomic uint64_t unreleased;
	_Atomic uint32_t references; /* one for the transport, and one for each unreleased frame */
};

struct sh_remote {
	struct sh_transport *transport;
	uint64_t node;
	/* Protected by transport->lock; empty if the node is not to be dialled. */
	char url[SH_URL_MAX + 1];
	/* Protected by transport->lock; the I/O thread has not seen the new URL yet. */
	bool url_changed;
	char dialled[SH_URL_MAX + 1]; /* the URL in use; empty if the node is not dialled */
	char address[64];             /* the IP address to which that URL last resolved */
	struct sh_outbound outbound[SH_LANES];
	struct sh_inbound *inbound[SH_LANES];
	uint64_t instance;    /* id of the process to which the outbound RAFT lane is connected */
	uint64_t incarnation; /* the incarnation in the node's newest handshake */
	bool is_refused;      /* see sh_transport_rejects */
	_Atomic bool up;
};

struct sh_note {
	uint64_t hash, at;
};

struct sh_intake {
	/* An epoll set of incoming connections. The I/O thread polls it, unless the caller of
	 * sh_transport_lend has taken over the polling. */
	struct sh_watch watch;
	bool more; /* a read filled its buffer, so more may be waiting */
	_Atomic bool lent;
};

struct sh_transport {
	struct sh_transport_options options; /* the transport owns the strings */
	char url[SH_URL_MAX + 1];
	uint64_t silence;
	int epoll;
	struct sh_watch listener, waker;
	struct sh_intake intake;
	uint64_t accept_at; /* when to resume accepting after a failure; 0 while accepting */
	/* Rate limit of TLS handshakes: the time until which past handshakes have used up the CPU
	 * budget. Index 1 is for callers at a member's IP address, and index 0 for all others
	 * (sh_inbound.known_address). */
	uint64_t tls_debt_ns[2];
	struct sh_inbound *inlets, **inlets_tail;
	uint32_t unfinished;
	/* Something other than frames happened, so the I/O thread must check all connections. */
	bool changed;
	uint64_t tick_at;
	uint64_t due; /* time of the I/O thread's next timeout */
	struct sh_note notes[SH_NOTES];

	uv_thread_t io_thread;
	uv_mutex_t io_lock;
	_Atomic bool stopping;
	uv_mutex_t lock; /* protects the URLs of remotes, and the creation of a remote */

	_Atomic uint64_t damaged_frames, damaged_from, damaged_ms; /* struct sh_damaged_frames */

	_Atomic uint32_t count;
	struct sh_remote *remotes[SH_REMOTES_MAX];
	/* Hash table of remotes; entries are never removed. */
	_Atomic(struct sh_remote *) slots[SH_SLOTS];
};

/* ---- transport.c ---- */
/* Wakes the I/O thread, which then checks all connections. Any thread may call it. */
void sh_transport_wake(struct sh_transport *transport);
/* Takes ownership of fd, and registers it for these epoll events. Returns false if memory is short;
 * the watch owns fd even then. */
bool sh_watch_open(struct sh_transport *transport, struct sh_watch *watch, int fd, uint32_t events);
/* Sets the epoll events to wait for. With 0 events, a closed connection goes unnoticed too. */
bool sh_watch_want(struct sh_transport *transport, struct sh_watch *watch, uint32_t events);
void sh_watch_close(struct sh_watch *watch);
void sh_transport_note_due(struct sh_transport *transport, uint64_t at);
/* Finds or creates the record of a node. Returns NULL if memory is short or there are too many
 * nodes. */
struct sh_remote *sh_transport_remote(struct sh_transport *transport, uint64_t node);
/* Recomputes whether the node is reachable, and calls port->changed if that has changed. */
void sh_remote_update(struct sh_remote *remote, const char *why);
/* Logs a warning, unless the same text was logged about the same node in the last period_ms. */
void sh_transport_log(struct sh_transport *transport, uint64_t node, uint64_t period_ms,
	const char *fmt, ...) RT_PRINTF(4, 5);

/* ---- transport_io.c ---- */
/* Reads from the socket, through TLS if it has any. Returns the bytes read, 0 if none are
 * available, or a negative value if the connection has ended; *why is then valid until the watch is
 * closed. */
ssize_t sh_watch_read(
	struct sh_watch *watch, const struct iovec *parts, size_t count, const char **why);
/* Writes to the socket, and returns the bytes accepted. After a partial write, the next write must
 * begin with the rest. Also returns 0 if the connection has ended, which the next read reports. */
size_t sh_watch_write(struct sh_watch *watch, const struct iovec *parts, size_t count);
/* Advances the TLS handshake, and registers for the event that it needs next. Returns 1 when it is
 * complete, 0 while it is in progress, and a negative value on failure. */
int sh_watch_secure(struct sh_transport *transport, struct sh_watch *watch, const char **why);
/* Returns true if TLS has buffered input, which epoll does not report. */
bool sh_watch_has_input(const struct sh_watch *watch);

/* ---- transport_intake.c ---- */
/* Creates the intake, a separate epoll set for the inbound RAFT and CALL connections, which a shard
 * thread can poll directly. On failure, returns false with errno set. */
bool sh_intake_open(struct sh_transport *transport);
/* Reads the frames that wait in the intake, the epoll set of the inbound RAFT and CALL connections,
 * while a shard thread polls that set but has not read them yet. The I/O thread calls it whenever
 * it wakes. */
void sh_intake_help(struct sh_transport *transport, uint64_t now);
void sh_intake_step(struct sh_transport *transport, uint64_t now);

/* ---- transport_auth.c ---- */
/* Continues to read a handshake into a buffer of SH_HANDSHAKE_MAX bytes. Returns RT_E_AGAIN while
 * it is incomplete, and RT_E_IO, with the reason in *why, if the connection ended. Otherwise
 * returns the result of sh_handshake_decode, and clears an identity that is not proven. */
rt_err sh_auth_recv(struct sh_watch *watch, uint8_t *buffer, size_t *have, struct sh_handshake *out,
	const char **why);
/* Returns the identity that this node sends to the remote node in a hello or welcome. */
struct sh_identity sh_auth_self(const struct sh_remote *remote);
/* Signs and sends a handshake. Returns false unless one write sent all of it. A new connection
 * normally accepts 4 KiB at once. */
bool sh_auth_send(
	const struct sh_transport *transport, struct sh_watch *watch, struct sh_handshake *words);
bool sh_auth_is_strict(const struct sh_transport *transport);
/* The next functions return true if the peer is accepted. Otherwise they write the reason, naming
 * both nodes, to `why`. sh_auth_version always returns false: it is called to describe a mismatch
 * of protocol versions that the caller has found. */
bool sh_auth_version(struct sh_transport *transport, const struct sh_handshake *hello, char *why);
/* Checks the hello of a node that has dialled this one. The check includes asking port->known
 * whether that node is a member of the cluster. */
bool sh_auth_hello(struct sh_transport *transport, const struct sh_handshake *hello, char *why);
bool sh_auth_welcome(const struct sh_remote *remote, const struct sh_handshake *welcome, char *why);
void sh_auth_duplicate(const struct sh_inbound *old, const struct sh_handshake *hello, char *why);

/* ---- transport_send.c ---- */
rt_err sh_outbound_send(
	struct sh_outbound *outbound, struct rt_bytes frame, bool compress, uint64_t limit_bytes);
void sh_outbound_ping(struct sh_outbound *outbound);
/* Continues writing once the socket is writable again. */
void sh_outbound_writable(struct sh_outbound *outbound);
/* Frees the frames that were not sent. No thread may be sending. */
void sh_outbound_drop(struct sh_outbound *outbound);

/* ---- transport_dial.c ---- */
void sh_outbound_init(struct sh_outbound *outbound, struct sh_remote *remote, enum sh_lane lane);
void sh_outbound_done(struct sh_outbound *outbound);
void sh_outbound_step(struct sh_outbound *outbound, uint64_t now);
/* Closes the connection, or abandons an attempt to connect. */
void sh_outbound_close(struct sh_outbound *outbound);
/* Resets the backoff and dials at once, because the node is back or has a new URL. */
void sh_outbound_retry_now(struct sh_outbound *outbound);

/* ---- transport_recv.c ---- */
/* Starts reading frames from an inbound connection whose handshake this node has accepted by
 * sending a welcome (handshake.h). */
void sh_inbound_open(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_receive(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_tick(struct sh_inbound *inbound, uint64_t now);

/* ---- transport_accept.c ---- */
/* Starts the handshake of an accepted socket, and takes ownership of fd. */
void sh_inbound_accept(struct sh_transport *transport, int fd, uint64_t now);
void sh_inbound_step(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_close(struct sh_inbound *inbound);
/* Drops one reference to the connection, and frees it after the last. */
void sh_inbound_release(struct sh_inbound *inbound);

#endif
