/* application.h - the flight example, bundled for the daemon, and the parts of that bundle. */
#ifndef CMD_EXAMPLES_FLIGHT_APPLICATION_H
#define CMD_EXAMPLES_FLIGHT_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application flight_application;

extern const struct troupe_route flight_routes[];

#endif
