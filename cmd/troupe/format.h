/*
 * format.h - formats counts, sizes and latencies for people.
 */
#ifndef CMD_TROUPE_FORMAT_H
#define CMD_TROUPE_FORMAT_H

#include <stdint.h>

/* A formatted number. It is returned by value, so that it can be used directly in a printf. */
struct tr_formatted {
	char text[32];
};

/* Formats a number with commas between thousands: "12,345". */
struct tr_formatted tr_format_integer(uint64_t number);
/* Like tr_format_integer, but keeps three significant digits of a fraction below 100. */
struct tr_formatted tr_format_count(double count);
/* Formats a size in a suitable unit: "512 B" or "1.5 GiB". */
struct tr_formatted tr_format_bytes(uint64_t bytes);
/* Formats microseconds in a suitable unit: "870 us" or "3.10 s". */
struct tr_formatted tr_format_time(double us);
/* Formats a duration, rounded, in the largest unit that gives at least 2: "90 s" or "3 d". Less
 * than a second is "350 ms". */
struct tr_formatted tr_format_span(uint64_t ms);
/* Formats the distance of a time from now: "in 3 d", "5 min ago" or "now"; "never" if ms is 0. */
struct tr_formatted tr_format_distance(uint64_t ms, uint64_t now_ms);

#endif
