/* connection.c - serves a TCP or IPC connection on its I/O loop: reading, writing, disconnecting
 * stalled clients, and moving between loops. All responses of one loop iteration are written
 * together. An idle connection has no buffer. */
#include "cmd/trouped/rpc/connection.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define OUTPUT_EAGER_BYTES ((size_t)256 << 10) /* are written without waiting for more answers */
#define OUTPUT_BACKPRESSURE_BYTES \
	((size_t)1 << 20)                  /* unsent: no more is read until the client reads */
#define PROGRESS_BYTES  ((size_t)16 << 10) /* less, in or out, is as good as nothing */
#define YIELD_BYTES     ((size_t)256 << 10)
#define READ_COST_BYTES 1024u /* a read counts as much more */

/* ---- output ---- */

static struct td_io_loop *connection_loop(const struct td_connection *connection)
{
	return atomic_load_explicit(&connection->peer.loop, memory_order_relaxed);
}

static uint8_t *connection_append_answer(
	struct td_connection *connection, const struct td_reply_route *route, size_t size)
{
	uint8_t *at = td_socket_io_append(
		&connection->sock, td_frames_head_size(&connection->frames, route) + size);
	return at == NULL ? NULL : td_frames_head_put(&connection->frames, at, route, size);
}

bool td_connection_flush(struct td_connection *connection)
{
	ssize_t size = td_socket_io_flush(&connection->sock);
	connection->progress_bytes += size > 0 ? (size_t)size : 0;
	return size >= 0;
}

/* ---- leaving an I/O loop, to close or to move ---- */

static void connection_hold(struct td_connection *connection, size_t bytes)
{
	size_t more = bytes - connection->held_bytes; /* wraps if it is less */
	if (more != 0) {
		connection->held_bytes = bytes;
		connection_loop(connection)->held_bytes += more;
		atomic_fetch_add_explicit(
			&connection->peer.server->held_bytes, more, memory_order_relaxed);
	}
}

static void connection_unstall(struct td_connection *connection)
{
	if (connection->stalled) {
		connection->stalled = false;
		TAILQ_REMOVE(&connection_loop(connection)->stalled, connection, in_stalled);
	}
}

static void connection_unanswer(struct td_connection *connection)
{
	if (connection->answered) {
		connection->answered = false;
		TAILQ_REMOVE(&connection_loop(connection)->answered, connection, in_answered);
	}
}

static void connection_leave_overflow(struct td_connection *connection)
{
	struct td_acceptor *acceptor = &connection->peer.server->acceptor;
	TAILQ_REMOVE(&acceptor->overflow, connection, in_overflow);
	acceptor->overflow_count--;
}

static void connection_leave(
	struct td_connection *connection, enum connection_state state, uv_close_cb then)
{
	struct td_io_loop *loop = connection_loop(connection);
	RT_ASSERT(connection->state == CONNECTION_SERVED);
	connection->state = state;
	connection->paused = false;
	rt_timer_stop(loop->thread, &connection->pause_reads);
	connection_unstall(connection);
	connection_unanswer(connection);
	TAILQ_REMOVE(&loop->all, connection, in_all);
	connection_hold(connection, 0);
	uv_close((uv_handle_t *)&connection->poll, then);
}

static void connection_free_if_unused(struct td_connection *connection)
{
	if (connection->state == CONNECTION_CLOSED && connection->peer.messages == 0) {
		free(connection);
	}
}

/* From the loop, so that nobody who closes a connection loses it under his hands. */
static void connection_on_closed(uv_handle_t *handle)
{
	struct td_connection *connection = RT_CONTAINER(handle, struct td_connection, poll);
	struct td_io_loop *loop = connection_loop(connection);
	td_frames_done(&connection->frames);
	td_dispatch_disconnected(&connection->peer);
	connection->state = CONNECTION_CLOSED;
	connection_free_if_unused(connection);
	atomic_fetch_sub(&loop->count, 1);
}

