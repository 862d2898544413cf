/* connection.c - the I/O of one HTTP connection: reading, writing, the TLS handshake, and
 * timeouts. */
#include "cmd/trouped/http/connection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/http/http_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define IDLE_MS              60000u
#define BODY_MS              10000u /* and more for what has come, */
#define BODY_RATE            16u    /* a millisecond for so many bytes of it */
#define RETRY_MS             1000u  /* the least that Retry-After can say */
#define UNTRUSTED_READ_BYTES 4096u  /* of one read */
#define LINGER_MS            10000u /* at most, for a client that sends its whole body before it reads */
#define ENDING_MS            1000u /* the timeout of each state during shutdown */

/* The same for all of a state, so its list is in the order in which their time is up. */
static const uint32_t limits_ms[TD_CONN_STATES] = {
	[TD_CONN_IDLE] = IDLE_MS,
	[TD_CONN_HEADER] = 5000, /* from its first byte to its last */
	[TD_CONN_BODY] = 1000,   /* until it is looked at again */
	[TD_CONN_SENDING] = 60000,
	[TD_CONN_LINGERING] = 2000,
	[TD_CONN_THROTTLED] = 200,
	[TD_CONN_HANDSHAKE] = 5000,
};

void td_http_conn_set_state(struct td_http_conn *conn, enum td_http_conn_state state)
{
	struct td_http_server *server = conn->server;
	if (conn->state != TD_CONN_CLOSED) {
		TAILQ_REMOVE(&server->conns[conn->state], conn, link);
		TAILQ_INSERT_TAIL(&server->conns[state], conn, link);
		conn->state = state;
		conn->since_ms = server->now_ms;
	}
}

bool td_http_conn_open(struct td_http_server *server, int fd, struct td_http_conn **out)
{
	struct td_http_conn *conn = RT_MUST(malloc(sizeof(*conn)));
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = conn};
	if (epoll_ctl(server->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
		free(conn);
		return false;
	}
	*conn = (struct td_http_conn){.server = server,
		.fd = fd,
		.events = EPOLLIN,
		.since_ms = server->now_ms,
		.began_ms = server->now_ms,
		.protocol_unknown = server->options.tls != NULL,
		.out.limit = SIZE_MAX / 2};
	td_auth_state_init(&conn->auth_state, fd, false);
	TAILQ_INSERT_TAIL(&server->conns[TD_CONN_IDLE], conn, link);
	*out = conn;
	return true;
}

static void http_conn_forget_out(struct td_http_conn *conn)
{
	conn->server->unsent_bytes -= conn->out.size;
	pr_buffer_clear(&conn->out);
	conn->sent = 0;
}

void td_http_conn_close(struct td_http_conn *conn)
{
	if (conn->state != TD_CONN_CLOSED) {
		/* A child that is being started has the socket too, and would keep it in epoll. */
		(void)epoll_ctl(conn->server->epoll, EPOLL_CTL_DEL, conn->fd, NULL);
		rt_tls_close(conn->tls);
		conn->tls = NULL;
		close(conn->fd);
		http_conn_forget_out(conn);
		td_http_admission_set_trusted(conn, true);
		td_http_admission_leave(conn);
		td_http_conn_set_state(conn, TD_CONN_CLOSED);
	}
}

static bool http_conn_wants_input(const struct td_http_conn *conn)
{
	return (conn->state <= TD_CONN_BODY && !conn->unauth.queued) ||
	       conn->state == TD_CONN_LINGERING;
}

static void http_conn_set_events(struct td_http_conn *conn, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = conn};
	if (events != conn->events && conn->state != TD_CONN_CLOSED) {
		conn->events = events;
		if (epoll_ctl(conn->server->epoll, EPOLL_CTL_MOD, conn->fd, &event) != 0) {
			td_http_conn_close(conn);
		}
	}
}

/* It stays asked for input while it waits, until some comes: mostly none does. No poll tells of what
 * TLS has taken from the socket already; that the socket has room does, in the next turn. */
static void http_conn_watch(struct td_http_conn *conn, bool input)
{
	bool output = conn->out.size > 0 || (conn->unread && http_conn_wants_input(conn));
	http_conn_set_events(conn, (input ? EPOLLIN : 0) | (output ? EPOLLOUT : 0));
}

/* ---- out ---- */

