/*
 * command_sender.h - decides whether a command with a known id is a retry, a reuse of the id, or
 * another sender's command.
 *
 * Callers choose their ids freely, and the node derives its own ids from positions and times. So
 * two senders may use the same id for the same entity, and each must then get its own command. A
 * call and its record carry a fingerprint of the command and a hash of the token's permissions.
 * With these, a retry under a replaced token can be told from another sender's command.
 * docs/protocol.md has the rules as a table.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CALL_COMMAND_SENDER_H
#define ACTORS_CALL_COMMAND_SENDER_H

#include "persistence/record.h"
#include "proto/wire.h"

/* Flags a command as sent by an external caller, by setting its `fingerprint` (a hash of its name,
 * command id and payload) and `permissions`. `permissions` is a hash that is equal for tokens with
 * equal permissions, and never 0. Commands of timers, schedules and process managers get neither
 * value. */
void ac_sender_mark(struct pr_call *in, uint32_t permissions);

enum ac_sender_match {
	AC_SENDER_REPEAT, /* a retry: the call gets the response stored in the record */
	AC_SENDER_REUSED, /* the same sender has used the id for a different command */
	/* a different sender used the same command id for the stored record, so the call is a new
	 * command */
	AC_SENDER_OTHER
};
/* Compares a call with a stored record that has the same entity and command id. `content` is the
 * call's content hash (content_hash.h), or 0 if it cannot be computed because the aggregate has no
 * such command. */
enum ac_sender_match ac_sender_compare(
	const struct pr_call *in, uint32_t content, const struct ps_record *record);

#endif
