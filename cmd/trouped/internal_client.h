/*
 * internal_client.h - sends the daemon's own calls to the cluster: to the node in this process if
 * there is one, and otherwise to the nodes of --feed, with the token and the CA of the environment.
 *
 * The daemon fills in one struct td_client, and each module opens its own copy. A module therefore
 * has its own connections, and forwarded reads cannot delay the polling of the tokens.
 *
 * Threads:  any thread may submit. A call completes on any thread, possibly inside the submit.
 * Blocking: closing waits at most 250 ms for the calls to other nodes, and completes them all.
 */
#ifndef CMD_TROUPED_INTERNAL_CLIENT_H
#define CMD_TROUPED_INTERNAL_CLIENT_H

#include "actors/call/call.h"
#include "runtime/base/err.h"

struct troupe_client;

struct td_client {
	/* Submits a call to the node in this process. NULL if the process has no node. */
	void (*local)(void *arg, struct ac_call *call);
	void *arg;
	const char *urls;             /* the nodes to call if `local` is NULL, comma-separated */
	struct troupe_client *remote; /* NULL unless the client is open and `local` is NULL */
};

/* Returns RT_E_INVAL if a URL, the token or the CA is invalid. Does not wait for a connection. */
rt_err td_client_open(struct td_client *client, struct rt_errinfo *info);
void td_client_close(struct td_client *client);

/* Sends the call, whose `done` then runs exactly once. Another node gets only the kind, type, id,
 * name and payload, and a command's id. If no node can be reached, the response is UNAVAILABLE. */
void td_client_submit(const struct td_client *client, struct ac_call *call);
/* Like td_client_submit, for a call that is made for a caller. If the other nodes reject this
 * node's token, the response is UNAVAILABLE, because the caller's token is not at fault. */
void td_client_forward(const struct td_client *client, struct ac_call *call);

#endif
