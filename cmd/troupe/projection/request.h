/*
 * request.h - calls about projections, and what is put together for them from a command line.
 *
 * Memory: arguments are jansson objects, taken over by the call. Threads: one.
 */
#ifndef CMD_TROUPE_PROJECTION_REQUEST_H
#define CMD_TROUPE_PROJECTION_REQUEST_H

#include <jansson.h>

#include "cmd/troupe/client.h"

/* A call and its JSON text. */
struct tr_projection_call {
	struct troupe_call call;
	char *payload; /* the caller frees it */
};

/* {"projection":NAME} from the command's first word. */
json_t *tr_projection_args(const struct tr_options *options);
/* verb: borrowed. args: taken over; NULL: none. */
struct tr_projection_call tr_projection_call_new(const char *verb, json_t *args);

/* SHARD:OFFSET or SHARD:OFFSET:INDEX into args. False: it is neither, said so on standard error. */
bool tr_projection_parse_event(const char *word, json_t *args);
/* --to into args: "to" or "time_ms". False: it is none of what may stand there, said so. */
bool tr_projection_parse_to(const char *word, json_t *args);

#endif
