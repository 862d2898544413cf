/*
 * zone.h - a time zone of the system, found by the name that somebody typed.
 *
 * Threads:  any. Neither TZ nor the C library's zone is looked at or changed.
 * Blocking: init reads below $TZDIR, or /usr/share/zoneinfo. UTC needs no file.
 */
#ifndef RUNTIME_CALENDAR_ZONE_H
#define RUNTIME_CALENDAR_ZONE_H

#include "runtime/calendar/tzif.h"

#define RT_ZONE_NAME_MAX 64u

struct rt_zone {
	char name[RT_ZONE_NAME_MAX + 1]; /* in the letter case of the system */
	struct rt_tzif tzif;
	uint8_t *file; /* owned; tzif points into it */
};

/* RT_E_INVAL: no name of a zone. RT_E_NOTFOUND: the system has none of that name. RT_E_IO, and those
 * of rt_tzif_read: its file is of no use. After a failure done may be called, and need not be. */
RT_NODISCARD rt_err rt_zone_init(struct rt_zone *zone, const char *name, struct rt_errinfo *info);
void rt_zone_done(struct rt_zone *zone);

#endif
