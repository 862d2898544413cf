/*
 * request.h - builds the calls about projections from the command line.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_PROJECTION_REQUEST_H
#define CMD_TROUPE_PROJECTION_REQUEST_H

#include <jansson.h>

#include "cmd/troupe/client.h"

/* Returns new arguments {"projection":NAME} from the command's first argument, if it has one,
 * with "database" if --database was given. */
json_t *tr_projection_args(const struct tr_options *options);

/* Parses SHARD:OFFSET or SHARD:OFFSET:INDEX into `args`. Prints an error and returns false for any
 * other text. */
bool tr_projection_parse_event(const char *word, json_t *args);
/* Parses the value of --to into the member "to" or "time_ms" of `args`. Prints an error and returns
 * false if the value is invalid. */
bool tr_projection_parse_to(const char *word, json_t *args);

#endif
