/* connection.c - serves HTTP on one connection: reading, writing, timeouts, rejecting a connection
 * over the limit, and choosing its thread. */
#include "cmd/trouped/http/connection.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/rpc/frames.h"
#include "proto/troupe.pb-c.h"
#include "proto/wire.h"

#define IDLE_MS              60000u
/* A body may take BODY_MS, and a millisecond more for each BODY_RATE bytes that have arrived. */
#define BODY_MS              10000u
#define BODY_RATE            16u
#define RETRY_MS             1000u  /* the shortest delay that Retry-After can express */
#define LINGER_MS            10000u /* how long input is still discarded before a close */
#define ENDING_MS            1000u  /* during shutdown, no connection timeout is longer than this */
#define OVERFLOW_MS          250u /* how long an overflow connection waits for its request header */
#define UNTRUSTED_READ_BYTES 4096u
/* A connection moves to a shard thread after this many consecutive light requests: small commands
 * and queries, which a shard thread can serve itself (http_core.h). For a client that makes only
 * one request, moving costs more than it saves. */
#define LIGHT_REQUESTS       2u

/* The timeout of each state, or 0 if it has none. */
static const uint32_t limits_ms[TD_CONN_STATES] = {
	[TD_CONN_IDLE] = IDLE_MS,
	[TD_CONN_HEADER] = 5000, /* from the header's first byte to its last */
	[TD_CONN_BODY] = 1000,   /* the interval between checks of the body's progress */
	[TD_CONN_SENDING] = 60000,
	[TD_CONN_LINGERING] = 2000,
	[TD_CONN_THROTTLED] = 200,
	[TD_CONN_HANDSHAKE] = 5000,
};

static struct td_http_conn *http_conn_of(struct td_net_conn *base)
{
	return RT_CONTAINER(base, struct td_http_conn, base);
}

/* ---- states ---- */

static uint64_t http_conn_state_ends_ms(const struct td_http_conn *conn)
{
	uint32_t limit = limits_ms[conn->state];
	if (limit == 0) {
		return UINT64_MAX;
	}
	return conn->since_ms + (conn->server->closing ? MIN(limit, ENDING_MS) : limit);
}

/* Makes the timer fire no later than the connection's next timeout. A timer that fires earlier is
 * left running, so a busy connection restarts its timer only once a minute. */
static void http_conn_start_timer(struct td_http_conn *conn)
{
	const struct td_http_loop *loop = td_http_loop_of(conn);
	uint64_t due_ms = http_conn_state_ends_ms(conn);
	if (conn->base.slot == TD_SLOT_OVERFLOW) {
		due_ms = MIN(due_ms, conn->base.accepted_ms + OVERFLOW_MS);
	}
	if (due_ms < conn->timer_ms) {
		conn->timer_ms = due_ms;
		rt_timer_start(
			loop->base.thread, &conn->base.timer, due_ms - MIN(due_ms, loop->now_ms));
	}
}

void td_http_conn_set_state(struct td_http_conn *conn, enum td_http_conn_state state)
{
	if (conn->state != TD_CONN_CLOSED) {
		conn->state = state;
		conn->since_ms = td_http_loop_of(conn)->now_ms;
		/* Remove and add again, which moves the connection to the end of the stalled
		 * list. */
		td_net_conn_set_stalled(&conn->base, false);
		td_net_conn_set_stalled(&conn->base, state == TD_CONN_SENDING);
		http_conn_start_timer(conn);
	}
}

/* Records whether the connection is authenticated (`trusted`). An unauthenticated connection must
 * wait for its turn in the handshake queue, which belongs to the loop that accepts connections. So
 * on a shard thread it is only flagged, and td_http_conn_continue later moves it to that loop. */
