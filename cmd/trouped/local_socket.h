/*
 * local_socket.h - the Unix socket in the node's data directory, on which no token is needed.
 *
 * Only a user who can read the node's data anyway can connect. Operators create the first token
 * there, or replace a lost one, and the node's own projections read events there. The socket has
 * its own RPC server, so that it stays usable when the other listeners are full.
 *
 * Threads:  one.
 */
#ifndef CMD_TROUPED_LOCAL_SOCKET_H
#define CMD_TROUPED_LOCAL_SOCKET_H

#include "cmd/trouped/config/config.h"
#include "cmd/trouped/rpc/rpc_server.h"

struct td_local_socket;

/* Opens the local socket. `beside` is the node's main RPC server, and `like` holds that server's
 * options. Leaves *out NULL on a node that has no TLS and requires no tokens. Returns RT_E_IO if
 * the socket cannot be created. */
RT_NODISCARD rt_err td_local_socket_open(const struct td_config *config,
	const struct td_rpc_server_options *like, const struct td_rpc_server *beside,
	struct td_local_socket **out, struct rt_errinfo *info);
/* Returns the socket's URL. The URL is valid only within this process, because it names a file
 * descriptor. */
const char *td_local_socket_url(const struct td_local_socket *local);
/* These stop and close the socket's RPC server; both accept NULL. Close the local socket before the
 * main RPC server. */
void td_local_socket_stop(struct td_local_socket *local);
void td_local_socket_close(struct td_local_socket *local);

#endif