static void connection_close_socket(struct td_connection *connection)
{
	struct td_rpc_server *server = connection->peer.server;
	if (connection->sock.blocked) {
		atomic_fetch_add_explicit(&server->send_failures, 1, memory_order_relaxed);
	}
	if (connection->peer.admitted) {
		atomic_fetch_sub(&server->connections, 1);
	} else {
		connection_leave_overflow(connection);
	}
	rt_handshake_queue_leave(&server->acceptor.handshakes, &connection->unauth);
	td_socket_io_close(&connection->sock);
}

void td_connection_close(struct td_connection *connection)
{
	connection_leave(connection, CONNECTION_CLOSING, connection_on_closed);
	connection_close_socket(connection);
}

/* ---- clients that stall ---- */

/* Closes; a client that is in the middle of a message, and would read, is told why. */
static void connection_cut_off(struct td_connection *connection, const char *why)
{
	const struct pr_answer busy = {.code = TROUPE__CODE__CODE_BUSY,
		.error = rt_bytes_str(why),
		.retry_after_ms = TD_BUSY_RETRY_MS};
	struct td_reply_route route;
	if (!connection->sock.blocked && td_frames_route(&connection->frames, &route)) {
		uint8_t *at = connection_append_answer(connection, &route, pr_answer_size(&busy));
		if (at != NULL) {
			pr_answer_put(at, &busy);
			(void)td_connection_flush(connection);
		}
	}
	td_connection_close(connection);
}

/* A loop may exceed its share of the memory while the other loops leave theirs unused. */
static bool io_loop_holds_too_much(const struct td_io_loop *loop)
{
	const struct td_rpc_server *server = loop->server;
	size_t most = server->options.held_bytes_max;
	return loop->held_bytes > most / (server->loop_count + 1) &&
	       atomic_load_explicit(&server->held_bytes, memory_order_relaxed) > most;
}

/* Those that have stalled longest make room, so that they cannot keep the others out. */
static void io_loop_evict_stalled(struct td_io_loop *loop)
{
	for (struct td_connection *connection = TAILQ_FIRST(&loop->stalled), *next;
		connection != NULL && io_loop_holds_too_much(loop); connection = next) {
		next = TAILQ_NEXT(connection, in_stalled);
		if (connection->held_bytes > 0) {
			connection_cut_off(connection,
				"the memory for unfinished messages is used up, and this one is "
				"the slowest");
		}
	}
}

static void connection_stall(struct td_connection *connection)
{
	struct td_io_loop *loop = connection_loop(connection);
	connection->stalled = true;
	connection->stalled_ms = rt_thread_now_ms(loop->thread);
	connection->progress_bytes = 0;
	TAILQ_INSERT_TAIL(&loop->stalled, connection, in_stalled);
	if (!loop->stall_timer_runs) {
		loop->stall_timer_runs = true;
		rt_timer_start(
			loop->thread, &loop->stall_timer, loop->server->options.stall_timeout_ms);
	}
}

static void connection_on_poll(uv_poll_t *poll, int status, int events);

static bool connection_reads(const struct td_connection *connection)
{
	return !connection->unauth.queued && !connection->paused &&
	       !(connection->sock.blocked &&
		       td_socket_io_unsent(&connection->sock) > OUTPUT_BACKPRESSURE_BYTES);
}

/* After anything has happened to it: what it waits for, since when, and with how much memory. */
static void connection_update(struct td_connection *connection)
{
	struct td_io_loop *loop = connection_loop(connection);
	const struct td_socket_io *sock = &connection->sock;
	bool reads = connection_reads(connection);
	/* Input that TLS has taken from the socket makes that not readable, but it is writable. */
	int events = (sock->blocked || (reads && td_socket_io_has_input(sock)) ? UV_WRITABLE : 0) |
		     (reads ? UV_READABLE : 0);
	if (events != connection->events) {
		connection->events = events;
		(void)uv_poll_start(&connection->poll, events, connection_on_poll);
	}
	size_t held = td_socket_io_held(sock);
	bool stalls = held > 0 || td_frames_incomplete(&connection->frames);
	if (!stalls || connection->progress_bytes >= PROGRESS_BYTES) {
		connection_unstall(connection);
	}
	if (stalls && !connection->stalled) {
		connection_stall(connection);
	}
	connection_hold(connection, connection->frames.kept_cap + held);
	io_loop_evict_stalled(loop);
}

