/*
 * zone.h - loads a time zone from the system's database by its name, in any letter case.
 *
 * Threads:  any. The variable TZ and the C library's current zone are neither read nor changed.
 * Blocking: rt_zone_init reads from $TZDIR or /usr/share/zoneinfo. UTC needs no file.
 */
#ifndef RUNTIME_CALENDAR_ZONE_H
#define RUNTIME_CALENDAR_ZONE_H

#include "runtime/calendar/tzif.h"

#define RT_ZONE_NAME_MAX 64u

struct rt_zone {
	char name[RT_ZONE_NAME_MAX + 1]; /* the name in the letter case that the system uses */
	struct rt_tzif tzif;
	uint8_t *file; /* the file's bytes, which the zone owns and `tzif` points into */
};

/* Loads a zone. Returns RT_E_INVAL if `name` is not a valid zone name, and RT_E_NOTFOUND if the
 * system has no such zone. Returns RT_E_IO or an error of rt_tzif_read if the zone's file is
 * unusable. After a failure, calling rt_zone_done is allowed but not required. */
rt_err rt_zone_init(struct rt_zone *zone, const char *name, struct rt_errinfo *info);
void rt_zone_done(struct rt_zone *zone);

#endif
