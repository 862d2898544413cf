/* acceptor.c - accepts connections, enforces the connection limit, and evicts unauthenticated and
 * overflow connections. Runs on the accept loop. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/net/net_core.h"
#include "runtime/base/container.h"

#define ACCEPTS       32u /* the most accepts in a row before open connections are served */
/* The most connections that are evicted to admit a new one. Several may be needed, because evicting
 * a connection that was itself accepted beyond the limit (overflow) frees no capacity. */
#define EVICTIONS_MAX 4u
#define PAUSE_MS      10u

/* ---- admission ---- */

void td_net_set_slot(struct td_net_conn *conn, enum td_net_slot slot)
{
	struct td_net *net = td_net_conn_loop(conn)->net;
	if (conn->slot == TD_SLOT_ADMITTED) {
		atomic_fetch_sub(&net->connections, 1);
	} else if (conn->slot == TD_SLOT_OVERFLOW) {
		TAILQ_REMOVE(&net->overflow, conn, in_overflow);
		net->overflow_count--;
	}
	conn->slot = slot;
	if (slot == TD_SLOT_ADMITTED) {
		atomic_fetch_add(&net->connections, 1);
	} else if (slot == TD_SLOT_OVERFLOW) {
		TAILQ_INSERT_TAIL(&net->overflow, conn, in_overflow);
		net->overflow_count++;
	}
}

static int acceptor_new_descriptor(void)
{
	return open("/", O_PATH | O_CLOEXEC);
}

/* Returns true if another connection may be admitted. The kernel hands out the lowest free
 * descriptor, so opening one shows how many the whole process uses. */
static bool acceptor_has_slot(const struct td_net *net)
{
	const struct td_net_limits *limits = &net->options.limits;
	if (atomic_load(&net->connections) >= limits->connections) {
		return false;
	}
	int fd = acceptor_new_descriptor();
	if (fd >= 0) {
		close(fd);
	}
	return fd >= 0 && fd < limits->ceiling;
}

static bool acceptor_is_in_grace(const struct td_net *net, const struct td_net_conn *conn)
{
	return conn->accepted_ms + net->options.grace_ms >
	       rt_thread_now_ms(net->accept_loop->thread);
}

/* Closes one unauthenticated connection so that `favoured` can be admitted. While few connections
 * are unauthenticated, none is closed within grace_ms of being accepted; otherwise new clients
 * would keep evicting each other before they could send their tokens. */
static bool acceptor_evict_unauthenticated(struct td_net *net, const struct td_net_conn *favoured)
{
	const struct td_net_options *options = &net->options;
	struct rt_unauth_conn *unauth = rt_handshake_queue_victim(&net->handshakes);
	if (unauth != NULL && unauth != &favoured->unauth) {
		struct td_net_conn *victim = RT_CONTAINER(unauth, struct td_net_conn, unauth);
		bool many = net->handshakes.count > net->overflow_count + options->limits.overflow;
		if (many || !acceptor_is_in_grace(net, victim)) {
			td_net_conn_close(victim);
			return true;
		}
	}
	return options->ops->evict_other != NULL && options->ops->evict_other(favoured);
}

bool td_net_admit(struct td_net_conn *conn)
{
	struct td_net *net = td_net_conn_loop(conn)->net;
	for (uint32_t evicted = 0; !acceptor_has_slot(net); evicted++) {
		if (!net->options.evicts || evicted == EVICTIONS_MAX ||
			!acceptor_evict_unauthenticated(net, conn)) {
			return false;
		}
	}
	td_net_set_slot(conn, TD_SLOT_ADMITTED);
	return true;
}

void td_net_reject(struct td_net_conn *conn)
{
	td_net_conn_loop(conn)->net->options.ops->reject(conn);
	if (conn->slot == TD_SLOT_OVERFLOW) {
		td_net_conn_close(conn);
	}
}

/* Rejects the oldest of the connections that were accepted over the limit. Returns false if there
 * is none, or if it is younger than grace_ms. */
static bool acceptor_evict_overflow(struct td_net *net)
{
	struct td_net_conn *oldest = TAILQ_FIRST(&net->overflow);
	if (oldest == NULL || acceptor_is_in_grace(net, oldest)) {
		return false;
	}
	td_net_reject(oldest);
	return true;
}

static bool acceptor_overflow_full(const struct td_net *net)
{
	return net->overflow_count > net->options.limits.overflow;
}

/* ---- accepting ---- */

static void acceptor_keep_spares(struct td_net *net)
{
	for (int fd; net->spare_count < TD_NET_SPARES && (fd = acceptor_new_descriptor()) >= 0;) {
		net->spares[net->spare_count++] = fd;
	}
}

static bool acceptor_spend_spare(struct td_net *net)
{
	if (net->spare_count == 0) {
		return false;
	}
	close(net->spares[--net->spare_count]);
	return true;
}

/* If `fd` is in the range reserved for the store, moves the socket to the lowest free descriptor,
 * which an eviction has just freed. Returns the descriptor to use. */
static int acceptor_leave_reserve(const struct td_net *net, int fd)
{
	int lower = fd < net->options.limits.ceiling ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (lower < 0) {
		return fd;
	}
	close(fd);
	return lower;
}

