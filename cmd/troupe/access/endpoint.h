/*
 * endpoint.h - which node troupe calls, with which token, and whom it trusts there.
 *
 * What is settled goes into TROUPE_TOKEN and TROUPE_CA of this process, where every client that it
 * opens finds it; files are read once, so they may be pipes.
 *
 * Threads: prepare and learn while there is only one.
 */
#ifndef CMD_TROUPE_ACCESS_ENDPOINT_H
#define CMD_TROUPE_ACCESS_ENDPOINT_H

#include "cmd/troupe/options.h"
#include "proto/client/url.h"

/* Before a command runs: sets options->url. Unless it is TR_DONE, the reason is said. */
enum tr_exit tr_endpoint_resolve(struct tr_options *options);
/* From here on the process leaves no core file, and others of its user cannot look into it. */
void tr_endpoint_protect_secrets(void);

/* It is a node's own socket. */
bool tr_endpoint_is_local(const char *url);
/* What is read there is not for everybody, as far as one can tell. */
bool tr_endpoint_needs_auth(const char *url);
/* What to do about an answer with that code. */
const char *tr_endpoint_advice(int code);

/* The URL of a node that the one at `url` has named: with TLS if that has it. */
const char *tr_endpoint_peer_url(const char *url, const char *named, char out[PR_URL_MAX]);
/* Trusts what a node's own socket has said, unless an authority was given. */
void tr_endpoint_learn_ca(const char *pem);

#endif
