/* application.h - the event browser, bundled as an application for the daemon to register. */
#ifndef CMD_EVENT_BROWSER_APPLICATION_H
#define CMD_EVENT_BROWSER_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application browser_application;

#endif
