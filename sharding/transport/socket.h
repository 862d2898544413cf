/*
 * socket.h - opens sockets for the URLs of nodes: tcp://HOST:PORT (also tcp4 and tcp6) and
 * ipc:///PATH.
 *
 * Blocking: sh_socket_listen blocks while it resolves a name, and sh_socket_probe while it
 *           connects. All sockets are non-blocking and close-on-exec.
 */
#ifndef SHARDING_TRANSPORT_SOCKET_H
#define SHARDING_TRANSPORT_SOCKET_H

#include <stdint.h>
#include <sys/socket.h>

#include "runtime/base/err.h"

/* The socket address to which a URL resolves. */
struct sh_address {
	const char *why; /* NULL on success; otherwise a static error text */
	socklen_t size;
	struct sockaddr_storage address;
};

/* Converts a URL to an address without a DNS lookup. Returns false if the URL has a host name,
 * which needs sh_address_resolve. */
bool sh_address_parse(const char *url, struct sh_address *out);
/* Resolves the URL's host name on a new thread, since DNS may take many seconds. Returns a socket
 * on which the result arrives as one struct sh_address, or -1 with errno set. Closing the socket
 * abandons the lookup. If the name has several addresses, `turn` selects one, round robin. */
int sh_address_resolve(const char *url, uint32_t turn);

/* Diagnoses a URL by trying to connect for half a second; blocks. Returns true if the attempt
 * FAILED, and writes the reason to why: an unknown name, or the connection's error. */
bool sh_socket_probe(const char *url, char *why, size_t capacity);

/* Starts a non-blocking connect. Returns a socket that becomes writable when the attempt has
 * succeeded or failed, or -1 with errno set. */
int sh_socket_dial(const struct sh_address *place);
/* Listens at the URL, and sets *out to the socket. Writes the URL with the actual port to `bound`,
 * a buffer of `capacity` bytes. Returns RT_E_IO, with the URL and the cause in info. */
rt_err sh_socket_listen(
	const char *url, char *bound, size_t capacity, int *out, struct rt_errinfo *info);
/* Removes the socket file of an ipc:// URL; does nothing for other URLs. Call it after closing the
 * listening socket. */
void sh_socket_unlink(const char *url);
/* Writes the peer's IP address to out as text, without the port, which differs for each
 * connection. */
void sh_socket_peer(int fd, char *out, size_t capacity);
/* Returns a static description of an errno value. */
const char *sh_socket_error(int code);

#endif
