/*
 * builtin_routes.h - handles of the routes that no application has to write: every aggregate and view by
 * its name (v1.c), what the routes are (openapi.c), and how this node is.
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_API_BUILTIN_ROUTES_H
#define CMD_TROUPED_HTTP_API_BUILTIN_ROUTES_H

#include "cmd/trouped/http/request.h"

/* First in a handle that needs what workers have declared of a type, maybe at another node ("": of
 * all; NULL: enough is known). True: the cluster is asked, and the handle runs again from step 0. */
bool td_v1_fetch_types(struct td_request *request, const char *type);
/* A misspelt type would be one without events. NULL and "" are all; other nodes may know more. */
bool td_v1_is_type(struct td_request *request, const char *type);
/* A parameter; 0: it is not given. False: it is something else, and the response says so. */
bool td_v1_number(struct td_request *request, const char *name, uint64_t most, uint64_t *out);
bool td_v1_time(struct td_request *request, const char *name, uint64_t *out_ms);
void td_v1_command(struct td_request *request);
void td_v1_query(struct td_request *request);
void td_v1_events(struct td_request *request);
/* The answer is an EventPage with JSON: it becomes the response. */
void td_v1_page(struct td_request *request);
void td_v1_feed(struct td_request *request);
void td_v1_view(struct td_request *request);
void td_v1_cluster(struct td_request *request);
void td_v1_status(struct td_request *request);

/* ---- entities.c ---- */
void td_v1_state(struct td_request *request);
void td_v1_find(struct td_request *request);

/* ---- projections.c ---- */
void td_projections_list(struct td_request *request);
void td_projections_consumers(struct td_request *request);
void td_projections_pause(struct td_request *request);
void td_projections_resume(struct td_request *request);
void td_projections_rebuild(struct td_request *request);
void td_projections_rebuild_all(struct td_request *request);
/* These answer as the verbs of projections.h do. An order's verb is the end of its path. */
void td_projections_status(struct td_request *request);
void td_projections_parked(struct td_request *request);
void td_projections_action(struct td_request *request);
void td_projections_reset(struct td_request *request);
void td_projections_parked_action(struct td_request *request);

/* ---- processes.c ---- */
void td_processes_action(struct td_request *request);

/* ---- timers.c ---- */
/* Lists and orders: the call of timers.proto is named like the end of the path. */
void td_timers_serve(struct td_request *request);
void td_timers_serve_schedules(struct td_request *request);
void td_timers_serve_effects(struct td_request *request);
void td_timers_add_schedule(struct td_request *request);

/* ---- health.c ---- */
bool td_health_is_path(const char *path);
void td_health_started(struct td_request *request);
void td_health_live(struct td_request *request);
void td_health_ready(struct td_request *request);

void td_openapi_show(struct td_request *request);

#endif
