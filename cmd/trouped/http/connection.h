/*
 * connection.h - one HTTP connection (net/net.h): its input and output, the timeout of each state,
 * and the thread that serves it.
 *
 *    IDLE --> HEADER --> BODY --> WAITING --> SENDING --> IDLE, or LINGERING --> CLOSED
 *     | ^                            ^-----------' an event stream
 *     v |
 *   HANDSHAKE, on a port that offers TLS
 *
 * Requests are served one at a time: a pipelined request is not parsed until the previous response
 * has been handed to the kernel. A request that arrives in one piece and whose response fits the
 * socket's buffer costs one recv and one send.
 *
 * A connection is untrusted until it shows a valid token, or, with TLS but no tokens, until its
 * handshake is complete. An untrusted connection stays on the accept loop, and is evicted when the
 * connection limit is reached. Its TLS handshake, and all of its requests after the first, wait in
 * the handshake queue.
 *
 * A trusted connection moves to a shard thread once it has made a few light requests in a row (see
 * http_core.h), and moves back to the accept loop for any other request.
 *
 * An overflow connection, accepted over the limit, waits for its request header, so that an event
 * stream can still be admitted and a rejection has the form that the client expects. After a short
 * time, or when there are too many overflow connections, it gets 503 without its request being
 * read.
 *
 * Threads: the thread of the connection's loop.
 * Memory:  buffers exist only while a header is incomplete, requests are pipelined, or the client
 *          does not read. A closed connection is freed when its request has ended.
 */
#ifndef CMD_TROUPED_HTTP_CONNECTION_H
#define CMD_TROUPED_HTTP_CONNECTION_H

#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/net/net.h"
#include "proto/json.h"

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

struct td_http_conn {
	/* An event stream or a long poll counts against a limit of its own, instead of the
	 * connection limit. base.slot is TD_SLOT_NONE during such a request. */
	struct td_net_conn base;
	struct td_http_server *server;
	struct td_request *request; /* NULL between requests */
	struct td_auth_state auth_state;
	/* The token whose fair share the connection counts against, or NULL. */
	struct td_principal *owner;
	enum td_http_conn_state state;
	/* consecutive "light" requests (those that a shard thread may serve), including the current
	 * one */
	uint32_t light_requests;
	bool trusted;
	bool close_after; /* close after the current response */
	bool lingers;     /* enter TD_CONN_LINGERING before closing */
	/* A request was served. If the connection is still unauthenticated, its next request waits
	 * in the handshake queue (net/net.h). */
	bool served_once;
	/* When the state began, and when the timer fires (UINT64_MAX if it is not running). */
	uint64_t since_ms, timer_ms;
	/* The latest end of lingering, for a client that keeps sending. */
	uint64_t linger_until_ms;
	uint64_t limited_ms; /* When the client last hit a rate limit; 0 if never. */
	/* When the current body began, when the client last sent data, and the bytes of that body
	 * so far. */
	uint64_t began_ms, last_read_ms, body_bytes;
	struct pr_buffer in;
	/* How many bytes of `in` are consumed, and how many further bytes were already searched for
	 * the header's end. */
	size_t taken, looked;
};

extern const struct td_net_ops td_http_net_ops;

void td_http_conn_set_state(struct td_http_conn *conn, enum td_http_conn_state state);
void td_http_conn_set_trusted(struct td_http_conn *conn, bool trusted);
/* Returns false if the connection's file descriptor is one of those reserved for the store. */
bool td_http_conn_fd_allowed(const struct td_http_conn *conn);
/* Tries to admit a connection that was accepted beyond the connection limit (an overflow
 * connection). Returns true if the connection is admitted. Otherwise writes the reason to `why`. */
bool td_http_conn_claim_slot(struct td_http_conn *conn, char *why, size_t why_size);

/* Sends the parts with one write, and buffers what the kernel does not accept at once. An error
 * closes the connection. */
void td_http_conn_send(struct td_http_conn *conn, const struct rt_bytes *parts, size_t count);
/* Advances the connection's state after a response, or a page of an event stream, was passed to
 * td_http_conn_send. */
void td_http_conn_sent(struct td_http_conn *conn);
/* Call it before sending a rate limit response. Returns true if the client got one less than a
 * second ago and did not wait. The response is then delayed and sent by a later td_response_send,
 * so that the client costs the others little. */
bool td_http_conn_throttle(struct td_http_conn *conn);
/* Call it after a call to the node has completed, as the last use of `conn`. Processes pipelined
 * requests, and then polls the socket or moves the connection to another thread. Frees a connection
 * that is closed and has no request. */
void td_http_conn_continue(struct td_http_conn *conn);
/* Shortens the timeouts of all connections of the accept loop, for shutting down. Call it through
 * td_net_run. */
void td_http_conn_begin_closing(struct td_net_loop *accept_loop, void *arg);

#endif
