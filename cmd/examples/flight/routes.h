/*
 * routes.h - the HTTP routes of the flight example: commands to rotations, airplanes and airports,
 * and the three checks of the schedule (continuity, ground time and designators).
 */
#ifndef CMD_EXAMPLES_FLIGHT_ROUTES_H
#define CMD_EXAMPLES_FLIGHT_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route flight_routes[];

#endif
