/* application.h - the groceries example, bundled as an application for the daemon to register. */
#ifndef CMD_EXAMPLES_HOUSEHOLD_APPLICATION_H
#define CMD_EXAMPLES_HOUSEHOLD_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application household_application;

#endif
