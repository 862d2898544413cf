/*
 * table.h - timers, schedules and effects as lines on standard output, for people or as JSON.
 *
 * What users wrote is made harmless for a terminal. A column grows with the pages, and never shrinks.
 */
#ifndef CMD_TROUPE_TIMERS_TABLE_H
#define CMD_TROUPE_TIMERS_TABLE_H

#include "cmd/timer_json.h"

#define TR_COLUMNS_MAX 8u

struct tr_timetable {
	enum cmd_timer_kind kind;
	bool json;
	/* Zero at first. */
	bool headed;
	size_t widths[TR_COLUMNS_MAX];
};

/* False: nobody reads standard output any more. */
bool tr_timetable_print(struct tr_timetable *table, const Troupe__Timers__Listing *listing);
/* Appends "2027-01-31T12:00:00Z  in 3 d", or "... 5 min ago". */
void tr_timetable_add_time(struct pr_buffer *out, uint64_t ms, uint64_t now_ms);

#endif
