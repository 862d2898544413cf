/* application.h - the flight example, bundled as an application for the daemon to register. */
#ifndef CMD_EXAMPLES_FLIGHT_APPLICATION_H
#define CMD_EXAMPLES_FLIGHT_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application flight_application;

#endif
