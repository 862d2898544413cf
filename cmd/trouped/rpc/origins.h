/*
 * origins.h - which host names and web origins a node answers to, over HTTP and WebSocket.
 *
 * A browser sends requests for any page to any address, loopback included. Origin tells which page
 * asks. Host reveals DNS rebinding: a site that points its own name at the node counts as the
 * node's origin, but the browser still sends that name.
 *
 * Threads: any; the settings do not change once the node runs.
 */
#ifndef CMD_TROUPED_RPC_ORIGINS_H
#define CMD_TROUPED_RPC_ORIGINS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/base/err.h"

struct rt_hostnames;

/* All strings are borrowed. A zeroed struct stands for the defaults. */
struct td_origins {
	char *const *hosts, *const *origins; /* --allowed-hosts and --allowed-origins, normalized */
	size_t host_count, origin_count;
	const struct rt_hostnames *own; /* the names in the node's own addresses, or NULL */
};

/* What is known about the sender of a request. */
struct td_sender {
	bool browser;  /* its headers show that it is a browser */
	bool loopback; /* it connected from a loopback address */
	bool verified; /* rebinding gains nothing: tokens are required, or TLS checked the name */
};

/* `host` is the value of a Host header, with or without a port. */
bool td_origins_allow_host(
	const struct td_origins *settings, const char *host, struct td_sender sender);
/* Returns the entry of --allowed-origins that matches (`origin` itself, or "*"), or NULL. */
const char *td_origins_find(const struct td_origins *settings, const char *origin);
/* Tells whether `origin` has the host and port of the Host header `host`, which may be NULL. */
bool td_origins_same(const char *origin, const char *host);

/* Check one lower-case entry of a setting, and normalize it in place. RT_E_INVAL: it would never
 * match, and `info` says what to write. */
RT_NODISCARD rt_err td_origins_parse_host(char *entry, struct rt_errinfo *info);
RT_NODISCARD rt_err td_origins_parse_origin(char *entry, struct rt_errinfo *info);

#endif
