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

struct td_gateway;
struct td_request;

enum td_client_state {
	TD_CLIENT_IDLE,
	TD_CLIENT_HEADER, /* some of one has come */
	TD_CLIENT_BODY,
	TD_CLIENT_WAITING,   /* for us */
	TD_CLIENT_READING,   /* the response */
	TD_CLIENT_LINGERING, /* what still comes would reset the connection, and the response */
	TD_CLIENT_RESTING,   /* its refusal is made, and held back */
	TD_CLIENT_SHAKING,
	TD_CLIENT_CLOSED,
	TD_CLIENT_STATES
};

/* What it is counted as. */
enum td_seat {
	TD_SEAT_REQUESTS,
	TD_SEAT_STREAM, /* while it follows events, or waits for them */
	TD_SEAT_NONE,   /* one too many: it is told so */
	TD_SEATS
};

struct td_client {
	TAILQ_ENTRY(td_client) link;     /* in its state, by since_ms */
	TAILQ_ENTRY(td_client) standing; /* those without a seat, by came_ms */
	struct rt_unauth_conn stranger;
	struct td_gateway *gateway;
	struct td_request *request; /* NULL: between two */
	struct rt_tls_stream *tls;  /* NULL: plain, or not begun */
	struct td_auth_state auth_state;
	struct td_principal *owner; /* the token whose share the connection counts for, or NULL */
	int fd;
	uint32_t events; /* that epoll is asked for */
	enum td_client_state state;
	enum td_seat seat;
	bool ends;         /* with this response */
	bool lingers;      /* then */
	bool silent;       /* its first byte will say whether it speaks TLS */
	bool unread;       /* TLS has more for us, or has to write before it reads */
	bool has_had_turn; /* as a stranger: its next request waits for another */
	uint64_t since_ms;
	uint64_t linger_until_ms;               /* while it goes on sending */
	uint64_t limited_ms;                    /* it was last told to wait; 0: never */
	uint64_t came_ms, heard_ms, body_bytes; /* it, or its body, began; was last heard of */
	struct pr_text in, out;
	size_t taken, looked, sent; /* of in; of its rest for the header's end; of out */
};

TAILQ_HEAD(td_client_list, td_client);

/* False: epoll does not take it. */
RT_NODISCARD bool td_client_open(struct td_gateway *gateway, int fd, struct td_client **out);
/* What epoll says of it. */
void td_client_ready(struct td_client *client, uint32_t events);
/* Its turn in the crowd: one step of its handshake, or one request. */
void td_client_take_turn(struct rt_unauth_conn *stranger);
void td_client_enter(struct td_client *client, enum td_client_state state);
/* Copies what the kernel does not take at once. A failure closes it. */
void td_client_send(struct td_client *client, struct iovec *parts, size_t count);
/* The response, or a page of a stream, was given to send. */
void td_client_sent(struct td_client *client);
/* It is to be told to wait. True: it was a moment ago, and has not; so it is told late, by
 * td_response_send once more, and takes little from the others. */
bool td_client_rests(struct td_client *client);
/* After an answer of the node: takes up requests that stand in line. */
void td_client_go_on(struct td_client *client);
void td_client_close(struct td_client *client);

/* Closes those whose time is up and frees the closed. When to call again; UINT64_MAX: never. */
uint64_t td_client_sweep(struct td_gateway *gateway);

#endif
