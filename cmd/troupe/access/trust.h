/*
 * trust.h - whom troupe trusts at tls+tcp: the authority that it is given, else the one that it
 * remembers for the address, else those of the system, else the one that a person says yes to.
 *
 * Threads: one. Blocking: up to --timeout, and while a person is asked.
 */
#ifndef CMD_TROUPE_ACCESS_TRUST_H
#define CMD_TROUPE_ACCESS_TRUST_H

#include "cmd/troupe/options.h"
#include "proto/client/credentials.h"

/* Shakes hands with the nodes and fills in the fingerprint, if one is remembered or agreed to.
 * TR_DONE also when an authority is known and no node answers yet; else the reason is said. */
enum tr_exit tr_trust_establish(const struct tr_options *options, struct pr_trust *trust);

#endif
