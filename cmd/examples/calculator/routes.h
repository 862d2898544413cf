/* routes.h - the HTTP routes of the calculator example. */
#ifndef CMD_EXAMPLES_CALCULATOR_ROUTES_H
#define CMD_EXAMPLES_CALCULATOR_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route calculator_routes[];

#endif
