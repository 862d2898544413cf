/* rows.h - the declared queries of a view, and their rows as JSON. Threads: any. */
#ifndef ACTORS_PROJECTION_ROWS_H
#define ACTORS_PROJECTION_ROWS_H

#include "persistence/view/view.h"
#include "proto/json.h"

/* NULL: there is none of this name, and info names those that there are. */
const struct troupe_view_query *ac_rows_query(
	const struct troupe_projection *projection, const char *name, struct rt_errinfo *info);

struct ac_rows {
	struct pr_buffer *out;
	bool first;
};
/* For ps_view_query, with a struct ac_rows: objects with commas between them. */
bool ac_rows_add(void *arg, const struct ps_view_row *row);

#endif
