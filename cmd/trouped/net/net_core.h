/* net_core.h - the private declarations of the connection layer (net.h). */
#ifndef CMD_TROUPED_NET_NET_CORE_H
#define CMD_TROUPED_NET_NET_CORE_H

#include "cmd/trouped/net/net.h"

/* ---- acceptor.c; on the accept loop, or while that loop is not running ---- */
rt_err td_acceptor_start(struct td_net *net, struct rt_errinfo *info);
void td_acceptor_stop(struct td_net *net);

/* ---- connection.c ---- */
/* Starts to serve a connection that the acceptor has set up, on the accept loop. */
void td_net_conn_open(struct td_net_conn *conn);

#endif
