/* application.h - the calculator example, bundled as an application for the daemon to register. */
#ifndef ACTORS_APPS_CALCULATOR_APPLICATION_H
#define ACTORS_APPS_CALCULATOR_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application calculator_application;

#endif
