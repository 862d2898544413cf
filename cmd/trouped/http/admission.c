/* admission.c - listens for HTTP connections, accepts them, and rejects or evicts those over the
 * limits. */
#include "cmd/trouped/http/admission.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/http/http_core.h"
#include "runtime/base/container.h"
#include "runtime/base/descriptors.h"
#include "runtime/base/log.h"

#define BACKLOG     65535 /* the kernel takes net.core.somaxconn at most */
#define ACCEPTS     128u  /* in a turn */
#define OVERFLOW_MS 250u
#define PAUSE_MS    10u

/* ---- the socket ---- */
static rt_err http_admission_listen_at(
	const char *host, const char *port, bool *out_in_use, int *out_fd, struct rt_errinfo *info)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
	struct addrinfo *found = NULL;
	int failed = getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, &found);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "http: %s: %s", host, gai_strerror(failed));
	}
	int yes = 1;
	int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	bool good =
		fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) == 0 &&
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes)) == 0 && /* inherited */
		bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0;
	int why = errno;
	freeaddrinfo(found);
	*out_in_use = why == EADDRINUSE;
	if (!good) {
		if (fd >= 0) {
			close(fd);
		}
		errno = why;
		return rt_errinfo_set(info, RT_E_IO, "http: listen at %s:%s: %m", host, port);
	}
	*out_fd = fd;
	return RT_OK;
}

/* The port stands at the same place in addresses of both kinds. */
static uint16_t http_admission_port_of(int fd)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} bound;
	socklen_t size = sizeof(bound);
	memset(&bound, 0, sizeof(bound));
	return getsockname(fd, &bound.any, &size) == 0 ? ntohs(bound.four.sin_port) : 0;
}

static rt_err http_admission_open_socket(
	struct td_http_server *server, int *out_fd, struct rt_errinfo *info)
{
	const char *address = server->options.address;
	const char *colon = strrchr(address, ':');
	char host[256];
	bool in_use = false;
	if (colon == NULL || (size_t)(colon - address) >= sizeof(host)) {
		return rt_errinfo_set(info, RT_E_INVAL, "http: \"%s\" is not HOST:PORT", address);
	}
	bool six = address[0] == '[' && colon > address && colon[-1] == ']';
	snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - (six ? 2 : 0),
		address + (six ? 1 : 0));
	if (strcmp(host, "*") == 0) {
		host[0] = '\0';
	}
	rt_err err = http_admission_listen_at(host, colon + 1, &in_use, out_fd, info);
	if (err == RT_E_IO && in_use && server->options.any_port) {
		rt_log(RT_LOG_WARN, "http", "%s is in use; taking a free port (see --http)",
			address);
		err = http_admission_listen_at(host, "0", &in_use, out_fd, info);
	}
	if (err == RT_OK) {
		snprintf(server->url, sizeof(server->url), "%s://%.*s:%u",
			server->options.tls != NULL ? "https" : "http", (int)(colon - address),
			address, http_admission_port_of(*out_fd));
	}
	return err;
}

static void http_admission_set_limits(struct td_http_admission *admission, uint32_t wanted)
{
	uint64_t all = (uint64_t)rt_descriptors_limit();
	uint64_t reserve = all - (uint64_t)rt_descriptors_ceiling();
	uint64_t room = (all - reserve) * 2 / 3;
	uint32_t most = room < wanted ? (uint32_t)room : wanted;
	admission->descriptors = all;
	admission->fd_ceiling = (int)(all - reserve);
	admission->most[TD_SLOT_REQUESTS] = most;
	admission->most[TD_SLOT_STREAM] = most - most / 2;
	admission->most[TD_SLOT_OVERFLOW] = (uint32_t)reserve / 4 + 1;
	if (most < wanted) {
		rt_log(RT_LOG_WARN, "http",
			"takes %u connections and %u streams, not %u and %u: the process may have "
			"%" PRIu64 " descriptors (ulimit -n, LimitNOFILE)",
			most, admission->most[TD_SLOT_STREAM], wanted, wanted - wanted / 2, all);
	}
}

static int http_admission_watch(struct td_http_server *server, int how, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = &server->admission};
	return epoll_ctl(server->epoll, how, server->admission.fd, &event);
}

rt_err td_http_admission_open(struct td_http_server *server, struct rt_errinfo *info)
{
	struct td_http_admission *admission = &server->admission;
	uint32_t wanted = server->options.connections_max;
	http_admission_set_limits(admission, wanted != 0 ? wanted : TD_CONNECTIONS_MAX);
	RT_TRY(http_admission_open_socket(server, &admission->fd, info));
	admission->spare = eventfd(0, EFD_CLOEXEC);
	return http_admission_watch(server, EPOLL_CTL_ADD, EPOLLIN) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "http: epoll: %m");
}

