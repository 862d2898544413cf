/*
 * renames.h - the mapping of an import, which renames types, events and fields, and drops fields.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_RENAMES_H
#define CMD_TROUPE_IMPORT_RENAMES_H

#include <jansson.h>

#include "cmd/troupe/import/diagnostics.h"
#include "proto/event_page.h"
#include "proto/json_spans.h"

struct tr_renames {
	json_t *map;    /* NULL if nothing is renamed */
	json_t *unused; /* a copy of `map`, less the entries that have applied */
	struct rt_arena arena;
	struct pr_buffer text;
};

/* Reads the value of --map, which may be NULL. Call tr_renames_done whatever the result. */
rt_err tr_renames_init(struct tr_renames *renames, const char *option, struct rt_errinfo *info);
void tr_renames_done(struct tr_renames *renames);
/* Changes the event's type, name, data and metadata, which are valid until the next call. */
void tr_renames_apply(struct tr_renames *renames, struct pr_event *event);
/* Prints a notice for each entry that has applied to no event, since it may be misspelt. */
void tr_renames_name_unused(const struct tr_renames *renames, struct tr_diagnostics *report);

#endif
