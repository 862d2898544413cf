/*
 * acceptor.c - accepts RPC connections and enforces the connection limit.
 *
 * A connection over the limit is accepted too, as an overflow connection: its calls get BUSY, and
 * it is admitted once a slot is free. Overflow connections have a small limit of their own, at
 * which the oldest is closed. Where tokens are required, a connection may be evicted until it has
 * shown a valid token.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/budget.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define ACCEPTS         32u /* before those that are here have their turn */
#define OVERFLOW_MAX    1024u
/* How long a new connection is safe from eviction, so that it can send a message and get a
 * response. */
#define GRACE_MS        100u
/* The most evictions for one slot. Evicting an overflow connection frees no slot. */
#define EVICTIONS_MAX   4u
#define PAUSE_MS        10u
#define WARN_EVERY_MS   60000u
#define DESCRIPTORS_MAX (1u << 24)

/* ---- how many ---- */

static uint32_t acceptor_min(uint64_t a, uint64_t b)
{
	return (uint32_t)(a < b ? a : b);
}

static void acceptor_set_limits(struct td_rpc_server *server)
{
	struct td_rpc_server_options *options = &server->options;
	struct td_acceptor *acceptor = &server->acceptor;
	struct rlimit limit = {.rlim_cur = DESCRIPTORS_MAX};
	(void)getrlimit(RLIMIT_NOFILE, &limit);
	uint32_t all = acceptor_min(limit.rlim_cur, DESCRIPTORS_MAX);
	acceptor->overflow_max = acceptor_min(all / 32 + 1, OVERFLOW_MAX);
	uint32_t most = all - all / 8 - acceptor->overflow_max;
	acceptor->descriptor_max = (int)most;
	if (options->connections_max == 0) {
		options->connections_max = acceptor_min(
			most - acceptor_min(options->descriptors_wanted, all / 4),
			rt_budget(RT_BUDGET_CONNECTIONS) * 2 / 3 / /* the rest is for HTTP */
				(options->tls != NULL ? RT_BUDGET_TLS_BYTES
						      : RT_BUDGET_CONNECTION_BYTES));
	} else if (options->connections_max > most) {
		rt_log(RT_LOG_WARN, "listener",
			"%u connections were asked for, but %u open files (ulimit -n) allow %u",
			options->connections_max, all, most);
		options->connections_max = most;
	}
}

static int acceptor_new_descriptor(void)
{
	return open("/", O_PATH | O_CLOEXEC);
}

/* The kernel gives out the lowest descriptor that is free, so a new one tells how many the process
 * has, whoever holds them. */
static bool acceptor_has_descriptors(const struct td_acceptor *acceptor)
{
	int fd = acceptor_new_descriptor();
	if (fd >= 0) {
		close(fd);
	}
	return fd >= 0 && fd < acceptor->descriptor_max;
}

/* Closes one unauthenticated connection to free a slot for peer. While there are few of them, each
 * gets GRACE_MS to send its token; otherwise new clients would keep evicting each other. */
static bool acceptor_evict_unauthenticated(const struct td_peer *peer)
{
	const struct td_acceptor *acceptor = &peer->server->acceptor;
	return td_auth_required(peer->server->options.auth) &&
	       (td_unauthenticated_evict(
			peer, acceptor->handshakes.count >
					      acceptor->overflow_count + acceptor->overflow_max
				      ? 0
				      : GRACE_MS) ||
		       td_ws_evict(peer->server->ws, peer, GRACE_MS));
}

static bool acceptor_has_slot(const struct td_rpc_server *server)
{
	return atomic_load(&server->connections) < server->options.connections_max &&
	       acceptor_has_descriptors(&server->acceptor);
}

bool td_acceptor_admit(struct td_peer *peer)
{
	struct td_rpc_server *server = peer->server;
	bool has_slot = acceptor_has_slot(server);
	for (uint32_t i = 0; !has_slot && i < EVICTIONS_MAX && acceptor_evict_unauthenticated(peer);
		i++) {
		has_slot = acceptor_has_slot(server);
	}
	peer->admitted = has_slot;
	atomic_fetch_add(&server->connections, peer->admitted);
	return peer->admitted;
}

void td_acceptor_add_peer(struct td_rpc_server *server, struct td_peer *peer)
{
	struct td_acceptor *acceptor = &server->acceptor;
	peer->server = server;
	peer->id = ++acceptor->last_id;
	atomic_init(&peer->loop, server->accept_loop);
	if (td_acceptor_admit(peer)) {
		return;
	}
	atomic_fetch_add_explicit(&server->refused, 1, memory_order_relaxed);
	uint64_t now_ms = rt_thread_now_ms(server->accept_loop->thread);
	if (acceptor->warned_ms == 0 || now_ms >= acceptor->warned_ms + WARN_EVERY_MS) {
		acceptor->warned_ms = now_ms;
		rt_log(RT_LOG_WARN, "listener",
			"new clients are told BUSY: %u are connected, of at most %u "
			"(--connections, "
			"ulimit -n)",
			atomic_load(&server->connections), server->options.connections_max);
	}
}

/* In plain words, which are the only ones that such a client can show to its user. */
void td_acceptor_reject_plaintext(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body)
{
	struct pr_answer one = {.code = TROUPE__CODE__CODE_UNAUTHENTICATED,
		.error = rt_bytes_str("this port speaks TLS: use tls+tcp:// in place of tcp://")};
	struct pr_call call;
	size_t size = 0;
	uint32_t count = 0;
	for (struct rt_bytes rest = body; count < PR_CALLS_MAX && pr_batch_next(&rest, &call) == 1;
		count++) {
		one.call_id = call.call_id;
		size += pr_answer_size(&one);
	}
	uint8_t *at = peer->ops->reserve(peer, route, size);
	for (; at != NULL && count > 0 && pr_batch_next(&body, &call) == 1; count--) {
		one.call_id = call.call_id;
		at = pr_answer_put(at, &one);
	}
	peer->ops->send(peer, route);
}

