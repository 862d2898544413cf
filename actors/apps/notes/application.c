/* application.c - lists the aggregates, projections and routes of the notes example. */
#include "actors/apps/notes/application.h"

#include "actors/apps/notes/note.h"
#include "actors/apps/notes/notebook.h"
#include "actors/apps/notes/routes.h"
#include "actors/apps/notes/subject.h"
#include "actors/apps/notes/views.h"

static const struct troupe_aggregate *const aggregates[] = {
	&notes_notebook_aggregate, &notes_note_aggregate, &notes_subject.aggregate, NULL};
static const struct troupe_projection *const projections[] = {
	&notes_projection, &notes_sharded_projection, NULL};

const struct troupe_application notes_application = {.name = "notes",
	.aggregates = aggregates,
	.projections = projections,
	.routes = notes_routes};