void td_http_admission_close(struct td_http_server *server)
{
	struct td_http_admission *admission = &server->admission;
	if (admission->fd >= 0) {
		(void)http_admission_watch(server, EPOLL_CTL_DEL, 0);
		close(admission->fd);
	}
	if (admission->spare >= 0) {
		close(admission->spare);
	}
	admission->fd = admission->spare = -1;
	admission->paused_until_ms = 0;
}

/* ---- slots ---- */
static void http_admission_take(struct td_http_conn *conn, enum td_slot_kind slot)
{
	struct td_http_admission *admission = &conn->server->admission;
	conn->slot = slot;
	admission->taken[slot]++;
	if (slot == TD_SLOT_OVERFLOW) {
		TAILQ_INSERT_TAIL(&admission->overflow, conn, overflow);
	}
}

void td_http_admission_leave(struct td_http_conn *conn)
{
	struct td_http_admission *admission = &conn->server->admission;
	admission->taken[conn->slot]--;
	if (conn->slot == TD_SLOT_OVERFLOW) {
		TAILQ_REMOVE(&admission->overflow, conn, overflow);
	}
}

void td_http_admission_move(struct td_http_conn *conn, enum td_slot_kind slot)
{
	if (conn->state != TD_CONN_CLOSED) {
		td_http_admission_leave(conn);
		http_admission_take(conn, slot);
	}
}

void td_http_admission_set_trusted(struct td_http_conn *conn, bool known)
{
	struct td_http_admission *admission = &conn->server->admission;
	if (known) {
		rt_handshake_queue_leave(&admission->handshakes, &conn->unauth);
	} else if (conn->unauth.origin == NULL && conn->state != TD_CONN_CLOSED) {
		rt_handshake_queue_join(&admission->handshakes, &conn->unauth, conn->fd);
	}
}

bool td_http_admission_fd_allowed(const struct td_http_conn *conn)
{
	return conn->fd < conn->server->admission.fd_ceiling;
}

static bool http_admission_has_slot(const struct td_http_admission *admission)
{
	return admission->taken[TD_SLOT_REQUESTS] < admission->most[TD_SLOT_REQUESTS];
}

static const char *http_admission_full_reason(
	const struct td_http_admission *admission, char *why, size_t room)
{
	if (http_admission_has_slot(admission)) {
		snprintf(why, room,
			"too many connections: this node has none to spare of its %" PRIu64
			" descriptors",
			admission->descriptors);
	} else {
		snprintf(why, room, "too many connections: this node takes %u",
			admission->most[TD_SLOT_REQUESTS]);
	}
	return why;
}

const char *td_http_admission_claim(struct td_http_conn *conn, char *why, size_t room)
{
	struct td_http_admission *admission = &conn->server->admission;
	if (conn->slot == TD_SLOT_OVERFLOW && td_http_admission_fd_allowed(conn) &&
		http_admission_has_slot(admission)) {
		td_http_admission_move(conn, TD_SLOT_REQUESTS);
	}
	return conn->slot == TD_SLOT_OVERFLOW ? http_admission_full_reason(admission, why, room)
					      : NULL;
}

/* ---- those too many ---- */

/* What has come is read: closing over it would reset the connection. client: NULL, or that of fd.
 * Who may speak TLS and has not shaken hands could not read it. */
static void http_admission_refuse(struct td_http_server *server, int fd, struct td_http_conn *conn)
{
	char why[128], text[384];
	server->metrics.refused_connections++;
	size_t length =
		strlen(http_admission_full_reason(&server->admission, why, sizeof(why))) + 12;
	int size = snprintf(text, sizeof(text),
		"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\n"
		"Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n{\"error\":\"%s\"}",
		length, why);
	if (conn != NULL && !conn->protocol_unknown) {
		td_http_conn_send(conn, &(struct iovec){text, (size_t)size}, 1);
	} else if (server->options.tls == NULL) {
		(void)!send(fd, text, (size_t)size, MSG_NOSIGNAL);
	}
	if (conn != NULL && conn->state == TD_CONN_CLOSED) {
		return;
	}
	(void)!recv(fd, server->read_buffer, sizeof(server->read_buffer), 0);
}

