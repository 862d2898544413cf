/* connection.c - serves the RPC protocol on a TCP or IPC connection (net/net.h): reads messages,
 * writes responses, and disconnects stalled clients. All responses of one loop iteration are
 * written together. An idle connection has no buffer. */
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "cmd/trouped/rpc/admission.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"

/* Output of this size is written without waiting for more responses. */
#define OUTPUT_EAGER_BYTES        ((size_t)256 << 10)
/* With more unsent output than this, nothing is read until the client reads. */
#define OUTPUT_BACKPRESSURE_BYTES ((size_t)1 << 20)
/* A client that transfers less than this within the stall timeout has stalled. */
#define PROGRESS_BYTES            ((size_t)16 << 10)
/* The node's greeting waits this long for the client's first bytes, because an HTTP client could not
 * show a response that follows the greeting. Clients of SP send their greeting at once, so only one
 * that waits for the node's is delayed. */
#define GREETING_WAIT_MS          1000u
/* The response to HTTP and to a wrong SP protocol. A client of nng cannot show it, but its dial then
 * fails with "Protocol error". After a greeting, nng would silently redial forever. */
#define WRONG_PROTOCOL                                                                            \
	"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/json\r\n\r\n" \
	"{\"error\":\"this is the RPC port, for a REQ socket of nng; HTTP is at the node's "      \
	"--http "                                                                                 \
	"address, by default 10 ports higher\"}\n"

struct td_connection {
	struct td_peer peer;
	bool needs_tls;
	bool has_greeted; /* The node's greeting, or WRONG_PROTOCOL, is in the output or sent. */
	struct rt_timer pause_reads;
	bool paused; /* Reading is paused until the timer pause_reads fires. */
	struct td_frames frames;
	TAILQ_ENTRY(td_connection) in_answered;
	/* The connection has responses to flush, and so is in its loop's list `answered`. */
	bool answered;
	size_t progress_bytes; /* bytes read or written since the stall timer started */
};

static struct td_connection *connection_of(struct td_net_conn *conn)
{
	return RT_CONTAINER(conn, struct td_connection, peer.conn);
}

/* ---- output ---- */

static uint8_t *connection_append_answer(
	struct td_connection *connection, const struct td_reply_route *route, size_t size)
{
	uint8_t *at = td_stream_append(&connection->peer.conn.stream,
		td_frames_head_size(&connection->frames, route) + size);
	return at == NULL ? NULL : td_frames_head_put(&connection->frames, at, route, size);
}

/* Writes the buffered output. Returns false if the connection must be closed. */
static bool rpc_connection_flush(struct td_net_conn *conn)
{
	ssize_t size = td_stream_flush(&conn->stream);
	connection_of(conn)->progress_bytes += size > 0 ? (size_t)size : 0;
	return size >= 0;
}

/* Appends the connection's first output, and ends the wait for the client's first bytes. */
static void connection_greet(struct td_net_conn *conn, struct rt_bytes greeting)
{
	uint8_t *at = td_stream_append(&conn->stream, greeting.size);
	if (at != NULL) {
		rt_bytes_put(at, greeting);
	} else {
		(void)shutdown(conn->stream.fd, SHUT_RDWR);
	}
	connection_of(conn)->has_greeted = true;
	td_net_conn_set_stalled(conn, false);
	rt_timer_stop(td_net_conn_loop(conn)->thread, &conn->timer);
}

static void connection_unanswer(struct td_connection *connection)
{
	if (connection->answered) {
		connection->answered = false;
		TAILQ_REMOVE(&td_peer_loop(&connection->peer)->answered, connection, in_answered);
	}
}

/* ---- clients that stall ---- */

/* Closes the connection. If the client is in the middle of sending a message and still reads its
 * responses, sends it `why` in a BUSY response first. */
static void connection_cut_off(struct td_net_conn *conn, const char *why)
{
	struct td_connection *connection = connection_of(conn);
	const struct pr_answer busy = {.code = TROUPE__CODE__CODE_BUSY,
		.error = rt_bytes_str(why),
		.retry_after_ms = TD_BUSY_RETRY_MS};
	struct td_reply_route route;
	if (!conn->stream.blocked && td_frames_route(&connection->frames, &route)) {
		uint8_t *at = connection_append_answer(connection, &route, pr_answer_size(&busy));
		if (at != NULL) {
			pr_answer_put(at, &busy);
			(void)rpc_connection_flush(conn);
		}
	}
	td_net_conn_close(conn);
}