static void connection_send_now(struct td_connection *connection)
{
	connection_unanswer(connection);
	if (td_connection_flush(connection)) {
		connection_update(connection);
	} else {
		td_connection_close(connection);
	}
}

static bool connection_is_overdue(const struct td_connection *connection, uint64_t now_ms)
{
	return connection->stalled &&
	       connection->stalled_ms + connection->peer.server->options.stall_timeout_ms <= now_ms;
}

static void io_loop_on_stall_timer(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_io_loop *loop = RT_CONTAINER(timer, struct td_io_loop, stall_timer);
	uint64_t now_ms = rt_thread_now_ms(thread);
	struct td_connection *first;
	while ((first = TAILQ_FIRST(&loop->stalled)) != NULL &&
		connection_is_overdue(first, now_ms)) {
		/* Polls once more, in case this thread stalled and not the client. */
		connection_on_poll(&first->poll, 0, first->events);
		if (connection_is_overdue(first, now_ms)) {
			connection_cut_off(first, "the rest of the message did not come in time");
		}
	}
	loop->stall_timer_runs = first != NULL;
	if (first != NULL) {
		rt_timer_start(thread, timer,
			first->stalled_ms + loop->server->options.stall_timeout_ms - now_ms);
	}
}

/* ---- answers ---- */

static void io_loop_on_flush(struct rt_thread *thread, struct rt_post *post)
{
	struct td_io_loop *loop = RT_CONTAINER(post, struct td_io_loop, flush);
	(void)thread;
	loop->flush_posted = false;
	while (!TAILQ_EMPTY(&loop->answered)) {
		connection_send_now(TAILQ_FIRST(&loop->answered));
	}
}

static uint8_t *connection_reserve(
	struct td_peer *peer, const struct td_reply_route *route, size_t size)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	if (connection->state >= CONNECTION_CLOSING) {
		return NULL;
	}
	uint8_t *at = connection_append_answer(connection, route, size);
	if (at == NULL) { /* So that the client asks again. */
		(void)shutdown(connection->sock.fd, SHUT_RDWR);
	}
	return at;
}

/* Removes a trusted connection from the handshake queue. If it is waiting there, that happens after
 * its turn. */
static void connection_check_trusted(struct td_connection *connection)
{
	if (connection->peer.trusted && !connection->unauth.queued) {
		rt_handshake_queue_leave(
			&connection->peer.server->acceptor.handshakes, &connection->unauth);
	}
}

static void connection_send_answer(struct td_peer *peer, const struct td_reply_route *route)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	struct td_io_loop *loop = connection_loop(connection);
	(void)route;
	connection_check_trusted(connection);
	if (connection->state != CONNECTION_SERVED) {
		connection_free_if_unused(
			connection); /* One that moves is written to on arrival. */
	} else if (connection->sock.blocked) {
		connection_update(connection);
	} else if (td_socket_io_unsent(&connection->sock) >= OUTPUT_EAGER_BYTES) {
		connection_send_now(connection);
	} else if (!connection->answered) {
		connection->answered = true;
		TAILQ_INSERT_TAIL(&loop->answered, connection, in_answered);
		if (!loop->flush_posted) {
			loop->flush_posted = true;
			rt_thread_post(loop->thread, &loop->flush);
		}
	}
}

static void connection_on_pause_end(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_connection *connection = RT_CONTAINER(timer, struct td_connection, pause_reads);
	(void)thread;
	connection->paused = false;
	connection_update(connection);
}

/* It stops polling when it is settled next, or is readable. */
static void connection_pause_reads(struct td_peer *peer, uint32_t ms)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	if (connection->state == CONNECTION_SERVED && !connection->paused) {
		connection->paused = true;
		rt_timer_start(connection_loop(connection)->thread, &connection->pause_reads, ms);
	}
}

/* ---- moving ---- */