/* Gives the oldest overflow connection a slot if one is free, and closes it otherwise. */
static void http_admission_evict_overflow(struct td_http_server *server)
{
	struct td_http_conn *conn = TAILQ_FIRST(&server->admission.overflow);
	char why[128];
	td_http_conn_ready(conn, EPOLLIN);
	if (conn->state == TD_CONN_CLOSED ||
		td_http_admission_claim(conn, why, sizeof(why)) == NULL) {
		return;
	}
	if (conn->state <= TD_CONN_HEADER) {
		http_admission_refuse(server, conn->fd, conn);
	}
	td_http_conn_close(conn);
}

static int http_admission_accept_one(const struct td_http_admission *admission)
{
	return accept4(admission->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

/* The process has no descriptor left. False: not even to say so. */
static bool http_admission_refuse_next(struct td_http_server *server)
{
	struct td_http_admission *admission = &server->admission;
	if (admission->spare >= 0) {
		close(admission->spare);
	}
	int fd = http_admission_accept_one(admission);
	bool told = fd >= 0 || errno == EAGAIN;
	if (fd >= 0) {
		http_admission_refuse(server, fd, NULL);
		close(fd);
	}
	admission->spare = eventfd(0, EFD_CLOEXEC);
	return told;
}

/* Evicts untrusted connections until there is a slot for the new connection fd. Returns the
 * descriptor to use for it: a lower one that was freed, if fd is among those reserved for the
 * store. */
static int http_admission_evict_untrusted(struct td_http_admission *admission, int fd)
{
	bool has_room = fd < admission->fd_ceiling && http_admission_has_slot(admission);
	while (!has_room) {
		struct rt_unauth_conn *unauth = rt_handshake_queue_victim(&admission->handshakes);
		if (unauth == NULL) {
			return fd;
		}
		struct td_http_conn *conn = RT_CONTAINER(unauth, struct td_http_conn, unauth);
		has_room = conn->slot == TD_SLOT_REQUESTS;
		td_http_conn_close(conn);
	}
	int lower = fd < admission->fd_ceiling ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (lower >= 0) {
		close(fd);
	}
	return lower >= 0 ? lower : fd;
}

static void http_admission_admit(struct td_http_server *server, int fd)
{
	const struct td_http_server_options *options = &server->options;
	struct td_http_admission *admission = &server->admission;
	struct td_http_conn *conn = NULL;
	fd = http_admission_evict_untrusted(admission, fd);
	if (!td_http_conn_open(server, fd, &conn)) {
		http_admission_refuse(server, fd, NULL);
		close(fd);
		return;
	}
	bool has_slot = td_http_admission_fd_allowed(conn) && http_admission_has_slot(admission);
	http_admission_take(conn, has_slot ? TD_SLOT_REQUESTS : TD_SLOT_OVERFLOW);
	td_http_admission_set_trusted(
		conn, options->tls == NULL && !td_auth_required(options->auth));
	if (admission->taken[TD_SLOT_OVERFLOW] > admission->most[TD_SLOT_OVERFLOW]) {
		http_admission_evict_overflow(server);
	}
}

void td_http_admission_accept(struct td_http_server *server)
{
	struct td_http_admission *admission = &server->admission;
	if (admission->spare < 0) { /* another thread took it while it was free */
		admission->spare = eventfd(0, EFD_CLOEXEC);
	}
	for (uint32_t i = 0; i < ACCEPTS; i++) {
		int fd = http_admission_accept_one(admission), why = errno;
		if (fd >= 0) {
			http_admission_admit(server, fd);
			continue;
		}
		bool lacks = why == EMFILE || why == ENFILE || why == ENOMEM || why == ENOBUFS;
		if (lacks && !http_admission_refuse_next(server)) {
			admission->paused_until_ms = server->now_ms + PAUSE_MS;
			(void)http_admission_watch(server, EPOLL_CTL_MOD, 0);
		}
		return; /* epoll says so if there are more */
	}
}

uint64_t td_http_admission_sweep(struct td_http_server *server)
{
	struct td_http_admission *admission = &server->admission;
	const struct td_http_conn *first;
	while ((first = TAILQ_FIRST(&admission->overflow)) != NULL &&
		first->began_ms + OVERFLOW_MS <= server->now_ms) {
		http_admission_evict_overflow(server);
	}
	if (admission->paused_until_ms != 0 && admission->paused_until_ms <= server->now_ms) {
		admission->paused_until_ms = 0;
		(void)http_admission_watch(server, EPOLL_CTL_MOD, EPOLLIN);
	}
	return admission->paused_until_ms != 0 ? admission->paused_until_ms
	       : first != NULL                 ? first->began_ms + OVERFLOW_MS
					       : UINT64_MAX;
}