/* Closes the longest-stalled connections while the loop buffers too much, so that they cannot take
 * the memory that other clients need. */
static void connection_evict_stalled(struct td_net_loop *loop, size_t held_bytes_max)
{
	for (struct td_net_conn *conn = TAILQ_FIRST(&loop->stalled), *next;
		conn != NULL && td_net_loop_holds_too_much(loop, held_bytes_max); conn = next) {
		next = TAILQ_NEXT(conn, in_stalled);
		if (conn->held_bytes > 0) {
			connection_cut_off(conn, "the memory for unfinished messages is used up, "
						 "and this one has stalled longest; resend it");
		}
	}
}

static bool connection_reads(struct td_net_conn *conn)
{
	return !conn->unauth.queued && !connection_of(conn)->paused &&
	       !(conn->stream.blocked &&
		       td_stream_unsent(&conn->stream) > OUTPUT_BACKPRESSURE_BYTES);
}

/* Updates what the connection polls for, whether it has stalled, and how much memory it holds. */
static void connection_update(struct td_net_conn *conn)
{
	struct td_connection *connection = connection_of(conn);
	const struct td_rpc_server_options *options = &connection->peer.server->options;
	struct td_net_loop *loop = td_net_conn_loop(conn);
	td_net_conn_watch(conn, connection_reads(conn), 0);
	size_t held = td_stream_held(&conn->stream);
	bool stalls = held > 0 || td_frames_incomplete(&connection->frames);
	if (conn->stalled && (!stalls || connection->progress_bytes >= PROGRESS_BYTES)) {
		td_net_conn_set_stalled(conn, false);
		rt_timer_stop(loop->thread, &conn->timer);
	}
	if (stalls && !conn->stalled) {
		connection->progress_bytes = 0;
		td_net_conn_set_stalled(conn, true);
		rt_timer_start(loop->thread, &conn->timer,
			connection->has_greeted ? options->stall_timeout_ms : GREETING_WAIT_MS);
	}
	td_net_conn_hold(conn, connection->frames.kept_cap + held);
	connection_evict_stalled(loop, options->held_bytes_max);
}

static void connection_send_now(struct td_net_conn *conn)
{
	connection_unanswer(connection_of(conn));
	if (rpc_connection_flush(conn)) {
		connection_update(conn);
	} else {
		td_net_conn_close(conn);
	}
}

/* ---- responses ---- */

static void connection_flush_answered(struct rt_thread *thread, struct rt_post *post)
{
	struct td_rpc_loop *loop = RT_CONTAINER(post, struct td_rpc_loop, flush);
	(void)thread;
	loop->flush_posted = false;
	while (!TAILQ_EMPTY(&loop->answered)) {
		connection_send_now(&TAILQ_FIRST(&loop->answered)->peer.conn);
	}
}

static uint8_t *connection_reserve(
	struct td_peer *peer, const struct td_reply_route *route, size_t size)
{
	if (peer->conn.state >= TD_NET_CLOSING) {
		return NULL;
	}
	uint8_t *at = connection_append_answer(connection_of(&peer->conn), route, size);
	/* The response cannot be buffered. Disconnect, so that the client retries. */
	if (at == NULL) {
		(void)shutdown(peer->conn.stream.fd, SHUT_RDWR);
	}
	return at;
}

/* Removes an authenticated connection from the handshake queue. A connection that is waiting for
 * its turn there is removed after that turn. */
static void connection_check_trusted(struct td_peer *peer)
{
	if (peer->trusted && !peer->conn.unauth.queued) {
		rt_handshake_queue_leave(&peer->server->net.handshakes, &peer->conn.unauth);
	}
}

static void connection_free_if_unused(struct td_peer *peer)
{
	if (peer->conn.state == TD_NET_CLOSED && peer->messages == 0) {
		free(connection_of(&peer->conn));
	}
}

