/* application.h - the notes example, bundled as an application for the daemon to register. */
#ifndef CMD_EXAMPLES_NOTES_APPLICATION_H
#define CMD_EXAMPLES_NOTES_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application notes_application;

#endif