/* ---- accepting ---- */

static void acceptor_keep_spares(struct td_acceptor *acceptor)
{
	for (int fd; acceptor->spare_count < TD_SPARES && (fd = acceptor_new_descriptor()) >= 0;) {
		acceptor->spares[acceptor->spare_count++] = fd;
	}
}

static bool acceptor_spend_spare(struct td_acceptor *acceptor)
{
	if (acceptor->spare_count == 0) {
		return false;
	}
	close(acceptor->spares[--acceptor->spare_count]);
	return true;
}

static void acceptor_on_readable(uv_poll_t *poll, int status, int events);

static void acceptor_resume(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_acceptor *acceptor = RT_CONTAINER(timer, struct td_acceptor, pause);
	(void)thread;
	for (uint32_t i = 0; i < acceptor->socket_count; i++) {
		(void)uv_poll_start(&acceptor->sockets[i].poll, UV_READABLE, acceptor_on_readable);
	}
}

/* A port stays readable while somebody waits there, and the loop would spin. */
static void acceptor_pause(struct td_rpc_server *server)
{
	struct td_acceptor *acceptor = &server->acceptor;
	for (uint32_t i = 0; i < acceptor->socket_count; i++) {
		(void)uv_poll_stop(&acceptor->sockets[i].poll);
	}
	rt_timer_start(server->accept_loop->thread, &acceptor->pause, PAUSE_MS);
}

static int acceptor_accept(const struct td_listen_socket *port)
{
	return accept4(port->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

static bool acceptor_overflow_full(const struct td_acceptor *acceptor)
{
	return acceptor->overflow_count > acceptor->overflow_max;
}

/* Somebody waits, and is let in whatever it takes. False: nothing can be done now. */
static bool acceptor_accept_first(struct td_rpc_server *server, const struct td_listen_socket *port)
{
	struct td_acceptor *acceptor = &server->acceptor;
	if (acceptor_overflow_full(acceptor) && !td_overflow_evict(server->accept_loop, GRACE_MS)) {
		return false;
	}
	acceptor_keep_spares(acceptor);
	int fd = acceptor_accept(port);
	if (fd < 0 && (errno == EMFILE || errno == ENFILE)) {
		if (!acceptor_spend_spare(acceptor) &&
			!td_overflow_evict(server->accept_loop, GRACE_MS)) {
			return false;
		}
		fd = acceptor_accept(port);
	}
	if (fd < 0) {
		return errno == EAGAIN || errno == ECONNABORTED || errno == EINTR;
	}
	td_connection_open(server, fd, port);
	return true;
}

static void acceptor_on_readable(uv_poll_t *poll, int status, int events)
{
	struct td_rpc_server *server = poll->data;
	const struct td_listen_socket *port = RT_CONTAINER(poll, struct td_listen_socket, poll);
	(void)events;
	if (status != 0 || !acceptor_accept_first(server, port)) {
		acceptor_pause(server);
		return;
	}
	/* The kernel's queue knows no turns, so nobody is left to wait there for others' handshakes. */
	uint32_t most = TAILQ_EMPTY(&server->acceptor.handshakes.waiting) ? ACCEPTS : 8 * ACCEPTS;
	for (uint32_t i = 1; i < most && !acceptor_overflow_full(&server->acceptor); i++) {
		int fd = acceptor_accept(port);
		if (fd < 0) {
			return;
		}
		td_connection_open(server, fd, port);
	}
}

/* ---- life ---- */

void td_acceptor_init(struct td_rpc_server *server)
{
	TAILQ_INIT(&server->acceptor.overflow);
	rt_timer_init(&server->acceptor.pause, acceptor_resume);
	acceptor_set_limits(server);
}

rt_err td_acceptor_start(struct td_rpc_server *server, struct rt_errinfo *info)
{
	struct td_acceptor *acceptor = &server->acceptor;
	const struct td_rpc_server_options *options = &server->options;
	acceptor->uses_handshake_queue = options->beside == NULL &&
					 (options->tls != NULL || td_auth_required(options->auth));
	rt_handshake_queue_init(&acceptor->handshakes, rt_thread_loop(server->accept_loop->thread),
		td_unauthenticated_serve);
	for (uint32_t i = 0; i < acceptor->socket_count; i++) {
		struct td_listen_socket *port = &acceptor->sockets[i];
		int failed = uv_poll_init(
			rt_thread_loop(server->accept_loop->thread), &port->poll, port->fd);
		if (failed != 0) {
			return rt_errinfo_set(info, RT_E_IO, "listen: %s", uv_strerror(failed));
		}
		port->poll.data = server;
	}
	acceptor_keep_spares(acceptor);
	acceptor_resume(NULL, &acceptor->pause);
	return RT_OK;
}

void td_acceptor_stop(struct td_rpc_server *server)
{
	struct td_acceptor *acceptor = &server->acceptor;
	if (server->running) {
		rt_timer_stop(server->accept_loop->thread, &acceptor->pause);
	}
	for (; acceptor->socket_count > 0; acceptor->socket_count--) {
		struct td_listen_socket *port = &acceptor->sockets[acceptor->socket_count - 1];
		if (port->poll.data != NULL) {
			uv_close((uv_handle_t *)&port->poll, NULL);
		}
		td_listen_close(port);
	}
	while (acceptor_spend_spare(acceptor)) {
	}
}
