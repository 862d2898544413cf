/*
 * twins.h - tracks "twins": legs of the schedule that have the same flight designator. schedule.c
 * calls these functions for each leg that it adds or removes. The functions that query twins are
 * declared in schedule.h.
 */
#ifndef CMD_EXAMPLES_FLIGHT_TWINS_H
#define CMD_EXAMPLES_FLIGHT_TWINS_H

#include "cmd/examples/flight/schedule.h"

/* Compares two struct flight_twins by designator. This is the comparator of schedule->twins. */
int flight_twins_compare(const struct flight_node *a, const struct flight_node *b);
/* Adds the leg to schedule->legs, and to a group of twins if another leg has the same
 * designator. */
void flight_twins_enter(struct flight_schedule *schedule, struct flight_flown *flown);
/* Removes the leg from schedule->legs and from its group of twins. Frees the group if only one leg
 * remains in it. */
void flight_twins_leave(struct flight_schedule *schedule, struct flight_flown *flown);

#endif