void td_http_conn_set_trusted(struct td_http_conn *conn, bool trusted)
{
	struct td_net_conn *base = &conn->base;
	conn->trusted = trusted;
	if (trusted) {
		rt_handshake_queue_leave(&conn->server->net.handshakes, &base->unauth);
	} else if (base->unauth.origin == NULL && base->state == TD_NET_SERVED &&
		   td_net_loop_accepts(td_net_conn_loop(base))) {
		rt_handshake_queue_join(
			&conn->server->net.handshakes, &base->unauth, base->stream.fd);
	}
}

static bool http_conn_is_light(const struct td_http_conn *conn)
{
	return conn->trusted && conn->light_requests >= LIGHT_REQUESTS;
}

static bool http_conn_must_leave_shard(const struct td_http_conn *conn)
{
	return !td_net_loop_accepts(td_net_conn_loop(&conn->base)) && !http_conn_is_light(conn);
}

bool td_http_conn_throttle(struct td_http_conn *conn)
{
	uint64_t now = td_http_loop_of(conn)->now_ms;
	bool delays = conn->state != TD_CONN_THROTTLED && conn->limited_ms != 0 &&
		      now - conn->limited_ms < RETRY_MS;
	conn->limited_ms = now;
	if (delays) {
		td_http_conn_set_state(conn, TD_CONN_THROTTLED);
	}
	return delays;
}

/* ---- output ---- */

/* Writes the buffered output. Returns true if the kernel has accepted any of it. */
static bool http_conn_flush(struct td_http_conn *conn)
{
	struct td_stream *stream = &conn->base.stream;
	ssize_t sent = td_stream_flush(stream);
	if (sent < 0) {
		td_net_conn_close(&conn->base);
	} else {
		td_net_conn_hold(&conn->base, stream->output_size);
	}
	return sent > 0;
}

void td_http_conn_send(struct td_http_conn *conn, const struct rt_bytes *parts, size_t count)
{
	struct td_net_loop *loop = td_net_conn_loop(&conn->base);
	size_t size = 0;
	for (size_t i = 0; i < count; i++) {
		size += parts[i].size;
	}
	if (conn->state == TD_CONN_CLOSED || size == 0) {
		return;
	}
	uint8_t *at = td_stream_append(&conn->base.stream, size);
	if (at == NULL) {
		td_net_conn_close(&conn->base);
		return;
	}
	for (size_t i = 0; i < count; i++) {
		at = rt_bytes_put(at, parts[i]);
	}
	(void)http_conn_flush(conn);
	/* While too much output is buffered, close connections whose clients have stopped reading.
	 * A response that alone exceeds the limit raises it, so it evicts no other connection. */
	size_t most = size > TD_HELD_MAX ? size + TD_HELD_MAX : TD_HELD_MAX;
	while (!TAILQ_EMPTY(&loop->stalled) && td_net_loop_holds_too_much(loop, most)) {
		td_net_conn_close(TAILQ_FIRST(&loop->stalled));
	}
}

void td_http_conn_sent(struct td_http_conn *conn)
{
	if (conn->state == TD_CONN_CLOSED) {
		return;
	}
	if (td_stream_unsent(&conn->base.stream) > 0) {
		td_http_conn_set_state(conn, TD_CONN_SENDING);
	} else if (conn->request != NULL) {
		td_http_conn_set_state(conn, TD_CONN_WAITING);
		td_response_continue(conn->request);
	} else if (!conn->close_after) {
		td_http_conn_set_state(conn, TD_CONN_IDLE);
	} else if (conn->lingers && td_stream_shutdown(&conn->base.stream)) {
		conn->linger_until_ms = td_http_loop_of(conn)->now_ms + LINGER_MS;
		td_http_conn_set_state(conn, TD_CONN_LINGERING);
	} else {
		td_net_conn_close(&conn->base);
	}
}

static void http_conn_write(struct td_http_conn *conn)
{
	bool some = http_conn_flush(conn), all = td_stream_unsent(&conn->base.stream) == 0;
	/* Any progress restarts the timeout of an event stream. */
	if (conn->state == TD_CONN_SENDING && (all || (some && conn->request != NULL))) {
		td_http_conn_sent(conn);
	}
}

/* ---- input ---- */

