#include "cmd/trouped/gateway/natives.h"

static const struct troupe_http_field events_parameters[] = {
	{"from", "sequence number of the first event; 1 when it is not given"},
	{"limit", "events at most"},
	{"wait", "milliseconds to wait when there is none yet, up to 25000"},
	{0},
};
static const struct troupe_http_field feed_parameters[] = {
	{"position", "where to go on, as the last page said; \"end\": from now on; else from the "
		     "beginning"},
	{"type", "of one aggregate only"},
	{"id", "of one entity of that type only"},
	{"tag", "events with this tag only"},
	{"limit", "events at most"},
	{"wait", "milliseconds to wait when there is none yet, up to 25000"},
	{"announce",
		"of a stream: \"true\" for the event caught-up when all that there was is told"},
	{0},
};

#define NATIVE(method, path, about, handle)                                                       \
	{                                                                                         \
		{(method), (path), (about), NULL, NULL, NULL, NULL}, (handle), NULL, false, false \
	}
/* With parameters that are not listed here. */
#define NATIVE_ANY(method, path, about, gives, handle)                                        \
	{                                                                                     \
		{(method), (path), (about), NULL, NULL, NULL, NULL}, (handle), (gives), true, \
			false                                                                 \
	}
const struct td_native td_natives[] = {
	NATIVE_ANY("GET", "/openapi.json", "All routes, for programs.", NULL, td_openapi_show),
	NATIVE_ANY("GET", "/health/started", "200 from when the node is open.", NULL,
		td_health_started),
	NATIVE_ANY("GET", "/health/live", "200 unless only a restart helps.", NULL, td_health_live),
	NATIVE_ANY("GET", "/health/ready",
		"200 while this node does all that it is for, else 503 and why.", NULL,
		td_health_ready),
	{{"POST", "/v1/{type}/{id}/{name}",
		 "Any command of any aggregate; the body has its fields.", NULL, NULL, NULL, NULL},
		td_v1_command, "Accepted", false, true},
	NATIVE_ANY("GET", "/v1/{type}/{id}/{name}",
		"Any query of any aggregate; the parameters are its fields.", NULL, td_v1_query),
	{{"GET", "/v1/{type}/{id}/events", "The events of an entity.", NULL, NULL,
		 events_parameters, NULL},
		td_v1_events, "Events", false, false},
	{{"GET", "/v1/feed", "The events of all entities; as server-sent events too.", NULL, NULL,
		 feed_parameters, NULL},
		td_v1_feed, "Events", false, false},
	NATIVE_ANY("GET", "/v1/views/{view}/{query}",
		"Any query of any view; the parameters are its own.", "Rows", td_v1_view),
	NATIVE("GET", "/v1/cluster", "The nodes, and where each shard is.", td_v1_cluster),
	NATIVE("GET", "/v1/status", "Numbers of this node and its views.", td_v1_status),
	NATIVE("GET", "/models", "The read models of this node, and how they stand.",
		td_models_list),
	NATIVE("POST", "/models/{name}/pause", "Holds a read model where it is.", td_models_pause),
	NATIVE("POST", "/models/{name}/resume", "Lets it go on.", td_models_resume),
	NATIVE("POST", "/models/{name}/rebuild",
		"Builds it anew beside the one that answers, which it replaces then.",
		td_models_rebuild),
	NATIVE("GET", "/admin/consumers", "How much of the log each view has read.",
		td_models_consumers),
	NATIVE("POST", "/admin/views/{name}/rebuild", "The same as for a model of that name.",
		td_models_rebuild),
	NATIVE("POST", "/admin/rebuild", "Builds all views anew.", td_models_rebuild_all),
	{{0}, NULL, NULL, false, false},
};
