/*
 * date.h - days and times as people type and read them. Times are Unix milliseconds.
 */
#ifndef CMD_TROUPE_ACCESS_DATE_H
#define CMD_TROUPE_ACCESS_DATE_H

#include "runtime/base/duration.h"
#include "runtime/base/instant.h"

/* 2027-01-31, which begins in UTC, or a time of RFC 3339. False: it is neither. */
bool tr_date_parse(const char *text, uint64_t *out_ms);
/* 2027-01-31T12:00:00Z; "never" for 0. Returns out. */
const char *tr_date_format(uint64_t ms, char out[RT_INSTANT_CHARS]);

#endif
