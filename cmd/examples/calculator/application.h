/* application.h - the calculator example, bundled as an application for the daemon to register. */
#ifndef CMD_EXAMPLES_CALCULATOR_APPLICATION_H
#define CMD_EXAMPLES_CALCULATOR_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application calculator_application;

#endif