/* How many bytes it has taken; below 0: it never will. */
static ssize_t http_conn_put(struct td_http_conn *conn, struct iovec *parts, size_t count)
{
	if (conn->tls != NULL) {
		const uint8_t *data = parts->iov_base;
		size_t at = 0;
		ssize_t sent = 1;
		while (at < parts->iov_len && sent > 0) {
			sent = rt_tls_write(conn->tls, rt_bytes_of(data + at, parts->iov_len - at));
			at += sent > 0 ? (size_t)sent : 0;
		}
		conn->unread = conn->unread || rt_tls_has_input(conn->tls);
		return sent < 0 ? sent : (ssize_t)at;
	}
	const struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
	ssize_t sent = count == 1 ? send(conn->fd, parts->iov_base, parts->iov_len, MSG_NOSIGNAL)
				  : sendmsg(conn->fd, &message, MSG_NOSIGNAL);
	return sent < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : sent;
}

/* False: it has not taken a byte. */
static bool http_conn_flush(struct td_http_conn *conn)
{
	struct iovec rest = {conn->out.data + conn->sent, conn->out.size - conn->sent};
	ssize_t sent = http_conn_put(conn, &rest, 1);
	if (sent < 0) {
		td_http_conn_close(conn);
		return false;
	}
	conn->sent += (size_t)sent;
	if (conn->sent == conn->out.size) {
		http_conn_forget_out(conn);
	}
	return sent > 0;
}

void td_http_conn_send(struct td_http_conn *conn, struct iovec *parts, size_t count)
{
	struct td_http_server *server = conn->server;
	if (conn->state == TD_CONN_CLOSED) {
		return;
	}
	bool joins = conn->tls != NULL && count > 1; /* or each part would be a record */
	ssize_t sent = conn->out.size > 0 || joins ? 0 : http_conn_put(conn, parts, count);
	bool failed = sent < 0;
	size_t skip = sent < 0 ? 0 : (size_t)sent, before = conn->out.size;
	for (size_t i = 0; i < count && !failed; i++) {
		size_t gone = skip < parts[i].iov_len ? skip : parts[i].iov_len;
		skip -= gone;
		if (gone < parts[i].iov_len) {
			pr_buffer_add(&conn->out, (const char *)parts[i].iov_base + gone,
				parts[i].iov_len - gone);
		}
	}
	size_t newest = conn->out.size - before; /* it may be over the limit by itself */
	server->unsent_bytes += newest;
	if (failed || conn->out.failed) {
		td_http_conn_close(conn);
	} else if (joins && conn->out.size > 0) {
		(void)http_conn_flush(conn);
	}
	while (server->unsent_bytes > (newest > TD_HELD_MAX ? newest + TD_HELD_MAX : TD_HELD_MAX) &&
		!TAILQ_EMPTY(&server->conns[TD_CONN_SENDING])) {
		td_http_conn_close(TAILQ_FIRST(&server->conns[TD_CONN_SENDING]));
	}
}

/* TLS ends here: what still comes is not looked at. */
static bool http_conn_shutdown_write(struct td_http_conn *conn)
{
	rt_tls_close(conn->tls);
	conn->tls = NULL;
	conn->unread = false;
	return shutdown(conn->fd, SHUT_WR) == 0;
}

void td_http_conn_sent(struct td_http_conn *conn)
{
	if (conn->state == TD_CONN_CLOSED) {
		return;
	}
	if (conn->out.size > 0) {
		td_http_conn_set_state(conn, TD_CONN_SENDING);
	} else if (conn->request != NULL) {
		td_http_conn_set_state(conn, TD_CONN_WAITING);
		td_response_continue(conn->request);
	} else if (!conn->close_after) {
		td_http_conn_set_state(conn, TD_CONN_IDLE);
	} else if (conn->lingers && http_conn_shutdown_write(conn)) {
		conn->linger_until_ms = conn->server->now_ms + LINGER_MS;
		td_http_conn_set_state(conn, TD_CONN_LINGERING);
	} else {
		td_http_conn_close(conn);
	}
}

static void http_conn_write(struct td_http_conn *conn)
{
	bool some = http_conn_flush(conn), all = conn->out.size == 0;
	/* A stream's time begins anew with all that it takes. */
	if (conn->state == TD_CONN_SENDING && (all || (some && conn->request != NULL))) {
		td_http_conn_sent(conn);
	}
}

/* ---- in ---- */

