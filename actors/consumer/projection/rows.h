/* rows.h - looks up the declared queries of a view, and prints their rows as JSON. Any thread may
 * call these functions. */
#ifndef ACTORS_CONSUMER_PROJECTION_ROWS_H
#define ACTORS_CONSUMER_PROJECTION_ROWS_H

#include "persistence/view/view.h"
#include "proto/json.h"

#define AC_NAMES_TEXT 256u

/* Appends a name to a comma-separated list for an error message, which begins with `intro`. The
 * list is truncated when it is full. */
void ac_names_add(char list[AC_NAMES_TEXT], const char *intro, const char *name);

/* Returns the projection's query of this name. Returns NULL if there is none; `info` then lists the
 * queries that exist. */
const struct troupe_view_query *ac_rows_query(
	const struct troupe_projection *projection, const char *name, struct rt_errinfo *info);

struct ac_rows {
	struct pr_buffer *out;
	bool first;
};
/* The row callback for ps_view_query; `arg` is a struct ac_rows. Appends the row as a JSON object,
 * after a comma unless it is the first. Returns false if the output buffer has failed. */
bool ac_rows_add(void *arg, const struct ps_view_row *row);

#endif
