/* application.h - the groceries example, bundled as an application for the daemon to register. */
#ifndef ACTORS_APPS_HOUSEHOLD_APPLICATION_H
#define ACTORS_APPS_HOUSEHOLD_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application household_application;

#endif
