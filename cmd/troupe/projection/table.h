/*
 * table.h - formats projections and their parked events as text for people. In a pipe, lines have
 * at most 120 columns unless their content is too long.
 */
#ifndef CMD_TROUPE_PROJECTION_TABLE_H
#define CMD_TROUPE_PROJECTION_TABLE_H

#include "cmd/troupe/projection/status.h"
#include "proto/json.h"

#define TR_TABLE_COLUMNS 120u

/* Appends a line for each projection, with further lines below it for an error and a rebuild. */
void tr_projection_table(const struct tr_model_list *models, struct pr_buffer *out);
/* Appends all details of one projection. */
void tr_projection_details(const struct tr_model_status *model, struct pr_buffer *out);

/* Appends the progress of a rebuild: "40.0 %, 4,000 of 10,000 events, 2,000/s, 3 s left". */
void tr_projection_progress(const struct tr_rebuild *rebuild, struct pr_buffer *out);
/* Appends a progress bar of `width` characters, followed by the text of tr_projection_progress. */
void tr_projection_bar(const struct tr_rebuild *rebuild, uint32_t width, struct pr_buffer *out);

/* Formats the response {"count":n,"parked":[...]} as a table. Returns RT_E_PROTO if the JSON has
 * another form. */
rt_err tr_parked_table(struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info);
/* Appends a line, starting with `label`, for each worker in the "owners" array of a projection or
 * process manager. */
void tr_owners_add(const json_t *owners, const char *label, struct pr_buffer *out);

#endif
