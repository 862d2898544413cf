/*
 * access.h - the three built-in entities that every cluster has: its table of tokens, its audit log
 * (who did what, and who was refused), and the time of its last backup. Their messages are in
 * access.proto.
 *
 * The client generates a new token, so its secret is in no command or response, and adding it can
 * be retried.
 *
 * Purity: like all aggregates, they use no clock, randomness or I/O.
 * Limits: see the constants below. An expired or revoked token stays in the table until its space
 *         is needed, so that a caller who still presents the token is told why it does not work.
 */
#ifndef ACTORS_ACCESS_ACCESS_H
#define ACTORS_ACCESS_ACCESS_H

#include <troupe/aggregate.h>

#define AC_TOKENS_TYPE    "troupe.access"
#define AC_TOKENS_ID      "tokens"
#define AC_AUDIT_LOG_TYPE "troupe.audit"
#define AC_AUDIT_LOG_ID   "trail"
#define AC_BACKUPS_TYPE   "troupe.backup"
#define AC_BACKUPS_ID     "last"

#define AC_TOKENS_MAX             2048u
/* Size limit of all tokens together, so that the whole table fits in one response. */
#define AC_TOKENS_BYTES           (768u * 1024u)
#define AC_TOKEN_NAME_MAX         64u
#define AC_TOKEN_PERMISSIONS_MAX  64u
/* The name given to callers on a node's local socket, who need no token. */
#define AC_TOKEN_LOCAL            "local"
#define AC_INVITATION_MS          3600000u
#define AC_INVITATION_NODES       64u
#define AC_AUDIT_NOTE_ENTRIES_MAX 256u /* most audit entries in one Note command */

extern const struct troupe_aggregate ac_tokens_aggregate;
extern const struct troupe_aggregate ac_audit_log_aggregate;
extern const struct troupe_aggregate ac_backups_aggregate;

#endif
