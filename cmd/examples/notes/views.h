/* views.h - the SQL projections of notes, which the GET routes read. */
#ifndef CMD_EXAMPLES_NOTES_VIEWS_H
#define CMD_EXAMPLES_NOTES_VIEWS_H

#include <troupe/projection.h>

/* Projects the notes of the aggregate "notebook". */
extern const struct troupe_projection notes_projection;
/* Projects the sharded notes, where each note is its own entity. */
extern const struct troupe_projection notes_sharded_projection;

#endif
