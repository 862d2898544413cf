/*
 * local_socket.h - the node's own socket, in its folder: the door of whoever may read its data anyway.
 *
 * The first token is made there, and a lost one replaced; projections of the node read there. It is a
 * listener of its own, so that it has room whatever crowds the others.
 *
 * Threads: one. NULL is a no-op for stop and close.
 */
#ifndef CMD_TROUPED_LOCAL_SOCKET_H
#define CMD_TROUPED_LOCAL_SOCKET_H

#include "cmd/trouped/config.h"
#include "cmd/trouped/rpc/rpc_server.h"

struct td_local_socket;

/* like, beside: the listener for all others. *out stays NULL on a node without TLS that asks for no
 * tokens. RT_E_IO. */
RT_NODISCARD rt_err td_local_socket_open(const struct td_config *config,
	const struct td_rpc_server_options *like, const struct td_rpc_server *beside,
	struct td_local_socket **out, struct rt_errinfo *info);
/* Good in this process only. */
const char *td_local_socket_url(const struct td_local_socket *local);
/* As those of a listener; close before the one beside it. */
void td_local_socket_stop(struct td_local_socket *local);
void td_local_socket_close(struct td_local_socket *local);

#endif
