/*
 * link.h - one connection to a node without nng: tcp, tls+tcp or ipc (docs/protocol.md, "The
 * carrier").
 *
 * nng passes each message through two threads, and its TLS knows neither 1.3, nor addresses in
 * certificates, nor fingerprints. Over TLS no byte of a message leaves before the node is verified.
 *
 * Threads:  one at a time.
 * Blocking: never; the owner polls.
 * Failure:  `broken` says why; the owner closes the link then.
 */
#ifndef PROTO_CLIENT_LINK_H
#define PROTO_CLIENT_LINK_H

#include <poll.h>

#include "proto/client/credentials.h"
#include "proto/client/url.h"

#define PR_LINK_REQUEST_MAX 0x7fffffffu

struct pr_link_bytes {
	uint8_t *data;
	size_t size, cap, done; /* done: taken, or sent */
};

struct pr_link {
	int fd;                   /* -1: none */
	struct pr_lookup *lookup; /* of a name; under way */
	uint32_t tries;           /* The addresses of a name are called in rotation. */
	struct rt_tls *tls;       /* NULL: plain */
	struct rt_tls_stream *stream;
	char host[PR_HOST_MAX]; /* that the certificate has to be for */
	bool ipc, connected, greeted;
	const char *broken; /* lives until the link is closed */
	bool permanent;     /* broken by what the other side is, so that waiting will not help */
	struct pr_link_bytes in, out;
};

bool pr_link_can_reach(const char *url); /* as pr_url_read gives it */
/* What links need for tls+tcp; rt_tls_free ends it. NULL: info says why. */
struct rt_tls *pr_link_trust(const struct pr_trust *trust, struct rt_errinfo *info);
/* For a link that is broken. If it could not verify its node, the file of its authority is read
 * again. True: the file has changed, and all links with that rt_tls trust the new content. */
bool pr_link_reload_trust(const struct pr_link *link, struct pr_trust_file *file);
/* The link is all zero, or closed. For tls+tcp: whom to trust, borrowed, and the name that the
 * certificate has to be for; NULL: the host of the URL. Messages may be sent at once. */
void pr_link_open(struct pr_link *link, const char *url, struct rt_tls *tls, const char *host);
/* A look-up goes on, for the next open. */
void pr_link_close(struct pr_link *link);
void pr_link_done(struct pr_link *link); /* closes for good */
/* What to wait for. While a name is looked up that is nothing: call pr_link_process now and then. */
struct pollfd pr_link_pollfd(const struct pr_link *link);
/* Reads and writes what poll has allowed. */
void pr_link_process(struct pr_link *link, short allowed);
/* Adds a message, whose body of `size` bytes the caller writes there. NULL: the link is broken. */
uint8_t *pr_link_add(struct pr_link *link, uint32_t request_id, size_t size);
/* Sends what can be sent now. */
void pr_link_flush(struct pr_link *link);
/* False: no message is whole yet. Its body is borrowed until the next move or close. */
bool pr_link_next(struct pr_link *link, uint32_t *out_request_id, struct rt_bytes *out);

#endif
