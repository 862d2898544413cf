/*
 * origins.h - which host names and web origins a node accepts, over HTTP and WebSocket.
 *
 * A browser lets any page send requests to any address, loopback included. The Origin header names
 * the page that sent a request. The Host header reveals DNS rebinding: a site that points its own
 * name at the node counts as same-origin, but the browser still sends that name as Host.
 *
 * Threads: any; the settings do not change once the node runs.
 */
#ifndef CMD_TROUPED_RPC_ORIGINS_H
#define CMD_TROUPED_RPC_ORIGINS_H

#include <stddef.h>

#include "runtime/base/err.h"

struct rt_hostnames;

/* The allowed host names and web origins. All strings are borrowed. A zeroed struct selects the
 * defaults. */
struct td_origins {
	/* The entries of --allowed-hosts and --allowed-origins, normalized by td_origins_parse_host
	 * and td_origins_parse_origin. */
	char *const *hosts, *const *origins;
	size_t host_count, origin_count;
	/* The host names in the node's own addresses, which are always allowed. May be NULL. */
	const struct rt_hostnames *own;
};

/* The facts about the sender of a request that decide how strictly its Host header is checked. */
struct td_sender {
	bool browser;  /* The request's headers show that a browser sent it. */
	bool loopback; /* the sender connected from a loopback address */
	/* True if a DNS rebinding attack would gain nothing, because tokens are required or TLS has
	 * verified the host name. */
	bool verified;
};

/* Returns true if this sender may address the node as `host`, which is the value of a Host header,
 * with or without a port. */
bool td_origins_allow_host(
	const struct td_origins *settings, const char *host, struct td_sender sender);
/* Checks `origin` against --allowed-origins. Returns "*" if the wildcard allows it, `origin` itself
 * if it is listed, or NULL if it is not allowed. */
const char *td_origins_find(const struct td_origins *settings, const char *origin);
/* Returns true if `origin` has the same host and port as the Host header `host`. Returns false if
 * `host` is NULL. */
bool td_origins_same(const char *origin, const char *host);

/* Validate one lower-case entry of --allowed-hosts or --allowed-origins, and normalize it in place.
 * Both return RT_E_INVAL if the entry could never match; `info` then shows the expected form. */
rt_err td_origins_parse_host(char *entry, struct rt_errinfo *info);
rt_err td_origins_parse_origin(char *entry, struct rt_errinfo *info);

#endif
