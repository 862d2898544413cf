/* application.h - the calculator example, bundled for the daemon, and the parts of that bundle. */
#ifndef CMD_EXAMPLES_CALCULATOR_APPLICATION_H
#define CMD_EXAMPLES_CALCULATOR_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application calculator_application;

/* Gives a command's status (pending, accepted or rejected) by its command id. */
extern const struct troupe_projection calculator_projection;
extern const struct troupe_route calculator_routes[];

#endif
