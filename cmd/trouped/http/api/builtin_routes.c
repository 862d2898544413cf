/* builtin_routes.c - the table of the daemon's own HTTP routes, with their parameters and
 * descriptions. */
#include "cmd/trouped/http/api/builtin_routes.h"

#include "cmd/trouped/http/metrics.h"
#include "cmd/trouped/http/route_groups.h"

/* The name and description of parameters that several routes have. */
#define WAIT     "wait", "how long to wait if there is no event yet, up to 25s; a bare number is ms"
#define AFTER    "after", "cursor for the next page: `next` from the previous response"
#define LIMIT    "limit", "maximum number of items, up to 1000 (default: 100)"
#define UNTIL    "until", "to continue while `more` is true: `nowMs` from the first response"
#define DATABASE "database", "selects a database, if the projection's workers write to several"

static const struct troupe_http_field events_parameters[] = {
	{"from", "sequence number of the first event (default: 1; backwards: the newest)"},
	{"backwards", "\"true\": newest first"},
	{"limit", "maximum number of events"},
	{WAIT},
	{0},
};
static const struct troupe_http_field feed_parameters[] = {
	{"position", "`position` from the previous page, or \"end\" (default: the beginning)"},
	{"type", "only events of this aggregate type"},
	{"id", "with type: only events of this entity"},
	{"tag", "only events with this tag"},
	{"deletions", "\"true\": also an event $Deleted for each deleted entity, whatever the tag"},
	{"limit", "maximum number of events"},
	{WAIT},
	{"shard", "only events of this shard"},
	{"offset", "with shard, instead of position: start at this offset"},
	{"time", "with shard, instead of position: start at a time such as 2024-05-17T09:30:00Z"},
	{"announce", "\"true\": a stream sends the event caught-up when it reaches the feed's end"},
	{0},
};
static const struct troupe_http_field state_parameters[] = {
	{"at", "the state after the event with this sequence number"},
	{"time", "the state at this time, such as 2024-05-17T09:30:00Z"},
	{0},
};
static const struct troupe_http_field entities_parameters[] = {
	{"prefix", "only ids that begin with this text"},
	{"limit", "maximum number of entities, up to 1000 (default: 100)"},
	{AFTER},
	{0},
};
static const struct troupe_http_field find_parameters[] = {
	{"id", "an id prefix"},
	{"text", "words that one event must contain; returns events, newest first"},
	{"type", "only entities of this aggregate type"},
	{"limit", "maximum number of hits, up to 100 (default: 20)"},
	{AFTER},
	{0},
};
static const struct troupe_http_field database_parameters[] = {{DATABASE}, {0}};
static const struct troupe_http_field parked_parameters[] = {
	{"limit", "maximum number of events (default: 100)"},
	{DATABASE},
	{0},
};
static const struct troupe_http_field reset_parameters[] = {
	{"to", "\"beginning\", \"end\" or a position"},
	{"time", "instead of to: the first event at or after a time, such as 2024-05-17T09:30:00Z"},
	{"clear", "\"true\" empties the tables first (default: true only for the beginning)"},
	{0},
};
static const struct troupe_http_field which_parameters[] = {
	{"event", "SHARD:OFFSET:INDEX of a parked event, or \"all\""},
	{DATABASE},
	{0},
};
static const struct troupe_http_field place_parameters[] = {
	{"event", "SHARD:OFFSET of the event"},
	{0},
};
static const struct troupe_http_field start_parameters[] = {
	{"from", "\"now\" for new events only, or \"beginning\" for all"},
	{"after", "instead of from: go on where the process manager of this name has stopped"},
	{0},
};
static const struct troupe_http_field runs_parameters[] = {
	{"process", "only runs of this process manager"},
	{"entity", "only runs for the events of this entity, as TYPE/ID"},
	{"event", "with process: only runs for the event at this SHARD:OFFSET"},
	{"state", "\"stuck\", \"unfinished\", or the state of a run (default: all)"},
	{"operations", "\"true\": with each run's operations, as for an entity or an event"},
	{LIMIT},
	{AFTER},
	{0},
};
static const struct troupe_http_field result_parameters[] = {
	{"event", "SHARD:OFFSET of the event"},
	{"wait",
		"how long to wait for the run's end, up to 25s; a bare number is ms (default: 1s)"},
	{0},
};
static const struct troupe_http_field timers_parameters[] = {
	{"entity", "only timers of this entity, as TYPE/ID"},
	{"type", "only timers of this aggregate type"},
	{"name", "only timers with this name"},
	{"state", "\"failing\": only timers whose command keeps failing"},
	{"due", "only timers that are overdue, or due within this time, such as 90s or 1h"},
	{LIMIT},
	{AFTER},
	{0},
};
static const struct troupe_http_field timer_parameters[] = {
	{"entity", "the timer's entity, as TYPE/ID"},
	{"name", "the timer's name"},
	{"all", "\"true\": every timer that matches entity, name, type, state and due"},
	{"type", "with all: only timers of this aggregate type"},
	{"state", "with all: \"failing\" for only timers whose command keeps failing"},
	{"due", "with all: only timers that are overdue, or due within this time"},
	{UNTIL},
	{0},
};
static const struct troupe_http_field schedules_parameters[] = {
	{"name", "only the schedule with this name"},
	{"times", "number of upcoming run times for each schedule, up to 100 (default: 1)"},
	{LIMIT},
	{AFTER},
	{0},
};
static const struct troupe_http_field schedule_parameters[] = {
	{"name", "the schedule's name"},
	{0},
};
static const struct troupe_http_field effects_parameters[] = {
	{"state", "\"waiting\" or \"parked\" (default: both)"},
	{"destination", "only effects for this HOST:PORT"},
	{"entity", "only effects of this entity, as TYPE/ID"},
	{"key", "only the effect with this idempotency key"},
	{LIMIT},
	{AFTER},
	{0},
};
static const struct troupe_http_field effect_parameters[] = {
	{"key", "the idempotency key of one effect"},
	{"destination", "instead of key: all parked effects for this HOST:PORT"},
	{"all", "instead of key: \"true\" for all parked effects"},
	{UNTIL},
	{0},
};

