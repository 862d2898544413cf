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

#include "sharding/transport/handshake.h"

#define SH_REMOTES_MAX    2048u /* nodes ever seen */
#define SH_SLOTS          4096u
#define SH_UNFINISHED_MAX 256u /* accepted, no valid hello yet */
#define SH_HANDSHAKE_MS   2000u
#define SH_LOOK_UP_MS     10000u /* of a name */
/* A connection that was open for this long is redialled without backoff. */
#define SH_STABLE_MS      1000u
#define SH_NOTES          256u
#define SH_NOTE_MS        5000u  /* the same words about the same node no more often */
#define SH_NOTE_DOWN_MS   60000u /* that it cannot be reached */
#define SH_LENGTH         4u     /* u32 little endian in front of each frame; 0: ping, pong */

struct sh_watch {
	/* events: of epoll */
	void (*ready)(struct sh_watch *watch, uint32_t events, uint64_t now);
	int fd; /* below 0: none */
	bool on;
	bool in_intake;            /* registered in the intake's epoll set, not the I/O thread's */
	struct rt_tls_stream *tls; /* NULL: plain */
};

/* Frames, each with its length, whole ones only. */
struct sh_chunk {
	struct sh_chunk *next;
	size_t capacity, used;
	uint8_t data[];
};

enum sh_dial_state {
	SH_DIAL_IDLE,
	SH_DIAL_RESOLVING, /* its name is looked up */
	SH_DIAL_CONNECTING,
	SH_DIAL_TLS,
	SH_DIAL_HELLO_SENT, /* said hello, waits for the answer */
	SH_DIAL_OPEN
};

struct sh_outbound {
	struct sh_watch watch; /* first, so that it leads back here */
	struct sh_remote *remote;
	enum sh_lane lane;
	enum sh_dial_state state;
	uint32_t turn; /* which address of a name */
	bool plain;    /* lenient, and TLS has failed: for one try */
	uint64_t next_at, backoff;
	uint64_t began, deadline;       /* of the try */
	uint64_t heard, pinged, opened; /* ms */
	size_t have;                    /* of the answer */
	uint8_t buffer[SH_HANDSHAKE_MAX];

	/* Protects watch.tls while open: senders write, the I/O thread reads. */
	uv_mutex_t tls_lock;

	uv_mutex_t lock;               /* of what follows */
	bool is_open;                  /* takes frames */
	struct sh_chunk *queue, *last; /* waits */
	struct sh_chunk *spare;
	uint64_t queued; /* bytes, with those in flight */
	bool sending, ping;
	bool left;                /* the sender has left the chunks in flight to the I/O thread */
	_Atomic uint32_t writers; /* senders that are writing */

	/* The chunks being written. They belong to the thread that set `sending`, or to the I/O
	 * thread once `left` is set. */
	struct sh_chunk *flight;
	size_t flown; /* bytes of its first chunk */
};

enum sh_inbound_state {
	SH_INBOUND_FIRST, /* its first byte says whether TLS follows */
	SH_INBOUND_TLS,
	SH_INBOUND_HELLO,
	SH_INBOUND_HELD,     /* waits: another process that runs as that node may be alive */
	SH_INBOUND_REFUSING, /* the other side was told, and is to hang up */
	SH_INBOUND_OPEN,
	SH_INBOUND_DEAD
};

struct sh_box;

struct sh_inbound {
	struct sh_watch watch;   /* first, so that it leads back here */
	struct sh_inbound *next; /* in the order they were accepted */
	struct sh_transport *transport;
	struct sh_remote *remote; /* set while the connection is open */
	enum sh_inbound_state state;
	uint64_t deadline, greeted; /* ms */
	uint64_t heard, ponged;     /* ms */
	struct sh_handshake *hello;
	char address[64];
	bool known_address; /* a node was reached at that address */
	uint8_t *buffer;
	size_t have;        /* of the buffer */
	struct sh_box *big; /* a frame that is read into directly */
	size_t big_have;

	uv_mutex_t lock; /* of what follows */
	bool closed;     /* the transport may be gone */
	bool paused;

	_Atomic bool resume;         /* there is room again */
	_Atomic uint64_t unreleased; /* bytes */
	_Atomic uint32_t references; /* the transport's and one of each frame */
};

struct sh_remote {
	struct sh_transport *transport;
	uint64_t node;
	char url[SH_URL_MAX + 1]; /* transport->lock; empty: hung up */
	/* Under transport->lock; the I/O thread has not seen the new URL. */
	bool url_changed;
	char dialled[SH_URL_MAX + 1]; /* empty: hung up */
	char address[64];             /* where that led last */
	struct sh_outbound outbound[SH_LANES];
	struct sh_inbound *inbound[SH_LANES];
	uint64_t instance;    /* the process our RAFT lane goes to */
	uint64_t incarnation; /* highest seen */
	_Atomic bool up;
};

struct sh_note {
	uint64_t hash, at;
};

struct sh_intake {
	struct sh_watch watch; /* an epoll set, which the I/O thread polls unless it is lent */
	bool more;             /* a read filled all its room */
	_Atomic bool lent;
};

struct sh_transport {
	struct sh_transport_options options; /* its strings are owned */
	char url[SH_URL_MAX + 1];
	uint64_t silence;
	int epoll;
	struct sh_watch listener, waker;
	struct sh_intake intake;
	uint64_t accept_at; /* after a failure; 0: accepts */
	/* Rate limit of TLS handshakes: the time at which their CPU cost so far is paid off.
	 * Indexed by sh_inbound.known_address. */
	uint64_t tls_debt_ns[2];
	struct sh_inbound *inlets, **inlets_tail;
	uint32_t unfinished;
	/* Something other than frames happened, so the I/O thread must check all connections. */
	bool changed;
	uint64_t due; /* time of the I/O thread's next timeout */
	struct sh_note notes[SH_NOTES];

