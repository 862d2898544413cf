/*
 * timer_json.h - timers, schedules and effects as the JSON that the command line and the gateway give.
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

/* Appends an object, in one line, with the fields that its sort has. */
void cmd_timer_json_add(
	struct pr_buffer *text, enum cmd_timer_kind kind, const Troupe__Timers__Item *item);

#endif
