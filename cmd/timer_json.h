/*
 * timer_json.h - formats timers, schedules and effects as JSON, in the same way for the command
 * line and for HTTP.
 */
#ifndef CMD_TIMER_JSON_H
#define CMD_TIMER_JSON_H

#include "proto/json.h"
#include "proto/timers.pb-c.h"

enum cmd_timer_kind {
	CMD_TIMERS,
	CMD_SCHEDULES,
	CMD_EFFECTS
};

/* Appends the item as a one-line JSON object, with the fields that items of this kind have. */
void cmd_timer_json_add(
	struct pr_buffer *text, enum cmd_timer_kind kind, const Troupe__Timers__Item *item);

#endif