static void connection_arrive(struct rt_thread *thread, struct rt_post *post)
{
	struct td_connection *connection = RT_CONTAINER(post, struct td_connection, arrival);
	if (uv_poll_init(rt_thread_loop(thread), &connection->poll, connection->sock.fd) != 0) {
		connection_close_socket(connection);
		connection_on_closed((uv_handle_t *)&connection->poll);
		return;
	}
	connection->state = CONNECTION_SERVED;
	connection->events = 0;
	TAILQ_INSERT_TAIL(&connection_loop(connection)->all, connection, in_all);
	connection_send_now(connection);
}

static struct td_io_loop *connection_next_loop(const struct td_rpc_server *server)
{
	if (atomic_load(&server->stopping)) {
		return server->accept_loop;
	}
	struct td_io_loop *best = &server->loops[0];
	for (uint32_t i = 1; i < server->loop_count; i++) {
		if (atomic_load(&server->loops[i].count) < atomic_load(&best->count)) {
			best = &server->loops[i];
		}
	}
	return best;
}

static void connection_on_left(uv_handle_t *handle)
{
	struct td_connection *connection = RT_CONTAINER(handle, struct td_connection, poll);
	struct td_io_loop *from = connection_loop(connection);
	struct td_io_loop *to = connection_next_loop(from->server);
	atomic_fetch_add(&to->count, 1);
	connection->arrival = (struct rt_post){.run = connection_arrive};
	atomic_store(&connection->peer.loop, to); /* From here on it is the other thread's. */
	rt_thread_post(to->thread, &connection->arrival);
	atomic_fetch_sub(&from->count, 1);
}

static bool connection_may_move(const struct td_connection *connection)
{
	const struct td_rpc_server *server = connection->peer.server;
	return connection_loop(connection) == server->accept_loop && server->loop_count > 0 &&
	       connection->peer.admitted && connection->unauth.origin == NULL &&
	       !atomic_load(&server->stopping);
}

/* ---- input ---- */

/* The number of requests; below 0: the connection has to end. */
static int connection_take(struct td_connection *connection, struct rt_bytes input)
{
	struct td_reply_route route;
	struct rt_bytes body;
	int count = 0;
	while (connection->state == CONNECTION_SERVED) {
		enum td_framed found = td_frames_next(&connection->frames, &input, &route, &body);
		if (found != TD_FRAMED_REQUEST) {
			return found == TD_FRAMED_BROKEN ? -1 : count;
		}
		count++;
		if (connection->needs_tls && connection->sock.tls == NULL) {
			td_acceptor_reject_plaintext(&connection->peer, &route, body);
			continue;
		}
		if (!connection->peer.admitted && td_acceptor_admit(&connection->peer)) {
			connection_leave_overflow(connection);
		}
		td_dispatch_message(&connection->peer, &route, body);
	}
	return count;
}

void td_connection_receive(struct td_connection *connection)
{
	struct td_io_loop *loop = connection_loop(connection);
	ssize_t size = td_socket_io_read(&connection->sock, loop->input, sizeof(loop->input));
	loop->read_bytes += READ_COST_BYTES + (size > 0 ? (size_t)size : 0);
	int requests =
		size < 0 ? -1 : connection_take(connection, rt_bytes_of(loop->input, (size_t)size));
	if (connection->state != CONNECTION_SERVED) {
		return;
	}
	connection_check_trusted(connection);
	if (requests < 0) {
		(void)td_connection_flush(connection);
		td_connection_close(connection);
	} else if (requests > 0 && connection_may_move(connection)) {
		/* Responses from the accept loop need not wait for the shard thread. */
		(void)td_connection_flush(connection);
		connection_leave(connection, CONNECTION_MOVING, connection_on_left);
	} else {
		/* Asking more does not excuse a client that takes no answers. */
		if (!connection->sock.blocked) {
			connection->progress_bytes += requests > 0 ? PROGRESS_BYTES : (size_t)size;
		}
		if (connection->answered || connection->sock.blocked) {
			connection_update(connection);
		} else { /* the greeting, which had to wait for TLS */
			connection_send_now(connection);
		}
	}
}

