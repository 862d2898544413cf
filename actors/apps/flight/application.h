/* application.h - the flight example, bundled as an application for the daemon to register. */
#ifndef ACTORS_APPS_FLIGHT_APPLICATION_H
#define ACTORS_APPS_FLIGHT_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application flight_application;

#endif
