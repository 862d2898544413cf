/*
 * endpoint.h - decides which node troupe calls, which token it presents, and which CA it trusts.
 *
 * The token and the CA are stored in the environment variables TROUPE_TOKEN and TROUPE_CA, where
 * every client that this process opens finds them. Files are read once, so they may be pipes.
 *
 * Threads: call tr_endpoint_resolve and tr_endpoint_learn_ca while the process has only one thread.
 */
#ifndef CMD_TROUPE_ACCESS_ENDPOINT_H
#define CMD_TROUPE_ACCESS_ENDPOINT_H

#include "cmd/troupe/access/context.h"
#include "cmd/troupe/options.h"
#include "proto/client/credentials.h"
#include "proto/client/url.h"

/* Sets options->url, reads the token and establishes trust in the node. Call it before a command
 * runs. Prints the reason on standard error unless it returns TR_DONE. */
enum tr_exit tr_endpoint_resolve(struct tr_options *options);
/* Disables core dumps, and stops other processes of the same user from reading this process's
 * memory. */
void tr_endpoint_protect_secrets(void);
/* Reads the token from the file of --token-file. If that is a terminal, prompts for one line and
 * does not echo it. */
rt_err tr_endpoint_read_token_file(
	const char *path, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info);

/* Returns true if the URL is a node's local socket. */
bool tr_endpoint_is_local(const char *url);
/* Returns true if access to the node seems to be restricted: there is a token, or the URL uses TLS
 * or is a node's local socket. */
bool tr_endpoint_needs_auth(const char *url);
/* Returns advice for a user whose call failed with TROUPE_FORBIDDEN or TROUPE_UNAUTHENTICATED. */
const char *tr_endpoint_advice(int code);

/* Returns the URL for calling another node, which the node at `url` reported as `named`. The result
 * is written to `out`, and uses TLS if `url` does. */
const char *tr_endpoint_peer_url(const char *url, const char *named, char out[PR_URL_MAX]);
/* Trusts the CA certificate that a node's local socket has returned, unless the user has given a
 * CA. */
void tr_endpoint_learn_ca(const char *pem);
/* Returns the context that tr_endpoint_resolve has used; its name is empty if there is none. */
const struct tr_context *tr_endpoint_context(void);

#endif