	uv_thread_t io_thread;
	uv_mutex_t io_lock;
	_Atomic bool stopping;
	uv_mutex_t lock; /* of the URLs of remotes, and of making one */

	_Atomic uint32_t count;
	struct sh_remote *remotes[SH_REMOTES_MAX];
	_Atomic(struct sh_remote *) slots[SH_SLOTS]; /* by hash; never taken out */
};

/* ---- transport.c ---- */
/* Wakes the I/O thread, which then checks all connections. Any thread may call it. */
void sh_transport_wake(struct sh_transport *transport);
/* Takes fd and waits for these events of epoll. false: no memory; the watch has fd all the same. */
bool sh_watch_open(struct sh_transport *transport, struct sh_watch *watch, int fd, uint32_t events);
/* Sets the epoll events to wait for. With 0 events, a closed connection goes unnoticed too. */
bool sh_watch_want(struct sh_transport *transport, struct sh_watch *watch, uint32_t events);
void sh_watch_close(struct sh_watch *watch);
void sh_transport_note_due(struct sh_transport *transport, uint64_t at);
/* NULL: out of memory, or too many nodes. */
struct sh_remote *sh_transport_remote(struct sh_transport *transport, uint64_t node);
/* What a node can be reached for may have changed. */
void sh_remote_update(struct sh_remote *remote, const char *why);
/* Logs, unless the same was said about the same node in the last period_ms. */
void sh_transport_log(struct sh_transport *transport, uint64_t node, uint64_t period_ms,
	const char *fmt, ...) RT_PRINTF(4, 5);

/* ---- transport_io.c ---- */
/* Reads from the socket, through TLS if it has any. Returns the bytes read, 0 if none are
 * available, or a negative value if the connection has ended; *why is then valid until the watch is
 * closed. */
ssize_t sh_watch_read(
	struct sh_watch *watch, const struct iovec *parts, size_t count, const char **why);
/* After a part or nothing was taken, the next write begins with the rest. 0 at the end too, which
 * the next read tells of. */
size_t sh_watch_write(struct sh_watch *watch, const struct iovec *parts, size_t count);
/* 1: the handshake of TLS is over. Waits for what it needs next. */
int sh_watch_secure(struct sh_transport *transport, struct sh_watch *watch, const char **why);
/* There is something to read of which epoll does not know. */
bool sh_watch_has_input(const struct sh_watch *watch);

/* ---- transport_intake.c ---- */
/* False: see errno. */
bool sh_intake_open(struct sh_transport *transport);
/* Reads the frames that the thread which borrowed the intake has not read yet. The I/O thread calls
 * it whenever it wakes. */
void sh_intake_help(struct sh_transport *transport, uint64_t now);
void sh_intake_step(struct sh_transport *transport, uint64_t now);

/* ---- transport_auth.c ---- */
/* Reads on in a handshake, into a buffer of SH_HANDSHAKE_MAX bytes. RT_E_AGAIN: not all of it came
 * yet. RT_E_IO: the connection ended, and *why says how. Else what sh_handshake_decode says; an
 * identity that is not proven is left out. */
RT_NODISCARD rt_err sh_auth_recv(struct sh_watch *watch, uint8_t *buffer, size_t *have,
	struct sh_handshake *out, const char **why);
/* Adds the proof, and sends: a fresh connection takes 4 KiB at once. False: this one did not. */
bool sh_auth_send(
	const struct sh_transport *transport, struct sh_watch *watch, struct sh_handshake *words);
bool sh_auth_is_strict(const struct sh_transport *transport);
/* True: welcome. False: why says the reason, both sides named. */
bool sh_auth_version(struct sh_transport *transport, const struct sh_handshake *hello, char *why);
/* Calls port->known. */
bool sh_auth_hello(struct sh_transport *transport, const struct sh_handshake *hello, char *why);
bool sh_auth_welcome(const struct sh_remote *remote, const struct sh_handshake *welcome, char *why);
void sh_auth_duplicate(const struct sh_inbound *old, const struct sh_handshake *hello, char *why);

/* ---- transport_send.c ---- */
RT_NODISCARD rt_err sh_outbound_send(struct sh_outbound *outbound, struct rt_bytes frame);
void sh_outbound_ping(struct sh_outbound *outbound);
/* The socket takes bytes again. */
void sh_outbound_writable(struct sh_outbound *outbound);
/* Frees what was not sent. No thread sends any more. */
void sh_outbound_drop(struct sh_outbound *outbound);

/* ---- transport_dial.c ---- */
void sh_outbound_init(struct sh_outbound *outbound, struct sh_remote *remote, enum sh_lane lane);
void sh_outbound_done(struct sh_outbound *outbound);
void sh_outbound_step(struct sh_outbound *outbound, uint64_t now);
/* Closes the connection, or abandons an attempt to connect. */
void sh_outbound_close(struct sh_outbound *outbound);
/* The node is there, or has another URL: the next try does not wait, and is the first again. */
void sh_outbound_retry_now(struct sh_outbound *outbound);

/* ---- transport_recv.c ---- */
/* Starts reading frames from a connection that has been sent a welcome. */
void sh_inbound_open(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_receive(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_tick(struct sh_inbound *inbound, uint64_t now);

/* ---- transport_accept.c ---- */
/* Owns the socket. */
void sh_inbound_accept(struct sh_transport *transport, int fd, uint64_t now);
void sh_inbound_step(struct sh_inbound *inbound, uint64_t now);
void sh_inbound_close(struct sh_inbound *inbound);
/* After it is closed. */
void sh_inbound_release(struct sh_inbound *inbound);

#endif
