/*
 * copy_command.h - the command by which an entity gets the history of another one (troupe restore --only).
 *
 * Its payload is a stored record (persistence/record.h), whose events are appended with the time
 * that they had. They have happened before: process managers know them by their `by`, which no
 * token can be called, and leave them alone. The answer of such a record is when it was copied.
 */
#ifndef ACTORS_CONTRACT_COPY_COMMAND_H
#define ACTORS_CONTRACT_COPY_COMMAND_H

#include "runtime/base/bytes.h"

#define AC_COPY_COMMAND    "$Copy"
#define AC_COPY_BY         "copy:" /* and the name of the token */
#define AC_COPY_TIME_BYTES 8u      /* Unix milliseconds, little endian */

static inline bool ac_copy_is_command(struct rt_bytes name)
{
	return rt_bytes_equal(name, rt_bytes_of(AC_COPY_COMMAND, sizeof(AC_COPY_COMMAND) - 1));
}

static inline bool ac_copy_is_by(struct rt_bytes by)
{
	const size_t size = sizeof(AC_COPY_BY) - 1;
	return by.size >= size && memcmp(by.data, AC_COPY_BY, size) == 0;
}

#endif
