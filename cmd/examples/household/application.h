/* application.h - the groceries example, bundled for the daemon, and the parts of that bundle. */
#ifndef CMD_EXAMPLES_HOUSEHOLD_APPLICATION_H
#define CMD_EXAMPLES_HOUSEHOLD_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application household_application;

extern const struct troupe_route household_routes[];

#endif
