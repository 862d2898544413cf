/*
 * descriptor_limits.h - divides the process's file descriptors (ulimit -n) among RPC clients, HTTP
 * clients, and the store and the cluster.
 *
 * The kernel hands out the lowest free descriptor. So the highest ones stay free for the store as
 * long as clients are admitted only while a descriptor below a ceiling is free.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_NET_DESCRIPTOR_LIMITS_H
#define CMD_TROUPED_NET_DESCRIPTOR_LIMITS_H

#include <stdint.h>

struct td_net_limits {
	uint32_t connections;
	uint32_t streams;     /* HTTP event streams, in addition to the connections */
	uint32_t overflow;    /* connections over the limit, kept open to get an error */
	uint32_t descriptors; /* the limit of the whole process */
	int ceiling;          /* Descriptors from this number on are reserved. */
};

/* Returns the limits of an RPC server. An eighth of the descriptors is always reserved. If `wanted`
 * is 0, the server takes as many connections as memory allows, and leaves another `for_http`
 * descriptors unused, up to a quarter of all. Logs a warning if `wanted` is not possible. */
struct td_net_limits td_net_limits_for_rpc(uint32_t wanted, uint32_t for_http, bool tls);
/* Returns the limits of an HTTP server with `wanted` connections and half as many streams. Logs a
 * warning if the limits are lower than that. */
struct td_net_limits td_net_limits_for_http(uint32_t wanted);

#endif
