/*
 * listen.h - opens the listening TCP and Unix sockets of a server.
 *
 * Threads:  one at a time.
 * Blocking: opening a TCP socket resolves its host name.
 */
#ifndef CMD_TROUPED_NET_LISTEN_H
#define CMD_TROUPED_NET_LISTEN_H

#include <uv.h>

#include "proto/client/url.h"
#include "runtime/base/err.h"

#define TD_URLS_MAX 16u /* the most URLs that one server listens on */

struct td_listen_socket {
	uv_poll_t poll;
	int fd;
	bool ipc;
	bool tls;   /* the URL is tls+tcp:// */
	char *path; /* the socket file, or NULL */
};

struct td_listen_sockets {
	struct td_listen_socket at[TD_URLS_MAX * PR_ADDRESSES_MAX];
	uint32_t count;
};

/* Listens on all addresses of a tcp, tls+tcp, ipc or abstract URL. *port must be 0, and is set to
 * the TCP port that was bound. Returns RT_E_INVAL if `url` is not a URL, or RT_E_IO. */
rt_err td_listen_url(
	struct td_listen_sockets *sockets, const char *url, int *port, struct rt_errinfo *info);
/* Listens on the first usable address of HOST:PORT, where a HOST of "" or "*" means all interfaces.
 * If the port is in use and `any_port` is true, logs a warning and takes a free port. *port must be
 * 0, and is set to the port that was bound. Returns RT_E_INVAL if the address is malformed or
 * unknown, or RT_E_IO. */
rt_err td_listen_address(struct td_listen_sockets *sockets, const char *address, bool any_port,
	int *port, struct rt_errinfo *info);
/* Closes the socket and removes its file. */
void td_listen_close(struct td_listen_socket *socket);

#endif
