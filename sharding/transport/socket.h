/*
 * socket.h - sockets for the URLs of nodes: tcp://HOST:PORT, also tcp4 and tcp6, and ipc:///PATH.
 *
 * Blocking: only sh_socket_listen, while it looks up a name. All sockets are non-blocking and end
 *           with exec.
 */
#ifndef SHARDING_TRANSPORT_SOCKET_H
#define SHARDING_TRANSPORT_SOCKET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "runtime/base/err.h"

/* Where a URL leads. */
struct sh_address {
	const char *why; /* NULL: found; else what is wrong, in words that stay valid */
	socklen_t size;
	struct sockaddr_storage address;
};

/* Without asking anybody. false: it has a name that must be looked up. */
bool sh_address_parse(const char *url, struct sh_address *out);
/* Looks a name up on a thread of its own, since that may take many seconds. The answer, a struct
 * sh_address, comes as one message on the socket returned. Closing that socket gives the answer up.
 * turn: which address to take, if there are several. -1: see errno. */
int sh_address_resolve(const char *url, uint32_t turn);

/* Tries to connect, for half a second. True: it does not work, and why says the reason in words: of
 * a name that is not known, or what answers there. Blocking. */
bool sh_socket_probe(const char *url, char *why, size_t capacity);

/* Begins to connect: writable when that is over, well or not. -1: see errno. */
int sh_socket_dial(const struct sh_address *place);
/* bound: the URL with the real port, of `room` bytes. RT_E_IO names the URL and what is wrong. */
RT_NODISCARD rt_err sh_socket_listen(
	const char *url, char *bound, size_t capacity, int *out, struct rt_errinfo *info);
/* After the listening socket is closed: its place in the file system, if it had one. */
void sh_socket_unlink(const char *url);
/* The address of the other end, without the port, which differs each time. */
void sh_socket_peer(int fd, char *out, size_t capacity);
/* Of errno, in words that stay valid. */
const char *sh_socket_error(int code);

#endif