/* 0: more has to come. */
static size_t http_conn_take_header(struct td_http_conn *conn, const char *data, size_t size)
{
	if (data[0] == '\r' || data[0] == '\n') {
		return 1; /* behind a body, of some clients */
	}
	if (conn->served_once && conn->unauth.origin != NULL) {
		rt_handshake_queue_push(&conn->server->admission.handshakes, &conn->unauth);
		return 0;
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

void td_http_conn_continue(struct td_http_conn *conn)
{
	struct pr_buffer *in = &conn->in;
	if (in->size > 0) {
		conn->taken += http_conn_take(conn, in->data + conn->taken, in->size - conn->taken);
	}
	if (in->size > 0 && (conn->taken == in->size || conn->state == TD_CONN_LINGERING)) {
		pr_buffer_clear(in);
		conn->taken = 0;
	}
	http_conn_watch(conn, http_conn_wants_input(conn) || (conn->events & EPOLLIN) != 0);
}

/* 0: nothing now; below: nothing more. An end behind some bytes is found again by the next read. */
static ssize_t http_conn_get(struct td_http_conn *conn, char *into, size_t room)
{
	if (conn->tls == NULL) {
		ssize_t got = recv(conn->fd, into, room, 0);
		return got > 0 ? got : got < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
	}
	size_t size = 0;
	ssize_t got;
	do {
		got = rt_tls_read(conn->tls, (uint8_t *)into + size, room - size);
		size += got > 0 ? (size_t)got : 0;
		conn->unread = got < 0 || (got == 0 ? rt_tls_wants_write(conn->tls)
						    : rt_tls_has_input(conn->tls));
	} while (got > 0 && conn->unread && size < room);
	return size > 0 ? (ssize_t)size : got;
}

static void http_conn_read(struct td_http_conn *conn)
{
	struct pr_buffer *in = &conn->in;
	char *data = conn->server->read_buffer;
	ssize_t got = http_conn_get(conn, data,
		conn->unauth.origin != NULL ? UNTRUSTED_READ_BYTES
					    : sizeof(conn->server->read_buffer));
	if (got < 0) {
		td_http_conn_close(conn);
	}
	if (got > 0 && conn->state == TD_CONN_LINGERING && !conn->server->closing &&
		conn->server->now_ms < conn->linger_until_ms) {
		td_http_conn_set_state(conn, TD_CONN_LINGERING); /* its time begins anew */
	}
	if (got <= 0 || conn->state == TD_CONN_LINGERING) {
		return;
	}
	conn->last_read_ms = conn->server->now_ms;
	size_t taken = in->size > 0 ? 0 : http_conn_take(conn, data, (size_t)got);
	if (conn->taken > 0) {
		in->size -= conn->taken;
		memmove(in->data, in->data + conn->taken, in->size);
		conn->taken = 0;
	}
	pr_buffer_add(in, data + taken, (size_t)got - taken);
	if (in->failed) {
		td_http_conn_close(conn);
	}
}

/* ---- handshakes ---- */
static void http_conn_handshake(struct td_http_conn *conn)
{
	struct rt_unauth_conn *unauth = &conn->unauth;
	struct rt_handshake_queue *handshakes = &conn->server->admission.handshakes;
	if (conn->tls == NULL) {
		struct rt_unauth_conn *other =
			rt_handshake_queue_set_open(handshakes, unauth, true);
		if (other != NULL) {
			td_http_conn_close(RT_CONTAINER(other, struct td_http_conn, unauth));
		}
		conn->tls = rt_tls_accept(conn->server->options.tls, conn->fd, false);
	}
	int done = conn->tls == NULL ? -1 : rt_tls_handshake(conn->tls);
	if (done < 0) {
		td_http_conn_close(conn);
	} else if (done == 0) {
		http_conn_set_events(conn, rt_tls_wants_write(conn->tls) ? EPOLLOUT : EPOLLIN);
	} else {
		(void)rt_handshake_queue_set_open(handshakes, unauth, false);
		td_http_conn_set_state(conn, TD_CONN_IDLE);
		td_http_admission_set_trusted(conn, !td_auth_required(conn->server->options.auth));
		td_http_conn_ready(conn, EPOLLIN);
	}
}

void td_http_conn_serve_queued(struct rt_unauth_conn *unauth)
{
	struct td_http_conn *conn = RT_CONTAINER(unauth, struct td_http_conn, unauth);
	conn->served_once = false;
	if (conn->state == TD_CONN_HANDSHAKE) {
		http_conn_handshake(conn);
	} else {
		td_http_conn_continue(conn);
	}
}

/* False: nothing has come after all. */
static bool http_conn_detect_tls(struct td_http_conn *conn)
{
	uint8_t first = 0;
	ssize_t got = recv(conn->fd, &first, 1, MSG_PEEK);
	conn->protocol_unknown = got < 0 && (errno == EAGAIN || errno == EINTR);
	if (first == RT_TLS_FIRST_BYTE) {
		td_http_conn_set_state(conn, TD_CONN_HANDSHAKE);
	}
	return !conn->protocol_unknown;
}

static void http_conn_queue_handshake(struct td_http_conn *conn, uint32_t events)
{
	if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
		td_http_conn_close(conn);
	} else {
		rt_handshake_queue_push(&conn->server->admission.handshakes, &conn->unauth);
		http_conn_set_events(conn, 0);
	}
}

void td_http_conn_ready(struct td_http_conn *conn, uint32_t events)
{
	if (conn->state == TD_CONN_CLOSED ||
		(conn->protocol_unknown && !http_conn_detect_tls(conn))) {
		return;
	}
	if (conn->state == TD_CONN_HANDSHAKE) {
		http_conn_queue_handshake(conn, events);
		return;
	}
	if (http_conn_wants_input(conn) && ((events & ~(uint32_t)EPOLLOUT) != 0 || conn->unread)) {
		http_conn_read(conn);
	} else if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
		td_http_conn_close(conn);
	} else if ((events & EPOLLIN) != 0) {
		http_conn_watch(conn, false);
	}
	if ((events & EPOLLOUT) != 0 && conn->out.size > 0) {
		http_conn_write(conn);
	}
	td_http_conn_continue(conn);
}

