/*
 * table.h - projections and their parked events as text for people, lines of at most 120 columns
 * where what they show allows it.
 */
#ifndef CMD_TROUPE_PROJECTION_TABLE_H
#define CMD_TROUPE_PROJECTION_TABLE_H

#include "cmd/troupe/projection/status.h"
#include "proto/json.h"

#define TR_TABLE_COLUMNS 120u

/* A line for each, and lines below it for what is wrong and for a rebuild. */
void tr_projection_table(const struct tr_model_list *models, struct pr_buffer *out);
/* All that is known of one. */
void tr_projection_details(const struct tr_model_status *model, struct pr_buffer *out);

/* How far it is: "40.0 %, 4,000 of 10,000 events, 2,000/s, 3 s left". */
void tr_projection_progress(const struct tr_rebuild *rebuild, struct pr_buffer *out);
/* The same behind a bar of `width` characters. */
void tr_projection_bar(const struct tr_rebuild *rebuild, uint32_t width, struct pr_buffer *out);

/* {"count":n,"parked":[...]}. RT_E_PROTO: it is not. */
RT_NODISCARD rt_err tr_parked_table(
	struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info);
/* A line for each of the "owners" of a consumer, behind the label. */
void tr_owners_add(const json_t *owners, const char *label, struct pr_buffer *out);

#endif
