/* listen.c - opens the listening TCP and Unix sockets of the RPC server. nng parses the URLs, so
 * that a node and its clients interpret them alike. */
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "runtime/base/assert.h"

#define BACKLOG      65535        /* the kernel takes net.core.somaxconn if that is less */
#define UNSENT_BYTES (512 * 1024) /* that the kernel keeps for a client which does not read */

static int listen_socket(int family)
{
	return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

static void listen_set(int fd, int level, int name, int value)
{
	(void)setsockopt(fd, level, name, &value, sizeof(value));
}

/* Listens on a socket that was bound, or closes it. 0, or errno. */
static int listen_add(struct td_acceptor *acceptor, int fd, bool bound, bool ipc)
{
	if (!bound || listen(fd, BACKLOG) != 0) {
		int code = errno;
		close(fd);
		return code;
	}
	RT_ASSERT(acceptor->socket_count < TD_LISTEN_SOCKETS_MAX);
	acceptor->sockets[acceptor->socket_count++] =
		(struct td_listen_socket){.fd = fd, .ipc = ipc};
	return 0;
}

void td_listen_close(struct td_listen_socket *port)
{
	if (port->path != NULL) {
		(void)unlink(port->path);
		free(port->path);
		port->path = NULL;
	}
	if (port->fd >= 0) {
		close(port->fd);
		port->fd = -1;
	}
}

/* ---- tcp ---- */

/* Of IPv6 the port is at the same place. */
static in_port_t *listen_number_in(void *address)
{
	return &((struct sockaddr_in *)address)->sin_port;
}

static int listen_open_address(struct td_acceptor *acceptor, const struct addrinfo *at, int *port)
{
	int fd = listen_socket(at->ai_family);
	if (fd < 0) {
		return errno;
	}
	/* Connections inherit these. A dead peer would keep its place for ever. */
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
	return listen_add(acceptor, fd, bound, false);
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

/* At those that are this machine's, and on one port. */
static int listen_open_addresses(
	struct td_acceptor *acceptor, const struct addrinfo *all, uint32_t most, int *port)
{
	uint32_t there = 0;
	for (const struct addrinfo *at = all; at != NULL && there < most; at = at->ai_next) {
		if (listen_came_before(all, at)) {
			continue;
		}
		int code = listen_open_address(acceptor, at, port);
		if (code != 0 && code != EADDRNOTAVAIL && code != EAFNOSUPPORT) {
			return code;
		}
		there += code == 0;
	}
	return there > 0 ? 0 : EADDRNOTAVAIL;
}

static const char *listen_error_text(int code)
{
	return code == 0               ? NULL
	       : code == EADDRNOTAVAIL ? "this machine has no such address"
				       : strerrordesc_np(code);
}

/* NULL, or what is wrong; so also the next. */
static const char *listen_open_tcp(struct td_acceptor *acceptor, const nng_url *url, int *port)
{
	if ((url->u_path[0] != '\0' && strcmp(url->u_path, "/") != 0) || url->u_query != NULL ||
		url->u_fragment != NULL || url->u_userinfo != NULL) {
		return "a tcp URL has a host and a port, and nothing else";
	}
	if (strtoul(url->u_port, NULL, 10) > UINT16_MAX) {
		return "a port is 65535 at most";
	}
	char version = url->u_scheme[strlen(url->u_scheme) - 1];
	const struct addrinfo hints = {.ai_flags = AI_PASSIVE,
		.ai_socktype = SOCK_STREAM,
		.ai_family = version == '4'   ? AF_INET
			     : version == '6' ? AF_INET6
					      : AF_UNSPEC};
	bool any = url->u_hostname[0] == '\0';
	struct addrinfo *all = NULL;
	int failed = getaddrinfo(any ? NULL : url->u_hostname,
		url->u_port[0] != '\0' ? url->u_port : "0", &hints, &all);
	if (failed != 0) {
		return gai_strerror(failed);
	}
	int code = listen_open_addresses(acceptor, all, any ? 1 : PR_ADDRESSES_MAX, port);
	freeaddrinfo(all);
	return listen_error_text(code);
}

/* ---- ipc ---- */

/* Nobody listens there, and nothing is lost with the file: a process that was killed left it. */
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
	struct td_acceptor *acceptor, const struct sockaddr_un *address, size_t size)
{
	int fd = listen_socket(AF_UNIX);
	if (fd < 0) {
		return errno;
	}
	bool bound = bind(fd, (const struct sockaddr *)address, (socklen_t)size) == 0;
	return listen_add(acceptor, fd, bound, true);
}

static const char *listen_open_file(struct td_acceptor *acceptor, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (path[0] == '\0' || strlen(path) >= sizeof(address.sun_path)) {
		return "its path needs 1 to 107 bytes";
	}
	memcpy(address.sun_path, path, strlen(path));
	int code = listen_open_local(acceptor, &address, sizeof(address));
	if (code == EADDRINUSE && listen_is_stale(&address) && unlink(path) == 0) {
		code = listen_open_local(acceptor, &address, sizeof(address));
	}
	if (code == 0) {
		acceptor->sockets[acceptor->socket_count - 1].path = RT_MUST(strdup(path));
	}
	return listen_error_text(code);
}

/* A name of Linux's that has no file; %XX stands for a byte. Without one the kernel chooses. */
static const char *listen_open_abstract(struct td_acceptor *acceptor, const char *name)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t size = name[0] != '\0' ? 1 : 0;
	for (; *name != '\0'; name++) {
		char byte = *name;
		if (size == sizeof(address.sun_path)) {
			return "its name has more than 107 bytes";
		}
		if (byte == '%') {
			if (!isxdigit((unsigned char)name[1]) ||
				!isxdigit((unsigned char)name[2])) {
				return "two hexadecimal digits follow a % in its name";
			}
			byte = (char)strtoul((const char[]){name[1], name[2], '\0'}, NULL, 16);
			name += 2;
		}
		address.sun_path[size++] = byte;
	}
	return listen_error_text(listen_open_local(
		acceptor, &address, offsetof(struct sockaddr_un, sun_path) + size));
}

rt_err td_listen_open(
	struct td_acceptor *acceptor, const char *url, int *port, struct rt_errinfo *info)
{
	nng_url *parsed = NULL;
	if (nng_url_parse(&parsed, url) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "listen on %s: that is not a URL", url);
	}
	const char *why = NULL;
	if (strstr(parsed->u_scheme, "tcp") != NULL) {
		uint32_t first = acceptor->socket_count;
		why = listen_open_tcp(acceptor, parsed, port);
		for (uint32_t i = first; i < acceptor->socket_count; i++) {
			acceptor->sockets[i].tls = td_url_is_tls(url);
		}
	} else if (strcmp(parsed->u_scheme, "abstract") == 0) {
		why = listen_open_abstract(acceptor, parsed->u_path);
	} else {
		why = listen_open_file(acceptor, parsed->u_path);
	}
	nng_url_free(parsed);
	return why == NULL ? RT_OK : rt_errinfo_set(info, RT_E_IO, "listen on %s: %s", url, why);
}
