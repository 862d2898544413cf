/*
 * request.h - sends requests about the cluster, such as its status, to a node.
 *
 * Threads:  one.
 * Blocking: until the response or --timeout.
 */
#ifndef CMD_TROUPE_CLUSTER_REQUEST_H
#define CMD_TROUPE_CLUSTER_REQUEST_H

#include "cmd/troupe/client.h"
#include "cmd/troupe/cluster/topology.h"

/* Builds a cluster call such as "status" or "hash". `payload` is borrowed JSON text, or "" for
 * none. */
struct troupe_call tr_cluster_call(const char *name, const char *payload);

/* Fetches and parses the cluster's status. On TR_DONE the caller releases *out with
 * tr_topology_done. Errors are printed on standard error. If `client` is NULL, a client is opened
 * for this one call. */
enum tr_exit tr_cluster_fetch(
	const struct tr_options *options, struct troupe_client *client, struct tr_topology *out);
/* Parses the status in a successful response, as tr_cluster_fetch does. */
enum tr_exit tr_cluster_parse(const struct troupe_answer *answer, struct tr_topology *out);

/* Makes a cluster call that may fail silently. Returns the parsed response, or NULL. */
json_t *tr_cluster_try(const struct tr_options *options, const char *name, const char *payload);

/* Returns the number of the node whose local socket is called, and learns from that node which CA
 * to trust for the other nodes. Returns 0 if options->url is not a local socket. */
uint64_t tr_cluster_own_node(const struct tr_options *options);
/* Calls one member as tr_client_call_once does. Pass NULL for the node whose local socket is
 * options->url. A member without an address, such as a node that has just founded its cluster, is
 * called at options->url too. */
enum tr_exit tr_cluster_ask_member(const struct tr_options *options, const struct tr_member *member,
	const struct troupe_call *call, struct troupe_answer *out);

#endif
