/*
 * attach.h - makes the nng socket of a queue listen on, or dial, a list of URLs.
 *
 * All addresses of a host name are used, so a peer with several addresses gets several connections.
 * That does not affect the order of an entity's events.
 */
#ifndef PROTO_CLIENT_ATTACH_H
#define PROTO_CLIENT_ATTACH_H

#include <nng/nng.h>

#include "runtime/base/err.h"

/* Listens on or dials each of the comma-separated URLs (url.h); `urls` may be NULL. A dialer keeps
 * reconnecting in the background. Returns RT_E_INVAL if a URL fails, and names it in `info`, which
 * must not be NULL. */
rt_err pr_attach(nng_socket socket, const char *urls, bool listen, struct rt_errinfo *info);

#endif
