/*
 * table.h - prints timers, schedules and effects on standard output, as a table or as JSON lines.
 */
#ifndef CMD_TROUPE_TIMERS_TABLE_H
#define CMD_TROUPE_TIMERS_TABLE_H

#include "cmd/timer_json.h"
#include "cmd/troupe/table.h"

struct tr_timetable {
	enum cmd_timer_kind kind;
	bool json;
	struct tr_table table;
};

struct tr_timetable tr_timetable_of(enum cmd_timer_kind kind, bool json);
/* Prints one page of items. Returns false if standard output can no longer be written. */
bool tr_timetable_print(struct tr_timetable *timetable, const Troupe__Timers__Listing *listing);
/* Appends a time and its distance from now: "2027-01-31T12:00:00Z  in 3 d", or "... 5 min ago". */
void tr_timetable_add_time(struct pr_buffer *out, uint64_t ms, uint64_t now_ms);

#endif
