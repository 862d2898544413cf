/* routes.h - the HTTP routes of the notes example: /notes and /sharded/notes. */
#ifndef ACTORS_APPS_NOTES_ROUTES_H
#define ACTORS_APPS_NOTES_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route notes_routes[];

#endif
