/*
 * run_json.h - the JSON form of a run of a process manager, as `troupe process` prints it and as
 * the HTTP routes return it (docs/http.md).
 */
#ifndef CMD_RUN_JSON_H
#define CMD_RUN_JSON_H

#include <jansson.h>

/* Converts a Listing of runs.proto from JSON text to the form that users see. Members are named in
 * lowerCamelCase. Each run also gets "position" (SHARD:OFFSET) and "entity" (TYPE/ID), and its
 * "result" becomes a JSON value, or is left out. Returns NULL if the text is not an object. The
 * caller owns the result. */
json_t *cmd_runs_parse(const void *text, size_t size);

#endif
