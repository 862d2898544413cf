/*
 * builtin_routes.h - the handlers of the routes that the daemon provides itself: the generic /v1
 * routes of aggregates and views, the operator's routes, health checks and /openapi.json.
 * builtin_routes.c maps paths to them.
 *
 * Threads: the HTTP server's thread.
 */
#ifndef CMD_TROUPED_HTTP_API_BUILTIN_ROUTES_H
#define CMD_TROUPED_HTTP_API_BUILTIN_ROUTES_H

#include "cmd/trouped/http/request.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/duration.h"

/* ---- handler_steps.c: the steps that the handlers share ---- */
/* Refreshes this node's copy of what workers, at any node, have declared about `type`; "" refreshes
 * all types and NULL none. Call it first in a handler. Returns true if it has made a call; the
 * handler must then return, and runs again from its start. If the catalog cannot be read, as on a
 * node that is joining, a request for one type ends with 503. */
bool td_v1_fetch_types(struct td_request *request, const char *type);
/* Returns false if `type` is certainly not an aggregate type, so that a misspelt type is not taken
 * for one without events. Returns true for NULL and "", which mean all types, and on a node that
 * forwards its reads. */
bool td_v1_is_type(struct td_request *request, const char *type);
/* Returns the last segment of the matched route's path, which names an operation. */
const char *td_v1_operation(const struct td_request *request);

/* Returns the query parameter `name`, or "" if it is absent. */
char *td_v1_text(struct td_request *request, const char *name);
/* Parse the query parameter `name` as a number up to `most`, a time, a duration, or "true" or
 * "false". The result is 0 if the parameter is absent. All return false, and respond with 400, if
 * it is malformed. */
bool td_v1_number(struct td_request *request, const char *name, uint64_t most, uint64_t *out);
bool td_v1_time(struct td_request *request, const char *name, uint64_t *out_ms);
bool td_v1_duration(struct td_request *request, const char *name,
	const struct rt_duration_limits *limits, uint64_t *out_ms);
bool td_v1_boolean(struct td_request *request, const char *name, bool *out);

/* Makes a call of the given Troupe__Kind, with `message`, which may be NULL, as its payload. */
void td_v1_call(struct td_request *request, uint32_t kind, const char *type, const char *id,
	const char *name, const ProtobufCMessage *message);
/* Makes `json` the payload of the call that the handler has just made, and frees the buffer. */
void td_v1_set_payload(struct td_request *request, struct pr_buffer *json);
/* Returns true if the last call found nothing or was refused. In that case it also responds with
 * the call's error, and the status 404 or `refused_status` respectively. */
bool td_v1_failed(struct td_request *request, int refused_status);
/* Responds with the last call's JSON, or with its error as td_v1_failed does. */
void td_v1_relay(struct td_request *request, int refused_status);
/* Responds with the JSON in `text`, or with 500 if that has overflowed, and frees the buffer. */
void td_v1_respond(struct td_request *request, int status, struct pr_buffer *text);
/* Responds to a refused call with 422 and {"error":...,"reply":{...}}. */
void td_v1_respond_refused(
	struct td_request *request, struct rt_bytes error, struct rt_bytes reply);
/* Appends the result of an accepted command: {"sequenceNr":...,"events":...,"reply":{...}}. */
void td_v1_add_accepted(
	struct pr_buffer *text, uint64_t seq, uint32_t events, struct rt_bytes reply);

/* ---- v1_routes.c ---- */
void td_v1_command(struct td_request *request);
void td_v1_query(struct td_request *request);
void td_v1_events(struct td_request *request);
/* Turns the call's result, an EventPage with JSON payloads, into the HTTP response. */
void td_v1_page(struct td_request *request);
void td_v1_feed(struct td_request *request);
void td_v1_view(struct td_request *request);
void td_v1_cluster(struct td_request *request);
void td_v1_usage(struct td_request *request);
void td_v1_status(struct td_request *request);

/* ---- feed_seek.c ---- */
/* Handles a feed request that has the parameter `shard`. `read` holds the other parameters. */
void td_v1_feed_seek(struct td_request *request, Troupe__ReadFeed read);

/* ---- parts.c ---- */
/* Splits the body, {"parts":[...]}, into the JSON texts of its commands, and returns their number.
 * `out` must hold `most` texts. Returns 0, and responds with 400, if the body is malformed or does
 * not have `least` to `most` commands. */
uint32_t td_parts_split(
	struct td_request *request, uint32_t least, uint32_t most, struct rt_bytes *out);
/* Parses the text at `index` of td_parts_split's result. *out borrows from the request. Returns
 * false, and responds with 400, if the command is malformed. */
bool td_parts_read(
	struct td_request *request, struct rt_bytes members, uint32_t index, struct pr_call *out);

/* ---- batch.c ---- */
void td_v1_batch(struct td_request *request);
/* Converts the results of request->batch to the HTTP response, and frees them. */
void td_v1_batch_answered(struct td_request *request);

/* ---- together.c ---- */
void td_v1_together(struct td_request *request);
/* Converts the result of td_v1_together's call, success or failure, to the HTTP response. */
void td_v1_together_answered(struct td_request *request);

/* ---- entity_state_and_search.c ---- */
void td_v1_state(struct td_request *request);
void td_v1_entities(struct td_request *request);
void td_v1_find(struct td_request *request);

/* ---- projections.c ---- */
void td_projections_list(struct td_request *request);
void td_projections_consumers(struct td_request *request);
/* Pauses, resumes or rebuilds a projection, and responds with a summary of its state. */
void td_projections_control(struct td_request *request);
void td_projections_rebuild_all(struct td_request *request);
/* The remaining handlers call an operation of actors/consumer/projection/projections.h, and respond
 * with its JSON. The *_action handlers take the operation's name from the last segment of the
 * path. */
void td_projections_status(struct td_request *request);
void td_projections_parked(struct td_request *request);
void td_projections_action(struct td_request *request);
void td_projections_reset(struct td_request *request);
void td_projections_parked_action(struct td_request *request);

/* ---- process_managers.c ---- */
void td_processes_action(struct td_request *request);
void td_processes_start(struct td_request *request);
/* `text` is the value of the request's parameter `event`. Returns false, and responds with 400,
 * unless it has the form SHARD:OFFSET. */
bool td_processes_check_event(struct td_request *request, const char *text);

/* ---- runs.c ---- */
void td_runs_list(struct td_request *request);
void td_runs_result(struct td_request *request);
void td_runs_cancel(struct td_request *request);

/* ---- timers.c ---- */
/* These handlers list or change timers, schedules and effects. The last segment of the path names
 * the call in timers.proto. */
void td_timers_serve(struct td_request *request);
void td_timers_add_schedule(struct td_request *request);

/* ---- webhooks.c ---- */
void td_webhooks_receive(struct td_request *request);

/* ---- health.c ---- */
bool td_health_is_path(const char *path);
void td_health_started(struct td_request *request);
void td_health_live(struct td_request *request);
void td_health_ready(struct td_request *request);

void td_openapi_show(struct td_request *request);

#endif
