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
#define STANDING_MS 250u
#define DEAF_MS     10u

/* ---- the socket ---- */
static rt_err seats_listen_at(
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
static uint16_t seats_port_of(int fd)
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

static rt_err seats_open_socket(struct td_gateway *gateway, int *out_fd, struct rt_errinfo *info)
{
	const char *address = gateway->options.address;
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
	rt_err err = seats_listen_at(host, colon + 1, &in_use, out_fd, info);
	if (err == RT_E_IO && in_use && gateway->options.any_port) {
		rt_log(RT_LOG_WARN, "http", "%s is in use; taking a free port (see --http)",
			address);
		err = seats_listen_at(host, "0", &in_use, out_fd, info);
	}
	if (err == RT_OK) {
		snprintf(gateway->url, sizeof(gateway->url), "%s://%.*s:%u",
			gateway->options.tls != NULL ? "https" : "http", (int)(colon - address),
			address, seats_port_of(*out_fd));
	}
	return err;
}

static void seats_count(struct td_seats *seats, uint32_t wanted)
{
	uint64_t all = (uint64_t)rt_descriptors_limit();
	uint64_t reserve = all - (uint64_t)rt_descriptors_ceiling();
	uint64_t room = (all - reserve) * 2 / 3;
	uint32_t most = room < wanted ? (uint32_t)room : wanted;
	seats->descriptors = all;
	seats->ceiling = (int)(all - reserve);
	seats->most[TD_SEAT_REQUESTS] = most;
	seats->most[TD_SEAT_STREAM] = most - most / 2;
	seats->most[TD_SEAT_NONE] = (uint32_t)reserve / 4 + 1;
	if (most < wanted) {
		rt_log(RT_LOG_WARN, "http",
			"takes %u connections and %u streams, not %u and %u: the process may have "
			"%" PRIu64 " descriptors (ulimit -n, LimitNOFILE)",
			most, seats->most[TD_SEAT_STREAM], wanted, wanted - wanted / 2, all);
	}
}

static int seats_watch(struct td_gateway *gateway, int how, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = &gateway->seats};
	return epoll_ctl(gateway->epoll, how, gateway->seats.fd, &event);
}

rt_err td_seats_open(struct td_gateway *gateway, struct rt_errinfo *info)
{
	struct td_seats *seats = &gateway->seats;
	uint32_t wanted = gateway->options.connections_max;
	seats_count(seats, wanted != 0 ? wanted : TD_CONNECTIONS_MAX);
	RT_TRY(seats_open_socket(gateway, &seats->fd, info));
	seats->spare = eventfd(0, EFD_CLOEXEC);
	return seats_watch(gateway, EPOLL_CTL_ADD, EPOLLIN) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "http: epoll: %m");
}

void td_seats_close(struct td_gateway *gateway)
{
	struct td_seats *seats = &gateway->seats;
	if (seats->fd >= 0) {
		(void)seats_watch(gateway, EPOLL_CTL_DEL, 0);
		close(seats->fd);
	}
	if (seats->spare >= 0) {
		close(seats->spare);
	}
	seats->fd = seats->spare = -1;
	seats->deaf_until_ms = 0;
}

/* ---- seats ---- */
static void seats_take(struct td_client *client, enum td_seat seat)
{
	struct td_seats *seats = &client->gateway->seats;
	client->seat = seat;
	seats->taken[seat]++;
	if (seat == TD_SEAT_NONE) {
		TAILQ_INSERT_TAIL(&seats->standing, client, standing);
	}
}

void td_seats_leave(struct td_client *client)
{
	struct td_seats *seats = &client->gateway->seats;
	seats->taken[client->seat]--;
	if (client->seat == TD_SEAT_NONE) {
		TAILQ_REMOVE(&seats->standing, client, standing);
	}
}

void td_seats_move(struct td_client *client, enum td_seat seat)
{
	if (client->state != TD_CLIENT_CLOSED) {
		td_seats_leave(client);
		seats_take(client, seat);
	}
}

void td_seats_know(struct td_client *client, bool known)
{
	struct td_seats *seats = &client->gateway->seats;
	if (known) {
		rt_handshake_queue_leave(&seats->crowd, &client->stranger);
	} else if (client->stranger.origin == NULL && client->state != TD_CLIENT_CLOSED) {
		rt_handshake_queue_join(&seats->crowd, &client->stranger, client->fd);
	}
}

bool td_seats_can_stay(const struct td_client *client)
{
	return client->fd < client->gateway->seats.ceiling;
}

static bool seats_are_free(const struct td_seats *seats)
{
	return seats->taken[TD_SEAT_REQUESTS] < seats->most[TD_SEAT_REQUESTS];
}

static const char *seats_why(const struct td_seats *seats, char *why, size_t room)
{
	if (seats_are_free(seats)) {
		snprintf(why, room,
			"too many connections: this node has none to spare of its %" PRIu64
			" descriptors",
			seats->descriptors);
	} else {
		snprintf(why, room, "too many connections: this node takes %u",
			seats->most[TD_SEAT_REQUESTS]);
	}
	return why;
}

const char *td_seats_claim(struct td_client *client, char *why, size_t room)
{
	struct td_seats *seats = &client->gateway->seats;
	if (client->seat == TD_SEAT_NONE && td_seats_can_stay(client) && seats_are_free(seats)) {
		td_seats_move(client, TD_SEAT_REQUESTS);
	}
	return client->seat == TD_SEAT_NONE ? seats_why(seats, why, room) : NULL;
}

