/*
 * copy_command.h - the built-in command that copies the history of one entity into another (`troupe
 * restore --only`).
 *
 * Its payload is a stored record (persistence/record.h), whose events are appended with their
 * original timestamps. These events have already happened once, so process managers ignore them.
 * They recognize a copied event by the prefix of its `by` field, which no token name can have. The
 * response stored in a copied record is the time of the copy.
 */
#ifndef ACTORS_CONTRACT_COPY_COMMAND_H
#define ACTORS_CONTRACT_COPY_COMMAND_H

#include "persistence/record.h"

#define AC_COPY_COMMAND    "$Copy"
#define AC_COPY_BY         "copy:" /* prefix of a copied record's `by`; the token's name follows */
#define AC_COPY_TIME_BYTES 8u      /* size of a copied record's response: Unix ms, little endian */

static inline bool ac_copy_is_command(struct rt_bytes name)
{
	return rt_bytes_is(name, AC_COPY_COMMAND);
}

static inline bool ac_copy_is_by(struct rt_bytes by)
{
	return rt_bytes_has_prefix(by, AC_COPY_BY);
}

/* Returns when a command's record was written. For a copied record that is the time of the copy, not
 * of the original. */
static inline uint64_t ac_copy_written_ms(const struct ps_record *record)
{
	return ac_copy_is_by(record->by) && record->answer.size == AC_COPY_TIME_BYTES
		       ? rt_get_le(record->answer.data, AC_COPY_TIME_BYTES)
		       : record->time_ms;
}

#endif
