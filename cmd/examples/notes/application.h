/* application.h - the notes example, bundled for the daemon, and the parts of that bundle. */
#ifndef CMD_EXAMPLES_NOTES_APPLICATION_H
#define CMD_EXAMPLES_NOTES_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application notes_application;

/* The SQL projections that the GET routes read: of the aggregate "notebook", and of the sharded
 * notes, where each note is its own entity. */
extern const struct troupe_projection notes_projection, notes_sharded_projection;
extern const struct troupe_process notes_finisher;
extern const struct troupe_route notes_routes[];

#endif
