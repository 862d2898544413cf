/* routes.h - the HTTP routes of the notes example: /notes and /sharded/notes. */
#ifndef CMD_EXAMPLES_NOTES_ROUTES_H
#define CMD_EXAMPLES_NOTES_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route notes_routes[];

#endif
