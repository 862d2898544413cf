/* application.h - the event browser, bundled as an application for the daemon to register. */
#ifndef ACTORS_APPS_BROWSER_APPLICATION_H
#define ACTORS_APPS_BROWSER_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application browser_application;

#endif