/* Tells a client of nng's REQ protocol that it has the wrong port. It can show an error only as the
 * response to a request, so this function greets it, and waits for the start of its first request.
 * `input` is all that the client has sent. Returns true once the response is sent. */
static bool http_conn_reject_nng(struct td_http_conn *conn, struct rt_bytes input)
{
	/* With UNAVAILABLE, a client that knows other nodes goes on to those. */
	const struct pr_answer answer = {.code = TROUPE__CODE__CODE_UNAVAILABLE,
		.lasting = true,
		.error = rt_bytes_str("this is the HTTP port; dial the node's --rpc address, by "
				      "default 10 ports lower")};
	const size_t size = input.size;
	struct td_frames frames = {0};
	struct td_reply_route route;
	struct rt_bytes output = rt_bytes_of(TD_GREETING, TD_GREETING_BYTES), body;
	uint8_t response[256];
	if (conn->state == TD_CONN_IDLE) {
		td_http_conn_set_state(conn, TD_CONN_HEADER);
		td_http_conn_send(conn, &output, 1);
	}
	const enum td_framed found = td_frames_next(&frames, &input, &route, &body);
	const bool has_route = found == TD_FRAMED_REQUEST ||
			       (found == TD_FRAMED_NOTHING && td_frames_route(&frames, &route));
	if (has_route) {
		uint8_t *at =
			td_frames_head_put(&frames, response, &route, pr_answer_size(&answer));
		output = rt_bytes_of(response, (size_t)(pr_answer_put(at, &answer) - response));
		td_http_conn_send(conn, &output, 1);
		/* Close only after a while: nng may drop a response if the connection ends before
		 * the program has asked for it. */
		td_http_conn_set_state(conn, TD_CONN_LINGERING);
	} else if (size > TD_HEAD_MAX || found == TD_FRAMED_BROKEN) {
		td_net_conn_close(&conn->base);
	}
	td_frames_done(&frames);
	return has_route;
}

/* Returns the number of bytes consumed, or 0 if the header is incomplete or has to wait. */
static size_t http_conn_take_header(struct td_http_conn *conn, const char *data, size_t size)
{
	if (data[0] == '\r' || data[0] == '\n') {
		return 1; /* Some clients send a line break after a body. */
	}
	if (http_conn_must_leave_shard(conn)) {
		return 0;
	}
	if (conn->served_once && !conn->trusted) {
		rt_handshake_queue_push(&conn->server->net.handshakes, &conn->base.unauth);
		return 0;
	}
	if (size >= TD_GREETING_BYTES && memcmp(data, TD_REQ_GREETING, TD_GREETING_BYTES) == 0) {
		return http_conn_reject_nng(conn, rt_bytes_of(data, size)) ? size : 0;
	}
	size_t taken = td_parser_head_size(data, size, conn->looked);
	conn->looked = taken == 0 ? size : 0;
	if (taken > 0) {
		conn->served_once = true;
		td_request_begin(conn, data, taken);
	} else if (conn->state == TD_CONN_IDLE) {
		td_http_conn_set_state(conn, TD_CONN_HEADER);
	}
	return taken;
}

static size_t http_conn_take(struct td_http_conn *conn, const char *data, size_t size)
{
	size_t at = 0, taken = 1;
	while (at < size && taken > 0 && conn->state <= TD_CONN_BODY) {
		taken = conn->state == TD_CONN_BODY
				? td_request_feed_body(conn->request, data + at, size - at)
				: http_conn_take_header(conn, data + at, size - at);
		at += taken;
	}
	return at;
}

/* Returns true until it is known that the client speaks plaintext, or its TLS is established. */
static bool http_conn_is_opening(const struct td_http_conn *conn)
{
	return conn->base.stream.offer != NULL || td_stream_in_handshake(&conn->base.stream);
}

