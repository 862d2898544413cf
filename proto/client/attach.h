/*
 * attach.h - makes the nng socket of a queue listen on, or dial, a list of URLs.
 *
 * All addresses of a host name are used, so a peer with several addresses gets several connections.
 * That does not affect the order of an entity's events.
 */
#ifndef PROTO_CLIENT_ATTACH_H
#define PROTO_CLIENT_ATTACH_H

#include <nng/nng.h>
#include <stdbool.h>
#include <stddef.h>

#include "runtime/base/err.h"

/* Listens on or dials each of the comma-separated URLs (url.h). `urls` may be NULL. Returns false
 * if a URL fails, and names it in `why`. */
RT_NODISCARD bool pr_attach(
	nng_socket socket, const char *urls, bool listen, char *why, size_t why_size);

#endif
