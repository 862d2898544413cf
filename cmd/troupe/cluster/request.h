/*
 * request.h - questions about the cluster.
 *
 * Threads: one. Blocking: until the answer or --timeout.
 */
#ifndef CMD_TROUPE_CLUSTER_REQUEST_H
#define CMD_TROUPE_CLUSTER_REQUEST_H

#include "cmd/troupe/client.h"
#include "cmd/troupe/cluster/topology.h"

/* The call for "status" or "hash"; payload is JSON text, borrowed, "" for none. */
struct troupe_call tr_cluster_call(const char *name, const char *payload);

/* Asks for the status. What went wrong is on standard error; TR_DONE: out is to be freed. */
enum tr_exit tr_cluster_fetch(
	const struct tr_options *options, struct troupe_client *client, struct tr_topology *out);
/* The same with a client of its own. */
enum tr_exit tr_cluster_fetch_once(const struct tr_options *options, struct tr_topology *out);

/* The answer to a question that may as well fail: then NULL, and nothing is said. */
json_t *tr_cluster_try(const struct tr_options *options, const char *name, const char *payload);
json_t *tr_cluster_try_call(const struct tr_options *options, const struct troupe_call *call);

#endif