/* ---- time ---- */
bool td_http_conn_throttle(struct td_http_conn *conn)
{
	uint64_t now = conn->server->now_ms;
	bool rests = conn->state != TD_CONN_THROTTLED && conn->limited_ms != 0 &&
		     now - conn->limited_ms < RETRY_MS;
	conn->limited_ms = now;
	if (rests) {
		td_http_conn_set_state(conn, TD_CONN_THROTTLED);
	}
	return rests;
}

static bool http_conn_body_on_time(const struct td_http_conn *conn)
{
	uint64_t now = conn->server->now_ms;
	return conn->state == TD_CONN_BODY && !conn->server->closing &&
	       now - conn->began_ms <= BODY_MS + conn->body_bytes / BODY_RATE &&
	       now - conn->last_read_ms <= IDLE_MS;
}

static uint64_t http_conn_sweep_state(struct td_http_server *server, enum td_http_conn_state state)
{
	uint64_t limit = server->closing ? ENDING_MS : limits_ms[state];
	struct td_http_conn *conn;
	while ((conn = TAILQ_FIRST(&server->conns[state])) != NULL) {
		if (conn->since_ms + limit > server->now_ms) {
			return conn->since_ms + limit;
		}
		if (http_conn_body_on_time(conn)) {
			td_http_conn_set_state(conn, state);
		} else if (state == TD_CONN_THROTTLED) {
			td_response_send(conn->request);
			td_http_conn_continue(conn);
		} else {
			td_http_conn_close(conn);
		}
	}
	return UINT64_MAX;
}

uint64_t td_http_conn_sweep(struct td_http_server *server)
{
	/* First, since they go on to other states. */
	uint64_t next = http_conn_sweep_state(server, TD_CONN_THROTTLED);
	for (enum td_http_conn_state state = 0; state < TD_CONN_STATES; state++) {
		uint64_t due = limits_ms[state] == 0 ? next : http_conn_sweep_state(server, state);
		next = due < next ? due : next;
	}
	struct td_http_conn *conn = TAILQ_FIRST(&server->conns[TD_CONN_CLOSED]);
	TAILQ_INIT(&server->conns[TD_CONN_CLOSED]);
	while (conn != NULL) {
		struct td_http_conn *after = TAILQ_NEXT(conn, link);
		if (conn->request != NULL) {
			td_request_disconnected(conn->request);
		}
		td_share_release(conn->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
		pr_buffer_clear(&conn->in);
		free(conn);
		conn = after;
	}
	return next;
}
