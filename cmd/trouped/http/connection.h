/*
 * connection.h - one HTTP connection: its input and output, and the timeout of each state.
 *
 *   IDLE --> HEADER --> BODY --> WAITING --> SENDING --> IDLE, or LINGERING --> CLOSED
 *    | ^                            ^-----------' an event stream
 *    v |
 *  HANDSHAKE, if the first byte starts a TLS record
 *
 * Requests are served one at a time: a pipelined request is not parsed until the previous response
 * has been handed to the kernel. A request that arrives in one piece and whose response fits the
 * socket's buffer costs one recv and one send.
 *
 * Threads: the HTTP server's thread.
 * Memory:  buffers exist only while a header is incomplete, requests are pipelined, or the client
 *          does not read. A closed connection is freed at the end of the loop iteration.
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
	TD_CONN_HEADER, /* part of a request header has arrived */
	TD_CONN_BODY,
	TD_CONN_WAITING, /* the server is working on the request */
	TD_CONN_SENDING, /* the client has yet to read the response */
	/* Input is read and discarded before closing, because unread input would reset the
	 * connection and destroy the response. */
	TD_CONN_LINGERING,
	/* A rate limit response is ready but is being delayed. */
	TD_CONN_THROTTLED,
	TD_CONN_HANDSHAKE,
	TD_CONN_CLOSED,
	TD_CONN_STATES
};

/* The limit that a connection is counted against. */
enum td_slot_kind {
	TD_SLOT_REQUESTS,
	TD_SLOT_STREAM,   /* It streams events or long-polls for them. */
	TD_SLOT_OVERFLOW, /* It is over the limit and will be rejected. */
	TD_SLOT_KINDS
};

struct td_http_conn {
	TAILQ_ENTRY(td_http_conn) link; /* In the list of its state, ordered by since_ms. */
	/* In the list of overflow connections, ordered by began_ms. */
	TAILQ_ENTRY(td_http_conn) overflow;
	struct rt_unauth_conn unauth;
	struct td_http_server *server;
	struct td_request *request; /* NULL between requests */
	struct rt_tls_stream *tls;  /* NULL if plaintext or before the handshake */
	struct td_auth_state auth_state;
	/* The token whose fair share the connection counts against, or NULL. */
	struct td_principal *owner;
	int fd;
	uint32_t events; /* the events registered with epoll */
	enum td_http_conn_state state;
	enum td_slot_kind slot;
	bool close_after; /* close after the current response */
	bool lingers;     /* enter TD_CONN_LINGERING before closing */
	/* No byte has arrived yet; the first one shows whether the client speaks TLS. */
	bool protocol_unknown;
	/* TLS has buffered input, or must write before it can read. */
	bool unread;
	/* The connection has had its turn. If it is untrusted, its next request waits in the
	 * handshake queue. */
	bool served_once;
	uint64_t since_ms;
	/* The latest end of lingering, for a client that keeps sending. */
	uint64_t linger_until_ms;
	uint64_t limited_ms; /* When the client last hit a rate limit; 0 if never. */
	/* When the connection, or its current body, began; when it last sent data; and the bytes of
	 * that body so far. */
	uint64_t began_ms, last_read_ms, body_bytes;
	struct pr_buffer in, out;
	/* The bytes of `in` consumed; the bytes after those already searched for the header's end;
	 * the bytes of `out` sent. */
	size_t taken, looked, sent;
};

TAILQ_HEAD(td_http_conn_list, td_http_conn);

/* Creates a connection for fd and registers it with epoll. Returns false if epoll_ctl fails. */
RT_NODISCARD bool td_http_conn_open(
	struct td_http_server *server, int fd, struct td_http_conn **out);
/* Handles the epoll events of the connection. */
void td_http_conn_ready(struct td_http_conn *conn, uint32_t events);
/* Serves a connection whose turn in the handshake queue has come: one step of its TLS handshake, or
 * one request. */
void td_http_conn_serve_queued(struct rt_unauth_conn *unauth);
void td_http_conn_set_state(struct td_http_conn *conn, enum td_http_conn_state state);
/* Sends the parts, and buffers what the kernel does not accept at once. An error closes the
 * connection. */
void td_http_conn_send(struct td_http_conn *conn, struct iovec *parts, size_t count);
/* Advances the connection's state after a response, or a page of an event stream, was passed to
 * td_http_conn_send. */
void td_http_conn_sent(struct td_http_conn *conn);
/* Call it before sending a rate limit response. Returns true if the client got one less than a
 * second ago and did not wait. The response is then delayed and sent by a later td_response_send,
 * so that the client costs the others little. */
bool td_http_conn_throttle(struct td_http_conn *conn);
/* Processes the pipelined input, and updates the epoll registration. Call it after a call has
 * completed. */
void td_http_conn_continue(struct td_http_conn *conn);
void td_http_conn_close(struct td_http_conn *conn);

/* Closes the connections that have timed out, and frees the closed ones. Returns the time in ms at
 * which to call it again, or UINT64_MAX if no timeout is pending. */
uint64_t td_http_conn_sweep(struct td_http_server *server);

#endif
