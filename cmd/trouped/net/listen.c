/* listen.c - opens listening TCP and Unix sockets. nng parses the URLs, so that a node and its
 * clients interpret them alike. */
#include "cmd/trouped/net/listen.h"

#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/log.h"

#define BACKLOG      65535        /* the kernel caps this at net.core.somaxconn */
#define UNSENT_BYTES (512 * 1024) /* the most unsent output that the kernel buffers */

static int listen_socket(int family)
{
	return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

static void listen_set(int fd, int level, int name, int value)
{
	(void)setsockopt(fd, level, name, &value, sizeof(value));
}

/* Listens on `fd` and adds it to `sockets`; closes it if `bound` is false or listen fails. Returns
 * 0 or an errno value. */
static int listen_add(struct td_listen_sockets *sockets, int fd, bool bound, bool ipc)
{
	if (!bound || listen(fd, BACKLOG) != 0) {
		int code = errno;
		close(fd);
		return code;
	}
	RT_ASSERT(sockets->count < sizeof(sockets->at) / sizeof(sockets->at[0]));
	sockets->at[sockets->count++] = (struct td_listen_socket){.fd = fd, .ipc = ipc};
	return 0;
}

void td_listen_close(struct td_listen_socket *socket)
{
	if (socket->path != NULL) {
		(void)unlink(socket->path);
		free(socket->path);
	}
	close(socket->fd);
}

/* ---- tcp ---- */

/* Returns a pointer to the port of a socket address. IPv4 and IPv6 have it at the same offset. */
static in_port_t *listen_number_in(void *address)
{
	return &((struct sockaddr_in *)address)->sin_port;
}

static int listen_open_address(
	struct td_listen_sockets *sockets, const struct addrinfo *at, int *port)
{
	int fd = listen_socket(at->ai_family);
	if (fd < 0) {
		return errno;
	}
	/* Connections inherit these options. Without keepalive a dead client would stay counted. */
	listen_set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	listen_set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
	listen_set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	listen_set(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES);
	struct sockaddr_storage address = {0};
	socklen_t size = at->ai_addrlen;
	memcpy(&address, at->ai_addr, size);
	if (*port != 0) {
		*listen_number_in(&address) = htons((uint16_t)*port);
	}
	bool bound = bind(fd, (struct sockaddr *)&address, size) == 0 &&
		     getsockname(fd, (struct sockaddr *)&address, &size) == 0;
	*port = bound ? ntohs(*listen_number_in(&address)) : *port;
	return listen_add(sockets, fd, bound, false);
}

static bool listen_came_before(const struct addrinfo *all, const struct addrinfo *at)
{
	for (; all != at; all = all->ai_next) {
		if (all->ai_addrlen == at->ai_addrlen &&
			memcmp(all->ai_addr, at->ai_addr, at->ai_addrlen) == 0) {
			return true;
		}
	}
	return false;
}

/* Listens on up to `most` of the addresses that this machine has, all on the same port. */
static int listen_open_addresses(
	struct td_listen_sockets *sockets, const struct addrinfo *all, uint32_t most, int *port)
{
	uint32_t there = 0;
	for (const struct addrinfo *at = all; at != NULL && there < most; at = at->ai_next) {
		if (listen_came_before(all, at)) {
			continue;
		}
		int code = listen_open_address(sockets, at, port);
		if (code != 0 && code != EADDRNOTAVAIL && code != EAFNOSUPPORT) {
			return code;
		}
		there += code == 0;
	}
	return there > 0 ? 0 : EADDRNOTAVAIL;
}

/* Listens on a host's addresses; "" means all interfaces. Returns 0, an errno value, or a negative
 * error of getaddrinfo. */
static int listen_open_host(struct td_listen_sockets *sockets, const char *host,
	const char *service, int family, uint32_t most, int *port)
{
	const struct addrinfo hints = {
		.ai_flags = AI_PASSIVE, .ai_socktype = SOCK_STREAM, .ai_family = family};
	bool any = host[0] == '\0';
	struct addrinfo *all = NULL;
	int code = getaddrinfo(any ? NULL : host, service[0] != '\0' ? service : "0", &hints, &all);
	if (code == 0) {
		code = listen_open_addresses(sockets, all, any ? 1 : most, port);
		freeaddrinfo(all);
	}
	return code;
}

static const char *listen_error_text(int code)
{
	return code == 0               ? NULL
	       : code < 0              ? gai_strerror(code)
	       : code == EADDRNOTAVAIL ? "this machine has no such address"
				       : strerrordesc_np(code);
}

/* Returns NULL on success, or else an error message. So do the ipc functions below. */
static const char *listen_open_tcp(struct td_listen_sockets *sockets, const nng_url *url, int *port)
{
	if ((url->u_path[0] != '\0' && strcmp(url->u_path, "/") != 0) || url->u_query != NULL ||
		url->u_fragment != NULL || url->u_userinfo != NULL) {
		return "a tcp URL must have only a host and a port";
	}
	if (strtoul(url->u_port, NULL, 10) > UINT16_MAX) {
		return "the port must be at most 65535";
	}
	char version = url->u_scheme[strlen(url->u_scheme) - 1];
	int family = version == '4' ? AF_INET : version == '6' ? AF_INET6 : AF_UNSPEC;
	return listen_error_text(listen_open_host(
		sockets, url->u_hostname, url->u_port, family, PR_ADDRESSES_MAX, port));
}

rt_err td_listen_address(struct td_listen_sockets *sockets, const char *address, bool any_port,
	int *port, struct rt_errinfo *info)
{
	const char *colon = strrchr(address, ':');
	char host[256];
	if (colon == NULL || (size_t)(colon - address) >= sizeof(host)) {
		return rt_errinfo_set(info, RT_E_INVAL, "\"%s\" is not HOST:PORT", address);
	}
	int brackets = address[0] == '[' && colon[-1] == ']' ? 1 : 0; /* as in [::1]:80 */
	snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - 2 * brackets,
		address + brackets);
	const char *name = strcmp(host, "*") == 0 ? "" : host;
	int code = listen_open_host(sockets, name, colon + 1, AF_UNSPEC, 1, port);
	if (code == EADDRINUSE && any_port) {
		rt_log(RT_LOG_WARN, "http", "%s is in use; taking a free port (see --http)",
			address);
		code = listen_open_host(sockets, name, "0", AF_UNSPEC, 1, port);
	}
	return code == 0 ? RT_OK
			 : rt_errinfo_set(info, code < 0 ? RT_E_INVAL : RT_E_IO, "listen on %s: %s",
				   address, listen_error_text(code));
}

