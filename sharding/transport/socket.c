/* socket.c - parses and resolves the URLs of nodes, and opens listening and connecting sockets. */
#include "sharding/transport/socket.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#define URL_ROOM  256u
#define TRY_MS    500
#define HOST_ROOM 254u

const char *sh_socket_error(int code)
{
	const char *text = strerrordesc_np(code);
	return text == NULL ? "unknown error" : text;
}

/* ---- addresses ---- */

/* Returns the part of the URL after `scheme`, or NULL if the URL has another scheme. */
static const char *socket_after(const char *url, const char *scheme)
{
	size_t size = strlen(scheme);
	return strncmp(url, scheme, size) == 0 ? url + size : NULL;
}

static void place_path(const char *path, struct sh_address *out)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (path[0] == '\0' || strlen(path) >= sizeof(address.sun_path)) {
		out->why = "the socket's path is empty or too long";
		return;
	}
	memcpy(address.sun_path, path, strlen(path) + 1);
	memcpy(&out->address, &address, sizeof(address));
	out->size = sizeof(address);
}

static const char *tcp_rest(const char *url, int *family)
{
	const char *rest = socket_after(url, "tcp://");
	*family = AF_UNSPEC;
	if (rest == NULL && (rest = socket_after(url, "tcp4://")) != NULL) {
		*family = AF_INET;
	} else if (rest == NULL && (rest = socket_after(url, "tcp6://")) != NULL) {
		*family = AF_INET6;
	}
	return rest;
}

/* Splits HOST:PORT or [HOST]:PORT. A URL to listen at may omit the port, which then is 0. */
static bool socket_split(const char *rest, char host[HOST_ROOM], char port[8])
{
	const char *colon = strrchr(rest, ':');
	const char *end = colon == NULL ? rest + strlen(rest) : colon;
	if (rest[0] == '[') {
		rest++;
		end = strchr(rest, ']');
		if (end == NULL || (end[1] != ':' && end[1] != '\0')) {
			return false;
		}
		colon = end[1] == ':' ? end + 1 : NULL;
	}
	size_t size = (size_t)(end - rest);
	if (size >= HOST_ROOM || (colon != NULL && strlen(colon + 1) > 5)) {
		return false;
	}
	memcpy(host, rest, size);
	host[size] = '\0';
	(void)snprintf(port, 8, "%s", colon == NULL ? "0" : colon + 1);
	return true;
}

/* Picks the address number `turn` from the list, wrapping around at its end. */
static void socket_pick(const struct addrinfo *list, uint32_t turn, struct sh_address *out)
{
	const struct addrinfo *at = list;
	for (; turn > 0; turn--) {
		at = at->ai_next == NULL ? list : at->ai_next;
	}
	memcpy(&out->address, at->ai_addr, at->ai_addrlen);
	out->size = at->ai_addrlen;
}

/* Resolves the URL. Returns false if it has a host name and AI_NUMERICHOST forbids the lookup. */
static bool socket_find(const char *url, int flags, uint32_t turn, struct sh_address *out)
{
	char host[HOST_ROOM];
	char port[8];
	struct addrinfo *list = NULL;
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
	*out = (struct sh_address){0};
	const char *path = socket_after(url, "ipc://");
	if (path != NULL) {
		place_path(path, out);
		return true;
	}
	const char *rest = tcp_rest(url, &hints.ai_family);
	if (rest == NULL || !socket_split(rest, host, port)) {
		out->why = "a node's URL must be tcp://HOST:PORT or ipc:///PATH";
		return true;
	}
	bool any = host[0] == '\0' || strcmp(host, "*") == 0;
	int result = getaddrinfo(any ? NULL : host, port, &hints, &list);
	if (result == EAI_NONAME && (flags & AI_NUMERICHOST) != 0) {
		return false;
	}
	if (result != 0) {
		out->why = gai_strerror(result);
		return true;
	}
	socket_pick(list, turn, out);
	freeaddrinfo(list);
	return true;
}

bool sh_address_parse(const char *url, struct sh_address *out)
{
	return socket_find(url, AI_NUMERICHOST, 0, out);
}

struct lookup {
	int answer;
	uint32_t turn;
	char url[URL_ROOM];
};

static void *socket_look_up(void *arg)
{
	struct lookup *lookup = arg;
	struct sh_address place;
	(void)socket_find(lookup->url, 0, lookup->turn, &place);
	(void)send(lookup->answer, &place, sizeof(place), MSG_NOSIGNAL);
	(void)close(lookup->answer);
	free(lookup);
	return NULL;
}

int sh_address_resolve(const char *url, uint32_t turn)
{
	int pair[2];
	pthread_t thread;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0) {
		return -1;
	}
	struct lookup *lookup = malloc(sizeof(*lookup));
	if (lookup != NULL) {
		*lookup = (struct lookup){.answer = pair[1], .turn = turn};
		(void)snprintf(lookup->url, sizeof(lookup->url), "%s", url);
	}
	int code = lookup == NULL ? ENOMEM : pthread_create(&thread, NULL, socket_look_up, lookup);
	if (code == 0) {
		(void)pthread_detach(thread);
		return pair[0];
	}
	free(lookup);
	(void)close(pair[0]);
	(void)close(pair[1]);
	errno = code;
	return -1;
}