/* ---- those too many ---- */

/* What has come is read: closing over it would reset the connection. client: NULL, or that of fd.
 * Who may speak TLS and has not shaken hands could not read it. */
static void seats_refuse(struct td_gateway *gateway, int fd, struct td_client *client)
{
	char why[128], text[384];
	gateway->figures.refused_connections++;
	size_t length = strlen(seats_why(&gateway->seats, why, sizeof(why))) + 12;
	int size = snprintf(text, sizeof(text),
		"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\n"
		"Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n{\"error\":\"%s\"}",
		length, why);
	if (client != NULL && !client->silent) {
		td_client_send(client, &(struct iovec){text, (size_t)size}, 1);
	} else if (gateway->options.tls == NULL) {
		(void)!send(fd, text, (size_t)size, MSG_NOSIGNAL);
	}
	if (client != NULL && client->state == TD_CLIENT_CLOSED) {
		return;
	}
	(void)!recv(fd, gateway->heard, sizeof(gateway->heard), 0);
}

/* The one who has stood longest gets a seat, or goes. */
static void seats_dismiss(struct td_gateway *gateway)
{
	struct td_client *client = TAILQ_FIRST(&gateway->seats.standing);
	char why[128];
	td_client_ready(client, EPOLLIN);
	if (client->state == TD_CLIENT_CLOSED || td_seats_claim(client, why, sizeof(why)) == NULL) {
		return;
	}
	if (client->state <= TD_CLIENT_HEADER) {
		seats_refuse(gateway, client->fd, client);
	}
	td_client_close(client);
}

static int seats_next(const struct td_seats *seats)
{
	return accept4(seats->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

/* The process has no descriptor left. False: not even to say so. */
static bool seats_refuse_next(struct td_gateway *gateway)
{
	struct td_seats *seats = &gateway->seats;
	if (seats->spare >= 0) {
		close(seats->spare);
	}
	int fd = seats_next(seats);
	bool told = fd >= 0 || errno == EAGAIN;
	if (fd >= 0) {
		seats_refuse(gateway, fd, NULL);
		close(fd);
	}
	seats->spare = eventfd(0, EFD_CLOEXEC);
	return told;
}

/* The descriptor to go on with: the stranger's, if the new one is among the store's. */
static int seats_make_room(struct td_seats *seats, int fd)
{
	bool has_room = fd < seats->ceiling && seats_are_free(seats);
	while (!has_room) {
		struct rt_unauth_conn *stranger = rt_handshake_queue_victim(&seats->crowd);
		if (stranger == NULL) {
			return fd;
		}
		struct td_client *client = RT_CONTAINER(stranger, struct td_client, stranger);
		has_room = client->seat == TD_SEAT_REQUESTS;
		td_client_close(client);
	}
	int lower = fd < seats->ceiling ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (lower >= 0) {
		close(fd);
	}
	return lower >= 0 ? lower : fd;
}

static void seats_admit(struct td_gateway *gateway, int fd)
{
	const struct td_gateway_options *options = &gateway->options;
	struct td_seats *seats = &gateway->seats;
	struct td_client *client = NULL;
	fd = seats_make_room(seats, fd);
	if (!td_client_open(gateway, fd, &client)) {
		seats_refuse(gateway, fd, NULL);
		close(fd);
		return;
	}
	bool seated = td_seats_can_stay(client) && seats_are_free(seats);
	seats_take(client, seated ? TD_SEAT_REQUESTS : TD_SEAT_NONE);
	td_seats_know(client, options->tls == NULL && !td_auth_required(options->auth));
	if (seats->taken[TD_SEAT_NONE] > seats->most[TD_SEAT_NONE]) {
		seats_dismiss(gateway);
	}
}

void td_seats_accept(struct td_gateway *gateway)
{
	struct td_seats *seats = &gateway->seats;
	if (seats->spare < 0) { /* another thread took it while it was free */
		seats->spare = eventfd(0, EFD_CLOEXEC);
	}
	for (uint32_t i = 0; i < ACCEPTS; i++) {
		int fd = seats_next(seats), why = errno;
		if (fd >= 0) {
			seats_admit(gateway, fd);
			continue;
		}
		bool lacks = why == EMFILE || why == ENFILE || why == ENOMEM || why == ENOBUFS;
		if (lacks && !seats_refuse_next(gateway)) {
			seats->deaf_until_ms = gateway->now_ms + DEAF_MS;
			(void)seats_watch(gateway, EPOLL_CTL_MOD, 0);
		}
		return; /* epoll says so if there are more */
	}
}

uint64_t td_seats_sweep(struct td_gateway *gateway)
{
	struct td_seats *seats = &gateway->seats;
	const struct td_client *first;
	while ((first = TAILQ_FIRST(&seats->standing)) != NULL &&
		first->came_ms + STANDING_MS <= gateway->now_ms) {
		seats_dismiss(gateway);
	}
	if (seats->deaf_until_ms != 0 && seats->deaf_until_ms <= gateway->now_ms) {
		seats->deaf_until_ms = 0;
		(void)seats_watch(gateway, EPOLL_CTL_MOD, EPOLLIN);
	}
	return seats->deaf_until_ms != 0 ? seats->deaf_until_ms
	       : first != NULL           ? first->came_ms + STANDING_MS
					 : UINT64_MAX;
}