static void http_conn_read(struct td_http_conn *conn)
{
	const struct td_http_loop *loop = td_http_loop_of(conn);
	const char *data = (const char *)loop->base.input;
	struct pr_buffer *in = &conn->in;
	ssize_t got = td_net_conn_read(
		&conn->base, conn->trusted ? TD_NET_READ_BYTES : UNTRUSTED_READ_BYTES);
	if (got < 0) {
		td_net_conn_close(&conn->base);
	} else if (conn->state == TD_CONN_HANDSHAKE && !http_conn_is_opening(conn)) {
		td_http_conn_set_state(conn, TD_CONN_IDLE);
		td_http_conn_set_trusted(
			conn, conn->base.stream.tls != NULL &&
				      !td_auth_required(conn->server->options.auth));
	} else if (got > 0 && conn->state == TD_CONN_LINGERING && !conn->server->closing &&
		   loop->now_ms < conn->linger_until_ms) {
		td_http_conn_set_state(conn, TD_CONN_LINGERING); /* restarts the timeout */
	}
	if (got <= 0 || conn->state == TD_CONN_LINGERING) {
		return;
	}
	conn->last_read_ms = loop->now_ms;
	size_t taken = in->size > 0 ? 0 : http_conn_take(conn, data, (size_t)got);
	if (conn->taken > 0) {
		in->size -= conn->taken;
		memmove(in->data, in->data + conn->taken, in->size);
		conn->taken = 0;
	}
	pr_buffer_add(in, data + taken, (size_t)got - taken);
	if (in->failed) {
		td_net_conn_close(&conn->base);
	}
}

static bool http_conn_wants_input(const struct td_http_conn *conn)
{
	bool parses = conn->state <= TD_CONN_BODY || conn->state == TD_CONN_HANDSHAKE;
	return (parses && !conn->base.unauth.queued) || conn->state == TD_CONN_LINGERING;
}

/* Chooses the socket events to poll for. Keeps polling for input even while none is wanted, until
 * some arrives; usually none does, which saves four system calls for each request. Once unwanted
 * input waits, polls for TCP urgent data instead, only because libuv does not report a connection
 * reset to a handle that polls for nothing. */
static void http_conn_watch(struct td_http_conn *conn, bool input_waits)
{
	bool reads = http_conn_wants_input(conn);
	bool stays = reads || (!input_waits && (conn->base.events & UV_READABLE) != 0);
	td_net_conn_watch(&conn->base, reads, stays ? UV_READABLE : UV_PRIORITIZED);
}

/* Returns true if there is only one shard thread, and it has at least as many connections as the
 * accept loop. Further connections then stay on the accept loop, so that the shard thread does not
 * become the bottleneck. */
static bool http_conn_shard_is_busier(const struct td_http_conn *conn)
{
	const struct td_net *net = &conn->server->net;
	return net->loop_count == 1 && net->loops[0]->count >= net->accept_loop->count;
}

static bool http_conn_should_move(const struct td_http_conn *conn)
{
	return http_conn_must_leave_shard(conn) ||
	       (conn->state == TD_CONN_IDLE && http_conn_is_light(conn) &&
		       td_net_conn_may_move(&conn->base) && !http_conn_shard_is_busier(conn));
}

/* Processes the pipelined input. Then moves the connection to another event loop if it should move,
 * and otherwise polls its socket. */
static void http_conn_advance(struct td_http_conn *conn)
{
	struct pr_buffer *in = &conn->in;
	if (in->size > 0) {
		conn->taken += http_conn_take(conn, in->data + conn->taken, in->size - conn->taken);
	}
	if (conn->taken == in->size || conn->state == TD_CONN_LINGERING ||
		conn->state == TD_CONN_CLOSED) {
		pr_buffer_clear(in);
		conn->taken = 0;
	}
	if (conn->base.state == TD_NET_SERVED && http_conn_should_move(conn)) {
		td_net_conn_move(&conn->base);
	} else if (conn->base.state == TD_NET_SERVED) {
		http_conn_watch(conn, false);
	}
}

void td_http_conn_continue(struct td_http_conn *conn)
{
	http_conn_advance(conn);
	if (conn->base.state == TD_NET_CLOSED && conn->request == NULL) {
		free(conn);
	}
}

