/* routes.h - the HTTP routes of the groceries example. */
#ifndef CMD_EXAMPLES_HOUSEHOLD_ROUTES_H
#define CMD_EXAMPLES_HOUSEHOLD_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route household_routes[];

#endif
