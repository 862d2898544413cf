/*
 * tzif.h - parses a time zone file in the TZif format (RFC 9636, tzfile(5)), version 2 or later.
 * Pure.
 *
 * Memory:  a struct rt_tzif points into the file's bytes, which must outlive it.
 * Failure: the format has no checksum, so damage is detected only if it breaks the format or makes
 *          the file contradict itself.
 */
#ifndef RUNTIME_CALENDAR_TZIF_H
#define RUNTIME_CALENDAR_TZIF_H

#include "runtime/base/err.h"
#include "runtime/calendar/posix_tz.h"

#define RT_OFFSET_MAX_S (26 * 3600) /* the largest UTC offset, east or west */

/* A parsed zone file with `changes` transitions of its UTC offset. A zeroed struct means UTC. */
struct rt_tzif {
	size_t changes;
	const uint8_t *times, *type_indexes, *types;
	struct rt_posix_tz posix_tz; /* the rule that applies after the last transition */
};

/* Parses and validates a zone file. Returns RT_E_CORRUPT if the file is damaged. Returns
 * RT_E_VERSION if the file has version 1, counts leap seconds (which Unix time does not), or has no
 * rule for the time after its last transition. */
rt_err rt_tzif_read(struct rt_bytes file, struct rt_tzif *out, struct rt_errinfo *info);
/* Returns the period of constant UTC offset that contains time_s, which is in Unix seconds. */
struct rt_period rt_tzif_at(const struct rt_tzif *tzif, int64_t time_s);

#endif
