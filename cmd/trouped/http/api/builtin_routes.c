/* builtin_routes.c - the table of the daemon's own HTTP routes, with their parameters and
 * descriptions. */
#include "cmd/trouped/http/api/builtin_routes.h"

#include "cmd/trouped/http/metrics.h"
#include "cmd/trouped/http/route_groups.h"

static const struct troupe_http_field events_parameters[] = {
	{"from", "sequence number of the first event; 1 when it is not given"},
	{"limit", "events at most"},
	{"wait", "how long to wait when there is none yet, up to 25s; a bare number is ms"},
	{0},
};
static const struct troupe_http_field feed_parameters[] = {
	{"position", "where to go on, as the last page said; \"end\": from now on; else from the "
		     "beginning"},
	{"type", "of one aggregate only"},
	{"id", "of one entity of that type only"},
	{"tag", "events with this tag only"},
	{"limit", "events at most"},
	{"wait", "how long to wait when there is none yet, up to 25s; a bare number is ms"},
	{"announce",
		"of a stream: \"true\" for the event caught-up when all that there was is told"},
	{0},
};
static const struct troupe_http_field state_parameters[] = {
	{"at", "after the event with this sequence number"},
	{"time", "after the last event of this time or before, such as 2024-05-17T09:30:00Z"},
	{0},
};
static const struct troupe_http_field find_parameters[] = {
	{"id", "the beginning of an id"},
	{"text", "words that one event says; then events are found, the newest first"},
	{"type", "of one aggregate only"},
	{"limit", "hits at most, up to 100; 20 when it is not given"},
	{"after", "where to go on: `next` of the last answer"},
	{0},
};
#define DATABASE                                                          \
	{                                                                 \
		"database", "of a projection whose workers write several" \
	}
static const struct troupe_http_field database_parameters[] = {
	DATABASE,
	{0},
};
static const struct troupe_http_field parked_parameters[] = {
	{"limit", "events at most; 100 when it is not given"},
	DATABASE,
	{0},
};
static const struct troupe_http_field reset_parameters[] = {
	{"to", "\"beginning\", \"end\" or a position"},
	{"time", "instead: the first event of this time or later, such as 2024-05-17T09:30:00Z"},
	{"clear",
		"whether the tables are emptied first; \"true\" for the beginning, else \"false\""},
	{0},
};
static const struct troupe_http_field which_parameters[] = {
	{"event", "SHARD:OFFSET:INDEX of one, or \"all\""},
	DATABASE,
	{0},
};
static const struct troupe_http_field place_parameters[] = {
	{"event", "SHARD:OFFSET of the event"},
	{0},
};
#define PAGING                                                            \
	{"limit", "items at most, up to 1000; 100 when it is not given"}, \
	{                                                                 \
		"after", "where to go on: `next` of the last answer"      \
	}
static const struct troupe_http_field timers_parameters[] = {
	{"entity", "TYPE/ID: of this one only"},
	{"type", "of this aggregate type only"},
	{"name", "of this name only"},
	{"state", "\"failing\": only those whose command does not get through"},
	{"due", "only those that are due so soon, such as 90s or 1h, or overdue"},
	PAGING,
	{0},
};
static const struct troupe_http_field timer_parameters[] = {
	{"entity", "TYPE/ID"},
	{"name", "of its timer"},
	{"all", "\"true\": every timer that matches entity, name, type, state and due"},
	{"type", "with all: of this aggregate type only"},
	{"state", "with all: \"failing\" for only those"},
	{"due", "with all: only those that are due so soon, or overdue"},
	{"until", "while the answer says `more`: `nowMs` of the first answer"},
	{0},
};
static const struct troupe_http_field schedules_parameters[] = {
	{"name", "this one only"},
	{"times", "how many next times of each, up to 100; 1 when it is not given"},
	PAGING,
	{0},
};
static const struct troupe_http_field schedule_parameters[] = {
	{"name", "of the schedule"},
	{0},
};
static const struct troupe_http_field effects_parameters[] = {
	{"state", "\"waiting\" or \"parked\"; both when it is not given"},
	{"destination", "HOST:PORT: for this one only"},
	{"entity", "TYPE/ID: of this one only"},
	{"key", "this one only"},
	PAGING,
	{0},
};
static const struct troupe_http_field effect_parameters[] = {
	{"key", "of one effect"},
	{"destination", "instead: all that are parked for this HOST:PORT"},
	{"all", "instead: \"true\" for all that are parked"},
	{"until", "while there is `more`: `nowMs` of the first answer"},
	{0},
};

