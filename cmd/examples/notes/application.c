/* application.c - lists the aggregates, projections, process manager and routes of the notes. */
#include "cmd/examples/notes/application.h"

#include "cmd/examples/notes/note.h"
#include "cmd/examples/notes/notebook.h"
#include "cmd/examples/notes/subject.h"

static const struct troupe_aggregate *const aggregates[] = {
	&notes_notebook_aggregate, &notes_note_aggregate, &notes_subject.aggregate, NULL};
static const struct troupe_projection *const projections[] = {
	&notes_projection, &notes_sharded_projection, NULL};
static const struct troupe_process *const processes[] = {&notes_finisher, NULL};

const struct troupe_application notes_application = {.name = "notes",
	.aggregates = aggregates,
	.projections = projections,
	.processes = processes,
	.routes = notes_routes};
