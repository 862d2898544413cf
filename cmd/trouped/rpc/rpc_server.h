/*
 * rpc_server.h - the door for clients: takes their messages, which are batches of calls, apart, hands
 * the calls to the node, and sends one message of answers back for each.
 *
 * Threads:  open, use, stop and close from one thread that is no worker. Connections begin on a
 *           thread of the listener's own, and go on on the workers that it was told to use.
 * Memory:   a message is kept until its last call is done, because the calls are views of it.
 * Limits:   all below, and 256 MiB of messages, 32 MiB and 256 messages of one connection. What is
 *           over one is answered BUSY, also on a connection too many. Cut off is a client that
 *           sends over PR_FRAME_MAX, or stalls inside a message or with its answers. Those
 *           that have not shown a token where one is needed take turns, and give their places to
 *           newcomers: runtime/tls/handshake_queue.h.
 * Blocking: close waits for the calls under way; the node must still answer them or have done so.
 */
#ifndef CMD_TROUPED_RPC_RPC_SERVER_H
#define CMD_TROUPED_RPC_RPC_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "cmd/trouped/alerts/alerts.h"
#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/metrics/counters.h"
#include "cmd/trouped/rpc/origins.h"
#include "proto/json.h"
#include "runtime/base/err.h"
#include "runtime/tls/tls.h"
#include "sharding/node/node.h"

#define TD_URLS_MAX 16u

struct td_rpc_server;

/* Answers calls about projections and views, and on a node without commands all but PING. */
struct td_view_hooks {
	void (*take)(void *arg, struct ac_call *call);    /* never blocks; NULL: nobody */
	void (*status)(void *arg, struct pr_buffer *out); /* appends a JSON array; never blocks;
							   NULL: no views */
	void *arg;
};

struct td_rpc_server_options {
	const char *const *urls; /* tcp://, tls+tcp://, ipc://, ws:// */
	size_t url_count;
	struct sh_node *node;               /* NULL: all calls go to views */
	const struct ac_registry *registry; /* the types that calls are counted by; NULL: none */
	struct td_view_hooks views;
	struct td_auth *auth;
	struct td_alerts *alerts;  /* NULL: only those that a status itself shows */
	struct rt_tls *tls;        /* taken on tcp:// too, never on ws://; NULL: none is spoken */
	bool lenient;              /* tls+tcp:// takes plain connections too */
	struct td_origins origins; /* the pages that may connect to ws:// */
	/* It is the node's own socket beside this one, whose numbers it tells; NULL: it is not. */
	const struct td_rpc_server *beside;
	/* 0: as many as memory and descriptors allow. An eighth of the descriptors always stays for
	 * the store and the cluster, and without a number here also those of `descriptors_wanted`,
	 * up to a quarter. */
	uint32_t connections_max;
	uint32_t descriptors_wanted; /* by others that take connections */
	/* Tests set smaller limits; 0: the one that is named. */
	uint32_t calls_max;        /* under way in all; 65,536 */
	uint32_t client_calls_max; /* under way of one connection; 16,384 */
	uint32_t polls_max;        /* messages that may wait long for events; 1,536 */
	uint32_t stall_timeout_ms; /* with a client that stalls; 10,000 */
	size_t held_bytes_max;     /* for all such clients; 512 MiB, less where memory is short */
};

/* RT_E_INVAL: not a URL, or tls+tcp:// without `tls`. RT_E_IO: address in use, not permitted. RT_E_NOMEM. */
RT_NODISCARD rt_err td_rpc_server_open(const struct td_rpc_server_options *options,
	struct td_rpc_server **out, struct rt_errinfo *info);
/* What a client dials: as given, with the port filled in where it was 0. Valid until close. */
const char *td_rpc_server_url(const struct td_rpc_server *server, size_t index);

/* From now on connections are shared out among these workers, which run until stop. Once. */
void td_rpc_server_use_threads(struct td_rpc_server *server, struct rt_system *threads);

/* No call reaches the node once this has returned: new ones are answered UNAVAILABLE, new
 * connections refused. Calls under way go on; the workers are not used any more. Idempotent. */
void td_rpc_server_stop(struct td_rpc_server *server);
/* Stops, waits until everything under way is answered and sent, closes and frees; NULL: nothing. */
void td_rpc_server_close(struct td_rpc_server *server);

struct td_rpc_server_stats {
	uint32_t connections, connections_max;
	uint32_t messages_in_flight;
	uint64_t messages, calls; /* since open */
	uint64_t malformed, busy, refused_connections, send_failures;
};
void td_rpc_server_stats(const struct td_rpc_server *server, struct td_rpc_server_stats *out);
/* Its calls, and those of the listener beside it. Until close. */
const struct td_counters *td_rpc_server_counters(const struct td_rpc_server *server);

/* True: only programs on this machine can reach it (loopback address, ipc, inproc). RT_E_INVAL: not
 * a URL, or a transport that is not offered. */
RT_NODISCARD rt_err td_url_check(const char *url, bool *out_loopback, struct rt_errinfo *info);

#endif
