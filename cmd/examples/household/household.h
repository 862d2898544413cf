/*
 * household.h - the aggregate of the groceries example. One command, which picks up a shopping
 * list, emits four events.
 *
 * Rules: The four events are stored atomically, consecutively and in order; the aggregate verifies
 *        this when it applies them. An empty list is refused.
 */
#ifndef CMD_EXAMPLES_HOUSEHOLD_HOUSEHOLD_H
#define CMD_EXAMPLES_HOUSEHOLD_HOUSEHOLD_H

#include <troupe/aggregate.h>

#define HOUSEHOLD_ITEMS_MAX 1000u
#define HOUSEHOLD_TEXT_MAX  200u /* maximum length of an item or a shop name, in bytes */

extern const struct troupe_aggregate household_aggregate;

#endif