static void connection_send_answer(struct td_peer *peer, const struct td_reply_route *route)
{
	struct td_net_conn *conn = &peer->conn;
	struct td_connection *connection = connection_of(conn);
	struct td_rpc_loop *loop = td_peer_loop(peer);
	(void)route;
	connection_check_trusted(peer);
	if (conn->state != TD_NET_SERVED) {
		/* The connection is closed, or is moving to another thread, which flushes it on
		 * arrival. */
		connection_free_if_unused(peer);
	} else if (conn->stream.blocked) {
		connection_update(conn);
	} else if (td_stream_unsent(&conn->stream) >= OUTPUT_EAGER_BYTES) {
		connection_send_now(conn);
	} else if (!connection->answered) {
		connection->answered = true;
		TAILQ_INSERT_TAIL(&loop->answered, connection, in_answered);
		if (!loop->flush_posted) {
			loop->flush_posted = true;
			rt_thread_post(loop->base.thread, &loop->flush);
		}
	}
}

static void connection_on_pause_end(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_connection *connection = RT_CONTAINER(timer, struct td_connection, pause_reads);
	(void)thread;
	connection->paused = false;
	connection_update(&connection->peer.conn);
}

/* Pauses reading for `ms`. Polling for input stops at the next connection_update. */
static void connection_pause_reads(struct td_peer *peer, uint32_t ms)
{
	struct td_connection *connection = connection_of(&peer->conn);
	if (peer->conn.state == TD_NET_SERVED && !connection->paused) {
		connection->paused = true;
		rt_timer_start(td_peer_loop(peer)->base.thread, &connection->pause_reads, ms);
	}
}

/* ---- input ---- */

/* Responds to the client's first bytes. If they are of another protocol, the decoder of frames then
 * rejects them, which closes the connection. */
static void connection_answer_first(struct td_net_conn *conn, struct rt_bytes input)
{
	const char *protocol = td_frames_other_protocol(input);
	const bool is_http = input.data[0] >= 'A' && input.data[0] <= 'Z';
	if (protocol != NULL) {
		td_admission_warn_of_protocol(&connection_of(conn)->peer, protocol);
	}
	connection_greet(conn, protocol != NULL || is_http
				       ? rt_bytes_str(WRONG_PROTOCOL)
				       : rt_bytes_of(TD_GREETING, TD_GREETING_BYTES));
}

/* Dispatches the complete messages in `input`. Returns their number, or -1 if the framing is
 * broken. */
static int connection_take(struct td_net_conn *conn, struct rt_bytes input)
{
	struct td_connection *connection = connection_of(conn);
	struct td_reply_route route;
	struct rt_bytes body;
	int count = 0;
	while (conn->state == TD_NET_SERVED) {
		enum td_framed found = td_frames_next(&connection->frames, &input, &route, &body);
		if (found != TD_FRAMED_REQUEST) {
			return found == TD_FRAMED_BROKEN ? -1 : count;
		}
		count++;
		if (connection->needs_tls && conn->stream.tls == NULL) {
			td_admission_reject_plaintext(&connection->peer, &route, body);
		} else {
			td_dispatch_message(&connection->peer, &route, body);
		}
	}
	return count;
}

static void connection_receive(struct td_net_conn *conn)
{
	struct td_connection *connection = connection_of(conn);
	const uint8_t *input = td_net_conn_loop(conn)->input;
	ssize_t size = td_net_conn_read(conn, TD_NET_READ_BYTES);
	if (!connection->has_greeted && size > 0) {
		connection_answer_first(conn, rt_bytes_of(input, (size_t)size));
	}
	int requests = size < 0 ? -1 : connection_take(conn, rt_bytes_of(input, (size_t)size));
	if (conn->state != TD_NET_SERVED) {
		return;
	}
	connection_check_trusted(&connection->peer);
	if (requests < 0) {
		(void)rpc_connection_flush(conn);
		td_net_conn_close(conn);
	} else if (requests > 0 && td_net_conn_may_move(conn)) {
		/* Send the buffered responses first, so that moving the connection to another
		 * thread does not delay them. */
		(void)rpc_connection_flush(conn);
		td_net_conn_move(conn);
	} else {
		/* New requests do not count as progress if the client does not read its
		 * responses. */
		if (!conn->stream.blocked) {
			connection->progress_bytes += requests > 0 ? PROGRESS_BYTES : (size_t)size;
		}
		if (connection->answered || conn->stream.blocked) {
			connection_update(conn);
		} else {
			connection_send_now(conn); /* sends the node's greeting */
		}
	}
}