/* ---- ipc ---- */

/* Returns true if a killed process has left the file behind: it is a socket or empty, and no
 * process listens on it. Deleting such a file loses nothing. */
static bool listen_is_stale(const struct sockaddr_un *address)
{
	struct stat file;
	if (stat(address->sun_path, &file) != 0 ||
		!(S_ISSOCK(file.st_mode) || (S_ISREG(file.st_mode) && file.st_size == 0))) {
		return false;
	}
	int fd = listen_socket(AF_UNIX);
	if (fd < 0) {
		return false;
	}
	bool stale = connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 &&
		     errno == ECONNREFUSED;
	close(fd);
	return stale;
}

static int listen_open_local(
	struct td_listen_sockets *sockets, const struct sockaddr_un *address, size_t size)
{
	int fd = listen_socket(AF_UNIX);
	if (fd < 0) {
		return errno;
	}
	bool bound = bind(fd, (const struct sockaddr *)address, (socklen_t)size) == 0;
	return listen_add(sockets, fd, bound, true);
}

static const char *listen_open_file(struct td_listen_sockets *sockets, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (path[0] == '\0' || strlen(path) >= sizeof(address.sun_path)) {
		return "the socket's path must have 1 to 107 bytes";
	}
	memcpy(address.sun_path, path, strlen(path));
	int code = listen_open_local(sockets, &address, sizeof(address));
	if (code == EADDRINUSE && listen_is_stale(&address) && unlink(path) == 0) {
		code = listen_open_local(sockets, &address, sizeof(address));
	}
	if (code == 0) {
		sockets->at[sockets->count - 1].path = RT_MUST(strdup(path));
	}
	return listen_error_text(code);
}

/* Listens on a name in Linux's abstract namespace, where %XX stands for a byte. If the name is
 * empty, the kernel chooses one. */
static const char *listen_open_abstract(struct td_listen_sockets *sockets, const char *name)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t size = name[0] != '\0' ? 1 : 0;
	for (; *name != '\0'; name++) {
		char byte = *name;
		if (size == sizeof(address.sun_path)) {
			return "the socket's name must have at most 107 bytes";
		}
		if (byte == '%') {
			if (!isxdigit((unsigned char)name[1]) ||
				!isxdigit((unsigned char)name[2])) {
				return "two hexadecimal digits must follow each % in the name";
			}
			byte = (char)strtoul((const char[]){name[1], name[2], '\0'}, NULL, 16);
			name += 2;
		}
		address.sun_path[size++] = byte;
	}
	return listen_error_text(listen_open_local(
		sockets, &address, offsetof(struct sockaddr_un, sun_path) + size));
}

rt_err td_listen_url(
	struct td_listen_sockets *sockets, const char *url, int *port, struct rt_errinfo *info)
{
	nng_url *parsed = NULL;
	if (nng_url_parse(&parsed, url) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "listen on %s: not a valid URL", url);
	}
	const char *why = NULL;
	if (strstr(parsed->u_scheme, "tcp") != NULL) {
		uint32_t first = sockets->count;
		why = listen_open_tcp(sockets, parsed, port);
		for (uint32_t i = first; i < sockets->count; i++) {
			sockets->at[i].tls = strstr(parsed->u_scheme, "tls") != NULL;
		}
	} else if (strcmp(parsed->u_scheme, "abstract") == 0) {
		why = listen_open_abstract(sockets, parsed->u_path);
	} else {
		why = listen_open_file(sockets, parsed->u_path);
	}
	nng_url_free(parsed);
	return why == NULL ? RT_OK : rt_errinfo_set(info, RT_E_IO, "listen on %s: %s", url, why);
}
