/*
 * entry.h - what a command of a process manager is, and whether two are the same command.
 *
 * An entry keeps the target, the name, and a hash of each value of the payload. The hashes are
 * stored, so the way they are computed never changes.
 *
 * Threads: any.
 */
#ifndef ACTORS_PROCESS_ENTRY_H
#define ACTORS_PROCESS_ENTRY_H

#include "actors/contract/journal.pb-c.h"
#include "proto/wire.h"

#define AC_ENTRY_TEXT 128u

enum ac_likeness {
	AC_ENTRY_OTHER,
	/* The same target and name, and one payload has all values of the other and more, as after
	 * a parameter was added or removed. Or one is JSON and the other protobuf. */
	AC_ENTRY_SIMILAR,
	AC_ENTRY_SAME
};

/* From type, id, name, payload and json of the call. */
Troupe__Journal__Entry *ac_entry_new(const struct pr_call *command);
void ac_entry_free(Troupe__Journal__Entry *entry); /* NULL is a no-op */

enum ac_likeness ac_entry_compare(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b);
/* May one be a changed form of the other? They have the entity in common, or its type and their
 * name, or both are recorded steps. */
bool ac_entry_is_related(const Troupe__Journal__Entry *a, const Troupe__Journal__Entry *b);

/* `Pay to purse/1`, or `the step "charge"`. With `other` (may be NULL), if only the payloads
 * differ: `Pay to purse/1 with another value of field amount`. Never a value of the payload. */
void ac_entry_describe(const Troupe__Journal__Entry *entry, const Troupe__Journal__Entry *other,
	char out[AC_ENTRY_TEXT]);

#endif
