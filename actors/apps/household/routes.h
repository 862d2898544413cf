/* routes.h - the HTTP routes of the groceries example. */
#ifndef ACTORS_APPS_HOUSEHOLD_ROUTES_H
#define ACTORS_APPS_HOUSEHOLD_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route household_routes[];

#endif
