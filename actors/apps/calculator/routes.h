/* routes.h - the HTTP routes of the calculator example. */
#ifndef ACTORS_APPS_CALCULATOR_ROUTES_H
#define ACTORS_APPS_CALCULATOR_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route calculator_routes[];

#endif