#define ROUTE(verb, where, what) \
	.route.method = (verb), .route.path = (where), .route.about = (what)
#define HEALTH     .any_parameters = true, .open = true
#define SESSION    .group = TD_GROUP_PAGES, .open = true
#define V1         .group = TD_GROUP_V1
#define OPERATIONS .group = TD_GROUP_OPERATIONS
#define TIMERS(serve, list) \
	.handle = (serve), OPERATIONS, .yields = true, .route.parameters = (list)
#define PROCESSES(list) \
	.handle = td_processes_action, OPERATIONS, .yields = true, .route.parameters = (list)

const struct td_builtin_route td_builtin_routes[] = {
	{ROUTE("GET", "/openapi.json", "All routes, for programs."), .handle = td_openapi_show,
		.any_parameters = true},
	{ROUTE("GET", "/health/started", "200 from when the node is open."),
		.handle = td_health_started, HEALTH},
	{ROUTE("GET", "/health/live", "200 unless only a restart helps."), .handle = td_health_live,
		HEALTH},
	{ROUTE("GET", "/health/ready",
		 "200 while this node does all that it is for, else 503 and why."),
		.handle = td_health_ready, HEALTH},
	{ROUTE("GET", TD_LOGIN_PATH, "Who calls, and what they may do."), .handle = td_login_show,
		SESSION},
	{ROUTE("POST", TD_LOGIN_PATH, "Signs in: the token becomes the cookie of the pages."),
		.handle = td_login_begin, SESSION},
	{ROUTE("DELETE", TD_LOGIN_PATH, "Signs out."), .handle = td_login_end, SESSION},
	{ROUTE("POST", "/v1/{type}/{id}/{name}",
		 "Any command of any aggregate; the body has its fields."),
		.handle = td_v1_command, V1, .gives = "Accepted", .takes_fields = true},
	{ROUTE("GET", "/v1/{type}/{id}/{name}",
		 "Any query of any aggregate; the parameters are its fields."),
		.handle = td_v1_query, V1, .any_parameters = true},
	{ROUTE("GET", "/v1/{type}/{id}/events", "The events of an entity."), .handle = td_v1_events,
		V1, .gives = "Events", .route.parameters = events_parameters},
	{ROUTE("GET", "/v1/{type}/{id}", "The state of an entity, now or as it was."),
		.handle = td_v1_state, V1, .yields = true, .route.parameters = state_parameters},
	{ROUTE("GET", "/v1/find", "Entities by their ids, or by what their events say."),
		.handle = td_v1_find, V1, .yields = true, .route.parameters = find_parameters},
	{ROUTE("GET", "/v1/feed", "The events of all entities; as server-sent events too."),
		.handle = td_v1_feed, V1, .gives = "Events", .route.parameters = feed_parameters},
	{ROUTE("GET", "/v1/views/{view}/{query}",
		 "Any query of any view; the parameters are its own."),
		.handle = td_v1_view, V1, .gives = "Rows", .any_parameters = true},
	{ROUTE("GET", "/v1/cluster", "The nodes, and where each shard is."),
		.handle = td_v1_cluster, OPERATIONS},
	{ROUTE("GET", "/v1/status", "Numbers of this node and its views."), .handle = td_v1_status,
		OPERATIONS},
	{ROUTE("GET", "/v1/history", "The last hour of this node, for charts."),
		.handle = td_http_metrics_serve_history, OPERATIONS, .yields = true},
	{ROUTE("GET", "/metrics", "Numbers of this node for Prometheus and its kin, as text."),
		.handle = td_http_metrics_serve, OPERATIONS, .any_parameters = true,
		.yields = true},
	{ROUTE("GET", "/models", "The read models of this node, and how they stand."),
		.handle = td_projections_list, OPERATIONS},
	{ROUTE("POST", "/models/{name}/pause", "Holds a read model where it is."),
		.handle = td_projections_pause, OPERATIONS,
		.route.parameters = database_parameters},
	{ROUTE("POST", "/models/{name}/resume", "Lets it go on."), .handle = td_projections_resume,
		OPERATIONS, .route.parameters = database_parameters},
	{ROUTE("POST", "/models/{name}/rebuild",
		 "Builds it anew beside the one that answers, which it replaces then."),
		.handle = td_projections_rebuild, OPERATIONS,
		.route.parameters = database_parameters},
	{ROUTE("POST", "/models/{name}/abort", "Ends a rebuild; the view stays as it is."),
		.handle = td_projections_action, OPERATIONS, .yields = true,
		.route.parameters = database_parameters},
	{ROUTE("POST", "/models/{name}/swap-back",
		 "Puts the view from before the last rebuild in place."),
		.handle = td_projections_action, OPERATIONS, .yields = true},
	{ROUTE("POST", "/models/{name}/skip",
		 "Parks the event that it has stopped at, and goes on."),
		.handle = td_projections_action, OPERATIONS, .yields = true,
		.route.parameters = database_parameters},
	{ROUTE("POST", "/models/{name}/reset", "Lets it go on from elsewhere."),
		.handle = td_projections_reset, OPERATIONS, .yields = true,
		.route.parameters = reset_parameters},
	{ROUTE("GET", "/models/{name}/parked", "Events that could not be applied."),
		.handle = td_projections_parked, OPERATIONS, .yields = true,
		.route.parameters = parked_parameters},
	{ROUTE("POST", "/models/{name}/redrive", "Applies parked events now."),
		.handle = td_projections_parked_action, OPERATIONS, .yields = true,
		.route.parameters = which_parameters},
	{ROUTE("POST", "/models/{name}/drop", "Forgets parked events."),
		.handle = td_projections_parked_action, OPERATIONS, .yields = true,
		.route.parameters = which_parameters},
	{ROUTE("POST", "/models/{name}/remove", "Forgets a projection whose workers have gone."),
		.handle = td_projections_action, OPERATIONS, .yields = true,
		.route.parameters = database_parameters},
	{ROUTE("POST", "/processes/{name}/pause", "Gives a process manager of workers no events."),
		PROCESSES(NULL)},
	{ROUTE("POST", "/processes/{name}/resume", "Lets it go on."), PROCESSES(NULL)},
	{ROUTE("POST", "/processes/{name}/skip", "Leaves out the event that it has stopped at."),
		PROCESSES(place_parameters)},
	{ROUTE("POST", "/processes/{name}/continue",
		 "Lets a run that differs from an earlier one send its new commands."),
		PROCESSES(place_parameters)},
	{ROUTE("POST", "/processes/{name}/remove",
		 "Forgets a process manager whose workers have gone."),
		PROCESSES(NULL)},
	{ROUTE("GET", "/v1/projections", "All about the projections of workers and of this node."),
		.handle = td_projections_status, OPERATIONS, .yields = true},
	{ROUTE("GET", "/v1/timers", "The timers of an entity, or of all, the soonest first."),
		TIMERS(td_timers_serve, timers_parameters)},
	{ROUTE("POST", "/v1/timers/clear", "Ends a timer, or many."),
		TIMERS(td_timers_serve, timer_parameters)},
	{ROUTE("GET", "/v1/schedules", "The schedules, with their next times."),
		TIMERS(td_timers_serve_schedules, schedules_parameters)},
	{ROUTE("POST", "/v1/schedules/add", "Adds a schedule, or replaces the one of that name."),
		TIMERS(td_timers_add_schedule, NULL), .takes = "NewSchedule"},
	{ROUTE("POST", "/v1/schedules/pause", "Lets a schedule send nothing."),
		TIMERS(td_timers_serve_schedules, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/resume", "Lets it go on with its first time from now."),
		TIMERS(td_timers_serve_schedules, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/run", "Sends its command now."),
		TIMERS(td_timers_serve_schedules, schedule_parameters)},
	{ROUTE("POST", "/v1/schedules/remove", "Ends a schedule."),
		TIMERS(td_timers_serve_schedules, schedule_parameters)},
	{ROUTE("GET", "/v1/effects", "The effects that wait or are parked, the oldest first."),
		TIMERS(td_timers_serve_effects, effects_parameters)},
	{ROUTE("POST", "/v1/effects/retry", "Sends parked effects again."),
		TIMERS(td_timers_serve_effects, effect_parameters)},
	{ROUTE("POST", "/v1/effects/drop",
		 "Forgets parked effects; by its key also one that waits."),
		TIMERS(td_timers_serve_effects, effect_parameters)},
	{ROUTE("GET", "/admin/consumers", "How much of the log each view has read."),
		.handle = td_projections_consumers, OPERATIONS},
	{ROUTE("POST", "/admin/views/{name}/rebuild", "The same as for a model of that name."),
		.handle = td_projections_rebuild, OPERATIONS},
	{ROUTE("POST", "/admin/rebuild", "Builds all views anew."),
		.handle = td_projections_rebuild_all, OPERATIONS},
	{.handle = NULL},
};
