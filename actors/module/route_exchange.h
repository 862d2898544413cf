/*
 * route_exchange.h - collects what a route's handler asks for in one step: a call, a response or a
 * stream. It implements the troupe_http_* functions of <troupe/route.h>, as out.h implements the
 * output functions of aggregates.
 *
 * Threads: not thread-safe.
 * Memory:  strings and packed messages live in an arena that the owner provides and resets. The
 *          response text keeps its buffer until ac_exchange_done, or until the owner takes the
 *          buffer.
 * Failure: a handler that asks for two things in one step, or for nothing, has a bug, which
 *          `defect` describes.
 */
#ifndef ACTORS_MODULE_ROUTE_EXCHANGE_H
#define ACTORS_MODULE_ROUTE_EXCHANGE_H

#include <troupe/route.h>

#include "proto/json.h"
#include "runtime/base/arena.h"

enum ac_exchange_want {
	AC_EXCHANGE_NOTHING,
	AC_EXCHANGE_COMMAND,
	AC_EXCHANGE_QUERY,
	AC_EXCHANGE_VIEW,
	AC_EXCHANGE_EVENTS,
	AC_EXCHANGE_RESPONSE,
	AC_EXCHANGE_STREAM
};

struct ac_exchange_header {
	const char *name, *value;
	struct ac_exchange_header *next;
};

struct troupe_http {
	/* The owner (the HTTP server or the test kit) sets these fields. */
	const struct troupe_route *route;
	const char *const *path; /* the request's path parameters; set by ac_exchange_step */
	struct rt_arena *arena;
	/* Returns the decoded value of a query parameter, or NULL if it is absent. */
	const char *(*parameter)(void *arg, const char *name);
	/* Returns the value of a request header, or NULL if it is absent. */
	const char *(*header)(void *arg, const char *name);
	/* Returns true if the caller may send the command. NULL permits every command. */
	bool (*may_send)(void *arg, const char *type, const char *id, const char *name);
	void *arg;
	const char *caller; /* name of the caller's token; NULL if the caller has none */
	bool together_is_on;

	enum ac_exchange_want want;

	/* If `want` is COMMAND, QUERY or EVENTS, these are the target entity and the packed
	 * message. If it is VIEW, `type` names the view and `payload` is JSON. */
	const char *type, *id, *name;
	struct rt_bytes payload;
	/* True if the COMMAND is a "$Together" that troupe_http_together has built. */
	bool has_parts;
	/* The metadata of the commands, from troupe_http_metadata; `data` is NULL until then. */
	struct rt_bytes metadata;
	bool latest; /* for VIEW: the view must include all events that are committed by now */

	/* The HTTP response, if `want` is RESPONSE. */
	int status;
	const char *content_type;
	struct pr_buffer text;
	struct ac_exchange_header *headers; /* response headers, the newest first */
	uint32_t invalid;                   /* number of request fields reported as invalid */

	/* The feed to follow, if `want` is STREAM. Server-sent events are written to `text`.
	 * `event_open` is true while the last of them still lacks its ending: an id line or a blank
	 * line. */
	struct troupe_http_feed feed;
	bool event_open;

	char defect[200]; /* describes the handler's bug; empty if there is none */
};

/* Checks the name of a query parameter; call it for each parameter before the first step. Returns
 * false, and sets a 400 response that says so, if the route does not declare the name. Otherwise a
 * misspelt filter would let everything through. */
bool ac_exchange_declares(struct troupe_http *http, const char *name);
/* Resets what the last step asked for. Response headers that were already added are kept. */
void ac_exchange_begin(struct troupe_http *http);
/* Runs one step of the route's handler. If the handler has a bug, the response is a 500. */
void ac_exchange_step(struct troupe_http *http, const struct troupe_http_request *request);
/* Begins a server-sent event, up to "data: ". The caller then appends the data as one line. `name`
 * is the event's name, or NULL. */
void ac_exchange_event(struct troupe_http *http, const char *name);
void ac_exchange_done(struct troupe_http *http);

/* Sets the 400 response {"error":"validation","field":...,"message":...}. If called more than once,
 * it also lists all invalid fields in "fields". The code that runs the route calls it for fields
 * that the body lacks; handlers call it through troupe_http_invalid. */
void ac_exchange_invalid(struct troupe_http *http, const char *field, const char *message);

#endif