static void connection_on_poll(uv_poll_t *poll, int status, int events)
{
	struct td_connection *connection = RT_CONTAINER(poll, struct td_connection, poll);
	struct td_io_loop *loop = connection_loop(connection);
	if (status != 0) {
		td_connection_close(connection);
		return;
	}
	if ((events & UV_WRITABLE) != 0) {
		connection_send_now(connection);
	}
	bool readable = connection->state == CONNECTION_SERVED && connection_reads(connection) &&
			((events & UV_READABLE) != 0 || td_socket_io_has_input(&connection->sock));
	if (readable && connection->unauth.origin != NULL) {
		rt_handshake_queue_push(&loop->server->acceptor.handshakes, &connection->unauth);
		connection_update(connection);
	} else if (readable) {
		td_connection_receive(connection);
	} else if (connection->paused) {
		connection_update(connection);
	}
	/* libuv goes through all that are readable first, however many; heartbeats must not wait. */
	if (loop->read_bytes >= YIELD_BYTES) {
		loop->read_bytes = 0;
		rt_thread_yield(loop->thread);
	}
}

void td_connection_open(struct td_rpc_server *server, int fd, const struct td_listen_socket *port)
{
	static const struct td_peer_ops ops = {.reserve = connection_reserve,
		.send = connection_send_answer,
		.pause_reads = connection_pause_reads};
	struct td_io_loop *accept_loop = server->accept_loop;
	struct td_connection *connection = calloc(1, sizeof(*connection));
	uint8_t *greeting = connection == NULL
				    ? NULL
				    : td_socket_io_append(&connection->sock, TD_GREETING_BYTES);
	if (greeting == NULL) {
		free(connection);
		close(fd);
		return;
	}
	memcpy(greeting, TD_GREETING, TD_GREETING_BYTES);
	connection->sock.fd = fd;
	connection->frames.ipc = port->ipc;
	connection->sock.offer = port->ipc ? NULL : server->options.tls;
	connection->needs_tls = port->tls && !server->options.lenient;
	rt_timer_init(&connection->pause_reads, connection_on_pause_end);
	connection->accepted_ms = rt_thread_now_ms(accept_loop->thread);
	connection->peer.ops = &ops;
	td_auth_state_init(&connection->peer.auth_state, fd, server->options.beside != NULL);
	td_acceptor_add_peer(server, &connection->peer);
	if (!connection->peer.admitted) {
		TAILQ_INSERT_TAIL(&server->acceptor.overflow, connection, in_overflow);
		server->acceptor.overflow_count++;
	}
	if (server->acceptor.uses_handshake_queue) {
		rt_handshake_queue_join(&server->acceptor.handshakes, &connection->unauth, fd);
	}
	atomic_fetch_add(&accept_loop->count, 1);
	connection_arrive(accept_loop->thread, &connection->arrival);
}

/* ---- all connections of an I/O loop ---- */

void td_io_loop_init(
	struct td_io_loop *loop, struct td_rpc_server *server, struct rt_thread *thread)
{
	loop->server = server;
	loop->thread = thread;
	loop->thread_counters = td_counters_add_thread(server->counters);
	loop->flush.run = io_loop_on_flush;
	TAILQ_INIT(&loop->all);
	TAILQ_INIT(&loop->answered);
	TAILQ_INIT(&loop->stalled);
	rt_timer_init(&loop->stall_timer, io_loop_on_stall_timer);
}

void td_io_loop_evacuate(struct td_io_loop *loop)
{
	while (!TAILQ_EMPTY(&loop->all)) {
		connection_leave(TAILQ_FIRST(&loop->all), CONNECTION_MOVING, connection_on_left);
	}
	rt_timer_stop(loop->thread, &loop->stall_timer);
}

bool td_io_loop_has_unsent(const struct td_io_loop *loop)
{
	const struct td_connection *connection;
	TAILQ_FOREACH (connection, &loop->all, in_all) {
		if (td_socket_io_unsent(&connection->sock) > 0) {
			return true;
		}
	}
	return false;
}

void td_io_loop_close_all(struct td_io_loop *loop)
{
	while (!TAILQ_EMPTY(&loop->all)) {
		td_connection_close(TAILQ_FIRST(&loop->all));
	}
	rt_timer_stop(loop->thread, &loop->stall_timer);
}
