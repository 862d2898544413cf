/*
 * link.h - one non-blocking connection to a node over tcp, tls+tcp or ipc, which speaks nng's wire
 * protocol (docs/protocol.md) without using nng.
 *
 * nng passes each message through two threads, and its TLS supports neither TLS 1.3, nor IP
 * addresses in certificates, nor fingerprints. Over TLS, a link sends no byte of a message before
 * the node is verified.
 *
 * Threads:  one thread at a time may use a link.
 * Blocking: never. The owner polls the descriptor.
 * Failure:  `broken` is set to the reason, and the owner then closes the link.
 */
#ifndef PROTO_CLIENT_LINK_H
#define PROTO_CLIENT_LINK_H

#include <poll.h>

#include "proto/client/credentials.h"
#include "proto/client/url.h"
#include "proto/field.h"

#define PR_LINK_REQUEST_MAX 0x7fffffffu

struct pr_link_bytes {
	uint8_t *data;
	size_t size, cap, done; /* done counts the bytes already consumed or sent */
};

struct pr_link {
	int fd;                   /* -1 if there is no socket */
	struct pr_lookup *lookup; /* the DNS lookup in progress, or NULL */
	/* Counts attempts to connect, so that a host's addresses are tried in rotation. */
	uint32_t tries;
	struct rt_tls *tls; /* NULL for an unencrypted link */
	struct rt_tls_stream *stream;
	char host[PR_HOST_MAX]; /* the name that the node's certificate must match */
	bool ipc, connected, greeted;
	const char *broken; /* why the link failed, or NULL; valid until the link is closed */
	/* True if a retry will not help, such as with an untrusted peer or the wrong protocol. */
	bool permanent;
	struct pr_link_bytes in, out;
};

/* Returns true if a link supports this URL, which must be normalized by pr_url_read. */
bool pr_link_can_reach(const char *url);
/* Creates the TLS context for tls+tcp links, to be freed with rt_tls_free. Returns NULL on failure,
 * with the reason in `info`. */
struct rt_tls *pr_link_trust(const struct pr_trust *trust, struct rt_errinfo *info);
/* Reloads the CA file if this broken link could not verify its node. Returns true if the file has
 * changed; all links with the same rt_tls then trust the new CA. */
bool pr_link_reload_trust(const struct pr_link *link, struct pr_trust_file *file);
/* Starts to connect a link that is zeroed or closed. Messages may be added at once. For tls+tcp,
 * `tls` is the borrowed TLS context, and `host` is the name that the certificate must match, or
 * NULL for the URL's host. */
void pr_link_open(struct pr_link *link, const char *url, struct rt_tls *tls, const char *host);
/* Closes the connection. A DNS lookup in progress continues, for the next pr_link_open. */
void pr_link_close(struct pr_link *link);
void pr_link_done(struct pr_link *link); /* closes the link for good */
/* Returns the descriptor and events to poll for. During a DNS lookup there is nothing to poll, and
 * the owner must call pr_link_process periodically. */
struct pollfd pr_link_pollfd(const struct pr_link *link);
/* Reads and writes as far as the poll events in `allowed` permit. */
void pr_link_process(struct pr_link *link, short allowed);
/* Queues a message, and returns where the caller must write its body of `size` bytes. Returns NULL
 * if the link is broken. */
uint8_t *pr_link_add(struct pr_link *link, uint32_t request_id, size_t size);
/* Sends as many queued bytes as possible without blocking. */
void pr_link_flush(struct pr_link *link);
/* Takes the next received message. Returns false if no complete message has arrived. The body is
 * valid until the next pr_link_process or pr_link_close. */
bool pr_link_next(struct pr_link *link, uint32_t *out_request_id, struct rt_bytes *out);

/* Queues a message with the token and one call, unless the link is broken. Advances *request_id to
 * the id of that message. The function is inline because the TLS object file in libtroupe.a does
 * not contain wire.c. */
static inline void pr_link_add_call(
	struct pr_link *link, uint32_t *request_id, const char *token, const struct pr_call *call)
{
	const struct rt_bytes sent = rt_bytes_str(token);
	*request_id = *request_id % PR_LINK_REQUEST_MAX + 1;
	uint8_t *at = pr_link_add(link, *request_id, pr_bytes_size(sent) + pr_call_size(call));
	if (at != NULL) {
		pr_call_put(pr_bytes_put(at, PR_BATCH_TOKEN, sent), call);
	}
}

#endif
