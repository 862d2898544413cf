/*
 * status_names.h - gives the fields of a node's status conventional names, beside the old ones:
 * "alerts" beside "troubles", for example.
 *
 * The names in proto/status_fields.h are public, and nodes and tools of earlier versions read them.
 * So the code keeps them, and the new names are added last, after redaction.
 */
#ifndef CMD_TROUPED_STATUS_NAMES_H
#define CMD_TROUPED_STATUS_NAMES_H

#include "proto/json.h"

/* Follows each renamed field with a copy under its new name. `status` is JSON without blanks
 * between its tokens. */
void td_status_add_names(struct pr_buffer *status);

#endif