/* Accepts one connection. Returns 0, or an errno value. */
static int acceptor_accept(struct td_net *net, const struct td_listen_socket *socket)
{
	const struct td_net_options *options = &net->options;
	int fd = accept4(socket->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	if (fd < 0) {
		return errno;
	}
	struct td_net_conn *conn = calloc(1, options->ops->conn_size);
	if (conn == NULL) {
		close(fd);
		return ENOMEM;
	}
	atomic_init(&conn->loop, net->accept_loop);
	conn->accepted_ms = rt_thread_now_ms(net->accept_loop->thread);
	if (td_net_admit(conn)) {
		fd = acceptor_leave_reserve(net, fd);
	} else {
		td_net_set_slot(conn, TD_SLOT_OVERFLOW);
	}
	conn->stream.fd = fd;
	conn->stream.offer = socket->ipc ? NULL : options->tls;
	if (options->queues) {
		rt_handshake_queue_join(&net->handshakes, &conn->unauth, fd);
	}
	options->ops->accepted(conn, socket);
	td_net_conn_open(conn);
	return 0;
}

/* Accepts a client that is known to be waiting. If necessary, first evicts a connection that was
 * accepted beyond the limit (overflow), or closes a descriptor kept in reserve. Returns false if no
 * client can be accepted now. */
static bool acceptor_accept_first(struct td_net *net, const struct td_listen_socket *socket)
{
	if (acceptor_overflow_full(net) && !acceptor_evict_overflow(net)) {
		return false;
	}
	acceptor_keep_spares(net);
	int code = acceptor_accept(net, socket);
	if ((code == EMFILE || code == ENFILE) &&
		(acceptor_spend_spare(net) || acceptor_evict_overflow(net))) {
		code = acceptor_accept(net, socket);
	}
	return code == 0 || code == EAGAIN || code == ECONNABORTED || code == EINTR;
}

/* Stops accepting for a moment. A socket stays readable while a client waits there, so the loop
 * would spin otherwise. */
static void acceptor_pause(struct td_net *net)
{
	for (uint32_t i = 0; i < net->sockets.count; i++) {
		(void)uv_poll_stop(&net->sockets.at[i].poll);
	}
	rt_timer_start(net->accept_loop->thread, &net->resume, PAUSE_MS);
}

static void acceptor_on_readable(uv_poll_t *poll, int status, int events)
{
	struct td_net *net = poll->data;
	const struct td_listen_socket *socket = RT_CONTAINER(poll, struct td_listen_socket, poll);
	(void)events;
	if (status != 0 || !acceptor_accept_first(net, socket)) {
		acceptor_pause(net);
		return;
	}
	/* The queue of TLS handshakes takes turns among client addresses, but the kernel's listen
	 * backlog does not. So accept more connections at once while handshakes are queued. */
	uint32_t most = TAILQ_EMPTY(&net->handshakes.waiting) ? ACCEPTS : 32 * ACCEPTS;
	for (uint32_t i = 1; i < most; i++) {
		if (acceptor_overflow_full(net) || acceptor_accept(net, socket) != 0) {
			return;
		}
	}
}

static void acceptor_resume(struct rt_thread *thread, struct rt_timer *timer)
{
	struct td_net *net = RT_CONTAINER(timer, struct td_net, resume);
	(void)thread;
	for (uint32_t i = 0; i < net->sockets.count; i++) {
		(void)uv_poll_start(&net->sockets.at[i].poll, UV_READABLE, acceptor_on_readable);
	}
}

static void acceptor_serve_queued(struct rt_unauth_conn *unauth)
{
	struct td_net_conn *conn = RT_CONTAINER(unauth, struct td_net_conn, unauth);
	struct td_net *net = td_net_conn_loop(conn)->net;
	net->options.ops->serve_queued(conn);
	struct rt_unauth_conn *one_too_many = rt_handshake_queue_set_open(
		&net->handshakes, unauth, td_stream_in_handshake(&conn->stream));
	if (one_too_many != NULL) {
		td_net_conn_close(RT_CONTAINER(one_too_many, struct td_net_conn, unauth));
	}
}

/* ---- life cycle ---- */

rt_err td_acceptor_start(struct td_net *net, struct rt_errinfo *info)
{
	uv_loop_t *loop = rt_thread_loop(net->accept_loop->thread);
	TAILQ_INIT(&net->overflow);
	rt_timer_init(&net->resume, acceptor_resume);
	rt_handshake_queue_init(&net->handshakes, loop, acceptor_serve_queued);
	for (uint32_t i = 0; i < net->sockets.count; i++) {
		struct td_listen_socket *socket = &net->sockets.at[i];
		int failed = uv_poll_init(loop, &socket->poll, socket->fd);
		if (failed != 0) {
			return rt_errinfo_set(info, RT_E_IO, "cannot poll a listening socket: %s",
				uv_strerror(failed));
		}
		socket->poll.data = net;
	}
	acceptor_keep_spares(net);
	acceptor_resume(NULL, &net->resume);
	return RT_OK;
}

void td_acceptor_stop(struct td_net *net)
{
	if (net->running) {
		rt_timer_stop(net->accept_loop->thread, &net->resume);
	}
	while (net->sockets.count > 0) {
		struct td_listen_socket *socket = &net->sockets.at[--net->sockets.count];
		if (socket->poll.data != NULL) {
			uv_close((uv_handle_t *)&socket->poll, NULL);
		}
		td_listen_close(socket);
	}
	while (acceptor_spend_spare(net)) {
	}
}
