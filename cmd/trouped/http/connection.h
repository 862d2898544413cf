/*
 * connection.h - one connection: its bytes in both directions, and how long each step may take.
 *
 *   IDLE --> HEADER --> BODY --> WAITING --> READING --> IDLE, or LINGERING --> CLOSED
 *    | ^                            ^-----------' a stream
 *    v |
 *  SHAKING, if its first byte is that of TLS
 *
 * One request at a time: the next is not looked at before the response has gone to the kernel. A
 * request that comes in one piece and whose response fits costs one recv and one send.
 *
 * Threads: the gateway's.
 * Memory:  the struct; bytes only while a header is not whole, requests stand in line, or the
 *          client does not read. A closed one is freed at the end of the turn.
 */
#ifndef CMD_TROUPED_HTTP_CONNECTION_H
#define CMD_TROUPED_HTTP_CONNECTION_H

#include <sys/queue.h>
#include <sys/uio.h>

#include "cmd/trouped/auth/auth.h"
#include "proto/json.h"
#include "runtime/tls/handshake_queue.h"
#include "runtime/tls/tls.h"

struct td_http_server;
struct td_request;

enum td_http_conn_state {
	TD_CONN_IDLE,
	TD_CONN_HEADER, /* some of one has come */
	TD_CONN_BODY,
	TD_CONN_WAITING,   /* for us */
	TD_CONN_SENDING,   /* the response */
	TD_CONN_LINGERING, /* what still comes would reset the connection, and the response */
	TD_CONN_THROTTLED, /* its refusal is made, and held back */
	TD_CONN_HANDSHAKE,
	TD_CONN_CLOSED,
	TD_CONN_STATES
};

/* What it is counted as. */
enum td_slot_kind {
	TD_SLOT_REQUESTS,
	TD_SLOT_STREAM,   /* while it follows events, or waits for them */
	TD_SLOT_OVERFLOW, /* one too many: it is told so */
	TD_SLOT_KINDS
};

struct td_http_conn {
	TAILQ_ENTRY(td_http_conn) link;     /* in its state, by since_ms */
	TAILQ_ENTRY(td_http_conn) overflow; /* those without a seat, by began_ms */
	struct rt_unauth_conn unauth;
	struct td_http_server *server;
	struct td_request *request; /* NULL: between two */
	struct rt_tls_stream *tls;  /* NULL: plain, or not begun */
	struct td_auth_state auth_state;
	struct td_principal *owner; /* the token whose share the connection counts for, or NULL */
	int fd;
	uint32_t events; /* that epoll is asked for */
	enum td_http_conn_state state;
	enum td_slot_kind slot;
	bool close_after;      /* with this response */
	bool lingers;          /* then */
	bool protocol_unknown; /* its first byte will say whether it speaks TLS */
	bool unread;           /* TLS has more for us, or has to write before it reads */
	bool served_once;      /* as a stranger: its next request waits for another */
	uint64_t since_ms;
	uint64_t linger_until_ms;                    /* while it goes on sending */
	uint64_t limited_ms;                         /* it was last told to wait; 0: never */
	uint64_t began_ms, last_read_ms, body_bytes; /* it, or its body, began; was last heard of */
	struct pr_buffer in, out;
	size_t taken, looked, sent; /* of in; of its rest for the header's end; of out */
};

TAILQ_HEAD(td_http_conn_list, td_http_conn);

/* False: epoll does not take it. */
RT_NODISCARD bool td_http_conn_open(
	struct td_http_server *server, int fd, struct td_http_conn **out);
/* What epoll says of it. */
void td_http_conn_ready(struct td_http_conn *conn, uint32_t events);
/* Its turn in the crowd: one step of its handshake, or one request. */
void td_http_conn_serve_queued(struct rt_unauth_conn *unauth);
void td_http_conn_set_state(struct td_http_conn *conn, enum td_http_conn_state state);
/* Copies what the kernel does not take at once. A failure closes it. */
void td_http_conn_send(struct td_http_conn *conn, struct iovec *parts, size_t count);
/* The response, or a page of a stream, was given to send. */
void td_http_conn_sent(struct td_http_conn *conn);
/* It is to be told to wait. True: it was a moment ago, and has not; so it is told late, by
 * td_response_send once more, and takes little from the others. */
bool td_http_conn_throttle(struct td_http_conn *conn);
/* After an answer of the node: takes up requests that stand in line. */
void td_http_conn_continue(struct td_http_conn *conn);
void td_http_conn_close(struct td_http_conn *conn);

/* Closes those whose time is up and frees the closed. When to call again; UINT64_MAX: never. */
uint64_t td_http_conn_sweep(struct td_http_server *server);

#endif