/* ---- sockets ---- */

static int socket_make(const struct sh_address *place)
{
	return socket(place->address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

static int socket_give_up(int fd)
{
	int code = errno;
	(void)close(fd);
	errno = code;
	return -1;
}

int sh_socket_dial(const struct sh_address *place)
{
	int fd = socket_make(place);
	if (fd < 0) {
		return -1;
	}
	int on = 1;
	/* Errors are ignored, because Unix sockets have no such option. */
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	if (connect(fd, (const struct sockaddr *)&place->address, place->size) != 0 &&
		errno != EINPROGRESS) {
		return socket_give_up(fd);
	}
	return fd;
}

bool sh_socket_probe(const char *url, char *why, size_t capacity)
{
	struct sh_address place;
	int code = 0;
	socklen_t size = sizeof(code);
	(void)socket_find(url, 0, 0, &place);
	if (place.why != NULL) {
		(void)snprintf(why, capacity, "%s", place.why);
		return true;
	}
	int fd = sh_socket_dial(&place);
	struct pollfd poller = {.fd = fd, .events = POLLOUT};
	if (fd >= 0 && poll(&poller, 1, TRY_MS) <= 0) {
		code = ETIMEDOUT;
	} else if (fd < 0 || getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &size) != 0) {
		code = errno;
	}
	if (fd >= 0) {
		(void)close(fd);
	}
	(void)snprintf(why, capacity, "%s", sh_socket_error(code));
	return code != 0;
}

/* Takes over a socket path on which no process listens, since a killed process left it behind. */
static bool take_path(int fd, const struct sh_address *place)
{
	const struct sockaddr *address = (const struct sockaddr *)&place->address;
	if (errno != EADDRINUSE || address->sa_family != AF_UNIX) {
		return false;
	}
	int other = sh_socket_dial(place);
	if (other >= 0) {
		(void)close(other);
		errno = EADDRINUSE;
		return false;
	}
	return errno == ECONNREFUSED &&
	       unlink(((const struct sockaddr_un *)(const void *)address)->sun_path) == 0 &&
	       bind(fd, address, place->size) == 0;
}

static int socket_listen_at(const struct sh_address *place)
{
	int fd = socket_make(place);
	if (fd < 0) {
		return -1;
	}
	int on = 1;
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	bool bound = bind(fd, (const struct sockaddr *)&place->address, place->size) == 0 ||
		     take_path(fd, place);
	return bound && listen(fd, SOMAXCONN) == 0 ? fd : socket_give_up(fd);
}

/* Writes the URL to `out`, with the port to which the socket is actually bound. */
static void say_bound(int fd, const char *url, char *out, size_t capacity)
{
	struct sockaddr_storage address = {0};
	socklen_t size = sizeof(address);
	(void)snprintf(out, capacity, "%s", url);
	if (getsockname(fd, (struct sockaddr *)&address, &size) != 0 ||
		address.ss_family == AF_UNIX) {
		return;
	}
	struct sockaddr_in inet; /* An IPv6 address has its port at the same offset. */
	memcpy(&inet, &address, sizeof(inet));
	uint16_t port = ntohs(inet.sin_port);
	const char *colon = strrchr(url, ':');
	bool has_port = colon[1] != '/' && strchr(colon, ']') == NULL;
	int before = (int)(has_port ? (size_t)(colon - url) : strlen(url));
	(void)snprintf(out, capacity, "%.*s:%u", before, url, port);
}

rt_err sh_socket_listen(
	const char *url, char *bound, size_t capacity, int *out, struct rt_errinfo *info)
{
	struct sh_address place;
	(void)socket_find(url, AI_PASSIVE, 0, &place);
	int fd = place.why == NULL ? socket_listen_at(&place) : -1;
	if (fd < 0) {
		return rt_errinfo_set(info, RT_E_IO, "cannot listen for nodes on %s: %s", url,
			place.why != NULL        ? place.why
			: errno == EADDRNOTAVAIL ? "this machine has no such address"
						 : sh_socket_error(errno));
	}
	say_bound(fd, url, bound, capacity);
	*out = fd;
	return RT_OK;
}

void sh_socket_unlink(const char *url)
{
	const char *path = socket_after(url, "ipc://");
	if (path != NULL) {
		(void)unlink(path);
	}
}

void sh_socket_peer(int fd, char *out, size_t capacity)
{
	struct sockaddr_storage address = {0};
	socklen_t size = sizeof(address);
	const void *at = &address;
	int result = UV_EINVAL;
	if (getpeername(fd, (struct sockaddr *)&address, &size) == 0) {
		result = address.ss_family == AF_INET    ? uv_ip4_name(at, out, capacity)
			 : address.ss_family == AF_INET6 ? uv_ip6_name(at, out, capacity)
							 : UV_EINVAL;
	}
	if (result != 0) {
		(void)snprintf(out, capacity, "a local process");
	}
}
