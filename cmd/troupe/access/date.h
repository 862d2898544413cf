/*
 * date.h - parses and formats dates and times for people. Times are Unix milliseconds.
 */
#ifndef CMD_TROUPE_ACCESS_DATE_H
#define CMD_TROUPE_ACCESS_DATE_H

#include "runtime/base/duration.h"
#include "runtime/base/instant.h"

/* Parses an RFC 3339 time, or a date such as 2027-01-31, which means midnight UTC. Returns false
 * for any other text. */
bool tr_date_parse(const char *text, uint64_t *out_ms);
/* Formats a time as 2027-01-31T12:00:00Z, or as "never" if ms is 0. Returns `out`. */
const char *tr_date_format(uint64_t ms, char out[RT_INSTANT_CHARS]);

#endif