/* ---- the connection limit ---- */

bool td_http_conn_fd_allowed(const struct td_http_conn *conn)
{
	return conn->base.stream.fd < conn->server->net.options.limits.ceiling;
}

bool td_http_conn_claim_slot(struct td_http_conn *conn, char *why, size_t why_size)
{
	const struct td_net *net = &conn->server->net;
	const struct td_net_limits *limits = &net->options.limits;
	if (conn->base.slot != TD_SLOT_OVERFLOW ||
		(td_http_conn_fd_allowed(conn) && td_net_admit(&conn->base))) {
		return true;
	}
	if (atomic_load(&net->connections) < limits->connections) {
		snprintf(why, why_size,
			"too many connections: this node has none to spare of its %u descriptors",
			limits->descriptors);
	} else {
		snprintf(why, why_size, "too many connections: this node takes %u",
			limits->connections);
	}
	return false;
}

static void http_conn_ready(struct td_net_conn *base, int events);

/* Rejects a connection that is over the limit. First serves any input that has arrived, because
 * closing with unread input would reset the connection. Then responds with 503, unless the
 * connection has been admitted meanwhile or a request's whole header has arrived. */
static void http_conn_reject(struct td_net_conn *base)
{
	struct td_http_conn *conn = http_conn_of(base);
	char why[128], text[384];
	http_conn_ready(base, http_conn_is_opening(conn) ? 0 : UV_READABLE);
	if (td_http_conn_claim_slot(conn, why, sizeof(why)) || conn->state > TD_CONN_HEADER) {
		return;
	}
	conn->server->metrics.refused_connections++;
	int size = snprintf(text, sizeof(text),
		"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\n"
		"Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n{\"error\":\"%s\"}",
		strlen(why) + strlen("{\"error\":\"\"}"), why);
	const struct rt_bytes response = rt_bytes_of(text, (size_t)size);
	td_http_conn_send(conn, &response, 1); /* writes nothing while TLS is not established */
	if (conn->state != TD_CONN_CLOSED && !http_conn_is_opening(conn)) {
		(void)td_net_conn_read(base, TD_NET_READ_BYTES);
	}
}

/* ---- the other callbacks of net/ ---- */

static void http_conn_ready(struct td_net_conn *base, int events)
{
	struct td_http_conn *conn = http_conn_of(base);
	bool readable = (events & UV_READABLE) != 0 || td_stream_has_input(&base->stream);
	td_http_loop_read_clock(td_http_loop_of(conn));
	if ((events & UV_PRIORITIZED) != 0) { /* a hang-up or urgent data; see http_conn_watch */
		td_net_conn_close(base);
	} else if (!http_conn_wants_input(conn)) {
		http_conn_watch(conn, (events & UV_READABLE) != 0);
	} else if (http_conn_is_opening(conn) && events != 0) {
		if (conn->state == TD_CONN_IDLE) {
			td_http_conn_set_state(conn, TD_CONN_HANDSHAKE);
		}
		rt_handshake_queue_push(&conn->server->net.handshakes, &base->unauth);
	} else if (readable) {
		http_conn_read(conn);
	}
	if ((events & UV_WRITABLE) != 0 && td_stream_unsent(&base->stream) > 0) {
		http_conn_write(conn);
	}
	http_conn_advance(conn);
}

/* Serves one step of the TLS handshake, or one request. */
static void http_conn_serve_queued(struct td_net_conn *base)
{
	struct td_http_conn *conn = http_conn_of(base);
	td_http_loop_read_clock(td_http_loop_of(conn));
	conn->served_once = false;
	if (conn->state == TD_CONN_HANDSHAKE) {
		http_conn_read(conn);
	}
	td_http_conn_continue(conn);
}

static bool http_conn_body_on_time(const struct td_http_conn *conn, uint64_t now_ms)
{
	return conn->state == TD_CONN_BODY && !conn->server->closing &&
	       now_ms - conn->began_ms <= BODY_MS + conn->body_bytes / BODY_RATE &&
	       now_ms - conn->last_read_ms <= IDLE_MS;
}

