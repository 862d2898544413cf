/*
 * tzif.h - what the bytes of a zone's file say: RFC 9636, tzfile(5), from version 2 on.
 *
 * Memory:  borrows the bytes for as long as it is used. Pure.
 * Failure: the format has no checksum. Damage is found where it breaks the format or makes the file
 *          contradict itself.
 */
#ifndef RUNTIME_CALENDAR_TZIF_H
#define RUNTIME_CALENDAR_TZIF_H

#include "runtime/base/err.h"
#include "runtime/calendar/posix_tz.h"

#define RT_OFFSET_MAX_S (26 * 3600) /* to either side */

/* All zero is UTC. */
struct rt_tzif {
	size_t changes;
	const uint8_t *times, *type_indexes, *types;
	struct rt_posix_tz posix_tz; /* from the last change on */
};

/* RT_E_CORRUPT: info says what is wrong. RT_E_VERSION: the file counts leap seconds, which Unix time
 * does not, or leaves open what holds after its last change. */
RT_NODISCARD rt_err rt_tzif_read(
	struct rt_bytes file, struct rt_tzif *out, struct rt_errinfo *info);
struct rt_period rt_tzif_at(const struct rt_tzif *tzif, int64_t time_s);

#endif
