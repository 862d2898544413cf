/*
 * access.h - the entities that every cluster has for its safety: its tokens, the trail of who did
 * what and who was refused, and the time of its last backup. Their messages are those of access.proto.
 *
 * Purity: that of aggregates.
 * Limits: below. A token that has ended is remembered until its place is needed, so that whoever
 *         still shows it is told why it does not work.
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
#define AC_TOKENS_BYTES           (768u * 1024u) /* of all of them: one answer holds the table */
#define AC_TOKEN_NAME_MAX         64u
#define AC_TOKEN_PERMISSIONS_MAX  64u
#define AC_TOKEN_LOCAL            "local" /* what callers at a node's own socket are called */
#define AC_INVITATION_MS          3600000u
#define AC_INVITATION_NODES       64u
#define AC_AUDIT_NOTE_ENTRIES_MAX 256u /* of one Note */

extern const struct troupe_aggregate ac_tokens_aggregate;
extern const struct troupe_aggregate ac_audit_log_aggregate;
extern const struct troupe_aggregate ac_backups_aggregate;

#endif