static void http_conn_timeout(struct td_net_conn *base)
{
	struct td_http_conn *conn = http_conn_of(base);
	struct td_http_loop *loop = td_http_loop_of(conn);
	conn->timer_ms = UINT64_MAX;
	/* Try the socket once more before timing out: the delay may be this thread's, not the
	 * client's. */
	http_conn_ready(base, http_conn_is_opening(conn) ? 0 : base->events & ~UV_PRIORITIZED);
	if (base->slot == TD_SLOT_OVERFLOW && base->accepted_ms + OVERFLOW_MS <= loop->now_ms) {
		td_net_reject(base);
	}
	if (base->state != TD_NET_SERVED) {
		return;
	}
	if (http_conn_state_ends_ms(conn) > loop->now_ms) {
		http_conn_start_timer(conn);
	} else if (http_conn_body_on_time(conn, loop->now_ms)) {
		td_http_conn_set_state(conn, TD_CONN_BODY);
	} else if (conn->state == TD_CONN_THROTTLED) {
		td_response_send(conn->request);
		td_http_conn_continue(conn);
	} else {
		td_net_conn_close(base);
	}
}

static void http_conn_accepted(struct td_net_conn *base, const struct td_listen_socket *socket)
{
	struct td_http_conn *conn = http_conn_of(base);
	(void)socket;
	conn->server = td_http_server_of(td_net_conn_loop(base));
	conn->trusted = base->unauth.origin == NULL;
	conn->since_ms = base->accepted_ms;
	td_auth_state_init(&conn->auth_state, base->stream.fd, false);
}

static void http_conn_arrived(struct td_net_conn *base)
{
	struct td_http_conn *conn = http_conn_of(base);
	td_http_loop_read_clock(td_http_loop_of(conn));
	td_net_conn_set_stalled(base, conn->state == TD_CONN_SENDING);
	td_net_conn_hold(base, base->stream.output_size);
	td_http_conn_set_trusted(conn, conn->trusted);
	conn->timer_ms = UINT64_MAX;
	http_conn_start_timer(conn);
	td_http_conn_continue(conn);
}

static void http_conn_leaving(struct td_net_conn *base)
{
	if (base->state == TD_NET_CLOSING) {
		http_conn_of(base)->state = TD_CONN_CLOSED;
	}
}

/* A request whose call is in flight keeps the connection until the call completes. */
static void http_conn_closed(struct td_net_conn *base)
{
	struct td_http_conn *conn = http_conn_of(base);
	conn->state = TD_CONN_CLOSED;
	if (conn->request != NULL && conn->request->state != TD_CALLING) {
		td_request_end(conn->request);
	}
	td_share_release(conn->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
	conn->owner = NULL;
	td_auth_state_close(&conn->auth_state);
	td_http_conn_continue(conn);
}

void td_http_conn_begin_closing(struct td_net_loop *accept_loop, void *arg)
{
	struct td_net_conn *base;
	(void)arg;
	td_http_server_of(accept_loop)->closing = true;
	td_http_loop_read_clock(RT_CONTAINER(accept_loop, struct td_http_loop, base));
	TAILQ_FOREACH (base, &accept_loop->all, in_all) {
		http_conn_start_timer(http_conn_of(base));
	}
}

const struct td_net_ops td_http_net_ops = {
	.loop_size = sizeof(struct td_http_loop),
	.conn_size = sizeof(struct td_http_conn),
	.init_loop = td_http_loop_init,
	.clear_loop = td_http_loop_clear,
	.accepted = http_conn_accepted,
	.arrived = http_conn_arrived,
	.leaving = http_conn_leaving,
	.closed = http_conn_closed,
	.ready = http_conn_ready,
	.serve_queued = http_conn_serve_queued,
	.timeout = http_conn_timeout,
	.reject = http_conn_reject,
};
