/*
 * command_sender.h - whose a command id is.
 *
 * Callers choose their ids freely, and the node derives its own from positions and times, so two
 * senders may bring the same id to one entity. Each of them then has a command of its own. A call
 * and its record carry a fingerprint and a hash of the token's permissions, by which a retry with a
 * replaced token is told from another sender's command. docs/protocol.md has the rules as a table.
 *
 * Threads: any.
 */
#ifndef ACTORS_CONTRACT_COMMAND_SENDER_H
#define ACTORS_CONTRACT_COMMAND_SENDER_H

#include "persistence/record.h"
#include "proto/wire.h"

/* Marks a command as a caller's. permissions: the same for tokens with the same permissions, and
 * never 0. Commands of timers, schedules and process managers stay unmarked. */
void ac_sender_mark(struct pr_call *in, uint32_t permissions);

enum ac_sender_match {
	AC_SENDER_REPEAT, /* the call gets the record's response */
	AC_SENDER_REUSED, /* its sender has used the id for a different command */
	AC_SENDER_OTHER   /* the record is another sender's, and does not concern the call */
};
/* Compares a call with a record that has its entity and command id. content: the call's, as
 * content_hash.h computes it; 0: it cannot be computed, since the aggregate has no such command. */
enum ac_sender_match ac_sender_compare(
	const struct pr_call *in, uint32_t content, const struct ps_record *record);

#endif