#define ROUTE(verb, where, what) \
	.route.method = (verb), .route.path = (where), .route.about = (what)
#define HEALTH     .any_parameters = true, .open = true
#define SESSION    .group = TD_GROUP_PAGES, .open = true
#define V1         .group = TD_GROUP_V1
#define OPERATIONS .group = TD_GROUP_OPERATIONS
#define OPERATION(serve, list) \
	.handle = (serve), OPERATIONS, .yields = true, .route.parameters = (list)
/* Expands to two routes: an operation on one projection, and its deprecated alias in /models. */
/* clang-format off */
#define PROJECTION(verb, name, what, serve, list) \
	{ROUTE(verb, "/v1/projections/{name}/" name, what), OPERATION(serve, list)}, \
	{ROUTE(verb, "/models/{name}/" name, what), OPERATION(serve, list), .deprecated = true}
/* clang-format on */

const struct td_builtin_route td_builtin_routes[] = {
	{ROUTE("GET", "/openapi.json", "Describes all routes in OpenAPI 3.0."),
		.handle = td_openapi_show, .any_parameters = true},
	{ROUTE("GET", "/health/started", "Returns 200 once the node has started."),
		.handle = td_health_started, HEALTH},
	{ROUTE("GET", "/health/live", "Returns 200 unless the node needs a restart."),
		.handle = td_health_live, HEALTH},
	{ROUTE("GET", "/health/ready", "Returns 200 if the node can serve, else 503 and why."),
		.handle = td_health_ready, HEALTH},
	{ROUTE("GET", TD_LOGIN_PATH, "Returns the caller's name and permissions."),
		.handle = td_login_show, SESSION},
	{ROUTE("POST", TD_LOGIN_PATH, "Signs in to the web UI: stores the token in a cookie."),
		.handle = td_login_begin, SESSION},
	{ROUTE("DELETE", TD_LOGIN_PATH, "Signs out."), .handle = td_login_end, SESSION},
	{ROUTE("POST", "/v1/{type}/{id}/{name}", "Sends a command, with its fields in the body."),
		.handle = td_v1_command, V1, .gives = "Accepted", .takes_fields = true},
	{ROUTE("POST", "/v1/together", "Sends 2 to 8 commands, which take effect all or none."),
		.handle = td_v1_together, V1, .gives = "AllAccepted", .takes = "Together",
		.takes_parts = true},
	{ROUTE("POST", "/v1/batch", "Sends 1 to 100 independent commands, each with its result."),
		.handle = td_v1_batch, V1, .gives = "v1.BatchResults", .takes = "v1.Batch",
		.takes_parts = true, .yields = true, .yields_to_patterns = true},
	{ROUTE("POST", "/v1/inlets/{name}", "Passes a signed webhook to an inlet."),
		.handle = td_webhooks_receive, V1, .takes = "v1.Webhook", .any_content = true,
		.open = true, .any_parameters = true, .yields = true, .yields_to_patterns = true},
	{ROUTE("GET", "/v1/{type}/{id}/{name}", "Runs a query, with its fields as parameters."),
		.handle = td_v1_query, V1, .any_parameters = true},
	{ROUTE("GET", "/v1/{type}/{id}/events", "Lists an entity's events."),
		.handle = td_v1_events, V1, .gives = "Events",
		.route.parameters = events_parameters},
	{ROUTE("GET", "/v1/{type}/{id}", "Returns an entity's current or past state."),
		.handle = td_v1_state, V1, .yields = true, .route.parameters = state_parameters},
	{ROUTE("GET", "/v1/{type}", "Lists the entities of a type, in the order of their ids."),
		.handle = td_v1_entities, V1, .yields = true,
		.route.parameters = entities_parameters},
	{ROUTE("GET", "/v1/find", "Searches for entities by id, or by the text of their events."),
		.handle = td_v1_find, V1, .yields = true, .route.parameters = find_parameters},
	{ROUTE("GET", "/v1/feed",
		 "Lists all entities' events, or streams them as server-sent events."),
		.handle = td_v1_feed, V1, .gives = "Events", .route.parameters = feed_parameters},
	{ROUTE("GET", "/v1/views/{view}/{query}", "Runs a named query of a view."),
		.handle = td_v1_view, V1, .gives = "Rows", .any_parameters = true},
	{ROUTE("GET", "/v1/cluster", "Lists the nodes, and the replicas of each shard."),
		.handle = td_v1_cluster, OPERATIONS},
	{ROUTE("GET", "/v1/cluster/usage",
		 "Returns what takes this node's disk, by type and by view."),
		.handle = td_v1_usage, OPERATIONS},
	{ROUTE("GET", "/v1/status", "Returns this node's alerts and statistics."),
		.handle = td_v1_status, OPERATIONS},
	{ROUTE("GET", "/v1/history", "Returns this node's metrics of the last hour, for charts."),
		OPERATION(td_http_metrics_serve_history, NULL)},
	{ROUTE("GET", "/metrics", "Returns this node's metrics in the Prometheus text format."),
		OPERATION(td_http_metrics_serve, NULL), .any_parameters = true},

	{ROUTE("GET", "/v1/projections", "Lists the projections of workers and of this node."),
		OPERATION(td_projections_status, NULL)},
	{ROUTE("POST", "/v1/projections/rebuild", "Rebuilds all views of this node."),
		OPERATION(td_projections_rebuild_all, NULL)},
	PROJECTION("POST", "pause", "Pauses a projection.", td_projections_control,
		database_parameters),
	PROJECTION("POST", "resume", "Resumes a projection.", td_projections_control,
		database_parameters),
	PROJECTION("POST", "rebuild",
		"Builds a new view while the old one serves, then swaps them.",
		td_projections_control, database_parameters),
	PROJECTION("POST", "abort", "Aborts a rebuild, and keeps the current view.",
		td_projections_action, database_parameters),
	PROJECTION("POST", "swap-back", "Restores the view from before the last rebuild.",
		td_projections_action, NULL),
	PROJECTION("POST", "skip",
		"Parks the event at which a projection has stopped, and continues.",
		td_projections_action, database_parameters),
	PROJECTION("POST", "reset", "Moves a projection to another position in the feed.",
		td_projections_reset, reset_parameters),
	PROJECTION("GET", "parked", "Lists the events that a projection could not apply.",
		td_projections_parked, parked_parameters),
	PROJECTION("POST", "redrive", "Applies parked events now.", td_projections_parked_action,
		which_parameters),
	PROJECTION("POST", "drop", "Discards parked events.", td_projections_parked_action,
		which_parameters),
	PROJECTION("POST", "remove", "Removes a projection that no worker runs any more.",
		td_projections_action, database_parameters),
	{ROUTE("GET", "/models", "Lists projections; replaced by /v1/projections."),
		.handle = td_projections_list, OPERATIONS, .deprecated = true},
	{ROUTE("GET", "/admin/consumers",
		 "Lists projections' offsets; replaced by /v1/projections."),
		.handle = td_projections_consumers, OPERATIONS, .deprecated = true},
	{ROUTE("POST", "/admin/views/{name}/rebuild", "Alias of /v1/projections/{name}/rebuild."),
		.handle = td_projections_control, OPERATIONS, .deprecated = true},
	{ROUTE("POST", "/admin/rebuild", "Alias of /v1/projections/rebuild."),
		.handle = td_projections_rebuild_all, OPERATIONS, .deprecated = true},

	{ROUTE("GET", "/processes/runs", "Lists runs of process managers, and what they wait for."),
		OPERATION(td_runs_list, runs_parameters), .gives = "Runs"},
	{ROUTE("GET", "/processes/{name}/result", "Waits for the end of a run; 504 if it goes on."),
		OPERATION(td_runs_result, result_parameters), .gives = "Runs"},
	{ROUTE("POST", "/processes/{name}/cancel", "Cancels a run, which may then compensate."),
		OPERATION(td_runs_cancel, place_parameters), .gives = "Runs"},
	{ROUTE("POST", "/processes/{name}/start",
		 "Tells a renamed process manager where to start."),
		OPERATION(td_processes_start, start_parameters)},
	{ROUTE("POST", "/processes/{name}/pause", "Pauses a process manager that runs in workers."),
		OPERATION(td_processes_action, NULL)},
	{ROUTE("POST", "/processes/{name}/resume", "Resumes a process manager."),
		OPERATION(td_processes_action, NULL)},
	{ROUTE("POST", "/processes/{name}/skip", "Skips the event at which it has stopped."),
		OPERATION(td_processes_action, place_parameters)},
	{ROUTE("POST", "/processes/{name}/continue",
		 "Sends the commands for an event, although they differ from an earlier run's."),
		OPERATION(td_processes_action, place_parameters)},
	{ROUTE("POST", "/processes/{name}/remove",
		 "Removes a process manager that has no workers."),
		OPERATION(td_processes_action, NULL)},

	{ROUTE("GET", "/v1/timers", "Lists the timers of one entity or of all, soonest first."),
		OPERATION(td_timers_serve, timers_parameters)},
	{ROUTE("POST", "/v1/timers/clear", "Cancels one timer, or all that match."),
		OPERATION(td_timers_serve, timer_parameters)},
	{ROUTE("GET", "/v1/schedules", "Lists the schedules, with their next run times."),
		OPERATION(td_timers_serve, schedules_parameters)},
	{ROUTE("POST", "/v1/schedules/add", "Adds a schedule, or replaces the one of that name."),
		OPERATION(td_timers_add_schedule, NULL), .takes = "NewSchedule"},
	{ROUTE("POST", "/v1/schedules/pause", "Pauses a schedule."),
		OPERATION(td_timers_serve, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/resume", "Resumes a schedule at its next run time from now."),
		OPERATION(td_timers_serve, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/run", "Sends a schedule's command now."),
		OPERATION(td_timers_serve, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/remove", "Removes a schedule."),
		OPERATION(td_timers_serve, schedule_parameters)},
	{ROUTE("GET", "/v1/effects", "Lists waiting and parked effects, oldest first."),
		OPERATION(td_timers_serve, effects_parameters)},
	{ROUTE("POST", "/v1/effects/retry", "Retries parked effects."),
		OPERATION(td_timers_serve, effect_parameters)},
	{ROUTE("POST", "/v1/effects/drop",
		 "Discards parked effects, or by key also a waiting one."),
		OPERATION(td_timers_serve, effect_parameters)},
	{.handle = NULL},
};
