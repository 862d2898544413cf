/*
 * trust.h - chooses the CA that troupe trusts for tls+tcp. In order of preference: the CA that the
 * user gave, the CA remembered for the address, the system's CAs, and a CA that the user accepts at
 * a prompt (trust on first use).
 *
 * Threads:  one.
 * Blocking: up to --timeout, and while the prompt waits.
 */
#ifndef CMD_TROUPE_ACCESS_TRUST_H
#define CMD_TROUPE_ACCESS_TRUST_H

#include "cmd/troupe/options.h"
#include "proto/client/credentials.h"

/* Does a TLS handshake with the nodes, and fills in trust->fingerprint if a CA is remembered or the
 * user accepts one. Returns TR_DONE on success, and also if a CA is known but no node responds yet.
 * Otherwise prints the reason. */
enum tr_exit tr_trust_establish(const struct tr_options *options, struct pr_trust *trust);

#endif