/* ---- the callbacks of net/ ---- */

static void connection_ready(struct td_net_conn *conn, int events)
{
	struct td_connection *connection = connection_of(conn);
	if ((events & UV_WRITABLE) != 0) {
		connection_send_now(conn);
	}
	bool readable = conn->state == TD_NET_SERVED && connection_reads(conn) &&
			((events & UV_READABLE) != 0 || td_stream_has_input(&conn->stream));
	if (readable && conn->unauth.origin != NULL) {
		rt_handshake_queue_push(&connection->peer.server->net.handshakes, &conn->unauth);
		connection_update(conn);
	} else if (readable) {
		connection_receive(conn);
	} else if (connection->paused) {
		connection_update(conn);
	}
}

/* Handles the stall timeout, or the end of GREETING_WAIT_MS. Polls once more first, in case this
 * thread was slow and not the client. Any progress restarts or stops the timer; timer.place is 0
 * while it is not running. */
static void connection_timeout(struct td_net_conn *conn)
{
	connection_ready(conn, conn->events);
	if (!conn->stalled || conn->timer.place != 0) {
		return;
	}
	if (!connection_of(conn)->has_greeted) {
		connection_greet(conn, rt_bytes_of(TD_GREETING, TD_GREETING_BYTES));
		connection_send_now(conn);
	} else {
		connection_cut_off(conn,
			"the rest of the message did not come in time; closing the connection");
	}
}

static void connection_accepted(struct td_net_conn *conn, const struct td_listen_socket *socket)
{
	static const struct td_peer_ops ops = {.reserve = connection_reserve,
		.send = connection_send_answer,
		.pause_reads = connection_pause_reads};
	struct td_connection *connection = connection_of(conn);
	struct td_peer *peer = &connection->peer;
	td_admission_add_peer(peer, &ops);
	const struct td_rpc_server_options *options = &peer->server->options;
	td_auth_state_init(&peer->auth_state, conn->stream.fd, options->beside != NULL);
	connection->frames.ipc = socket->ipc;
	connection->needs_tls = socket->tls && !options->lenient;
	rt_timer_init(&connection->pause_reads, connection_on_pause_end);
}

static void connection_leaving(struct td_net_conn *conn)
{
	struct td_connection *connection = connection_of(conn);
	connection->paused = false;
	rt_timer_stop(td_net_conn_loop(conn)->thread, &connection->pause_reads);
	connection_unanswer(connection);
	if (conn->state == TD_NET_CLOSING && conn->stream.blocked) {
		atomic_fetch_add(&connection->peer.server->send_failures, 1);
	}
}

static void connection_closed(struct td_net_conn *conn)
{
	struct td_connection *connection = connection_of(conn);
	td_frames_done(&connection->frames);
	td_dispatch_disconnected(&connection->peer);
	connection_free_if_unused(&connection->peer);
}

/* Sends the buffered responses of a connection that is rejected for exceeding the connection limit.
 * Each of its calls has already got the response BUSY. */
static void connection_reject(struct td_net_conn *conn)
{
	(void)rpc_connection_flush(conn);
}

static void connection_init_loop(struct td_net_loop *base)
{
	struct td_rpc_loop *loop = RT_CONTAINER(base, struct td_rpc_loop, base);
	loop->thread_counters = td_counters_add_thread(td_rpc_server_of(base)->counters);
	loop->flush.run = connection_flush_answered;
	TAILQ_INIT(&loop->answered);
}

const struct td_net_ops td_rpc_net_ops = {
	.loop_size = sizeof(struct td_rpc_loop),
	.conn_size = sizeof(struct td_connection),
	.init_loop = connection_init_loop,
	.accepted = connection_accepted,
	.arrived = connection_send_now,
	.leaving = connection_leaving,
	.closed = connection_closed,
	.ready = connection_ready,
	.serve_queued = connection_receive,
	.timeout = connection_timeout,
	.reject = connection_reject,
	.evict_other = td_ws_evict,
};
