/*
 * entry.h - an entry is a fingerprint of one command of a process manager. It tells whether a
 * replay sends the same command as an earlier execution did.
 *
 * An entry holds the command's target, its name, and a hash of each value in its payload. The
 * hashes are stored, so the way in which they are computed must never change.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CONSUMER_PROCESS_ENTRY_H
#define ACTORS_CONSUMER_PROCESS_ENTRY_H

#include "actors/system/journal.pb-c.h"
#include "proto/wire.h"

#define AC_ENTRY_TEXT 128u

enum ac_likeness {
	AC_ENTRY_OTHER,
	/* The commands have the same target and name. Either one payload has all values of the
	 * other and more, as after a parameter was added or removed, or one is JSON and the other
	 * protobuf. */
	AC_ENTRY_SIMILAR,
	AC_ENTRY_SAME
};

/* Builds an entry from the call's fields type, id, name, payload and json. Free it with
 * ac_entry_free. */
Troupe__Journal__Entry *ac_entry_new(const struct pr_call *command);
void ac_entry_free(Troupe__Journal__Entry *entry); /* does nothing if `entry` is NULL */

enum ac_likeness ac_entry_compare(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b);
/* Returns true if one entry may be a changed form of the other: they have the same target entity,
 * or the same target type and name, or both are recorded steps. */
bool ac_entry_is_related(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b);

/* Describes an entry for a message, as `Pay to purse/1` or `the step "charge"`. If `other` is not
 * NULL and only the payloads differ, writes `Pay to purse/1 with another value of field amount`.
 * Never includes a value from the payload. */
void ac_entry_describe(const Troupe__Journal__Entry *entry, const Troupe__Journal__Entry *other,
	char out[AC_ENTRY_TEXT]);

#endif
