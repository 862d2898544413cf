/*
 * exchange.h - what the handle of a route asked for in one step: the other side of the
 * troupe_http_* functions of route.h, as out.h is of the aggregate's.
 *
 * Threads: one at a time.
 * Memory:  strings and packed messages lie in the arena that the owner gives and resets; the text
 *          of the response keeps its buffer until done or until the owner takes it.
 * Failure: a handle that asks for two things or for nothing has a defect: `defect` says what.
 */
#ifndef ACTORS_CONTRACT_EXCHANGE_H
#define ACTORS_CONTRACT_EXCHANGE_H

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
	/* Set by the owner. */
	const struct troupe_route *route;
	const char *const *path; /* of the request; set by step */
	struct rt_arena *arena;
	const char *(*parameter)(void *arg, const char *name); /* decoded; NULL: not given */
	const char *(*header)(void *arg, const char *name);    /* of the request; NULL: not given */
	void *arg;
	const char *caller; /* the name of its token; NULL: it has none */

	enum ac_exchange_want want;

	/* COMMAND, QUERY, EVENTS: an entity and a packed message. VIEW: type is the view, payload
	 * JSON. */
	const char *type, *id, *name;
	struct rt_bytes payload;
	bool latest; /* VIEW: it must have all that is committed by now */

	/* RESPONSE */
	int status;
	const char *content_type;
	struct pr_buffer text;
	struct ac_exchange_header *headers; /* the newest first */
	uint32_t invalid;                   /* fields that were said to be */

	/* STREAM: events are written to text; the last one is open until an id or a blank line. */
	struct troupe_http_feed feed;
	bool event_open;

	char defect[200]; /* "": none */
};

/* For each name that stands behind the ?, before the first step. False: the route does not declare
 * it, and the response is 400 and says so; a misspelt filter would let everything through. */
bool ac_exchange_declares(struct troupe_http *http, const char *name);
/* Forgets the last step, but not what the response was given already: its headers. */
void ac_exchange_begin(struct troupe_http *http);
/* Runs one step of the handle; a defect becomes a response with 500. */
void ac_exchange_step(struct troupe_http *http, const struct troupe_http_request *request);
/* Begins an event of a stream, up to its data, which are one line; name NULL: none. */
void ac_exchange_event(struct troupe_http *http, const char *name);
void ac_exchange_done(struct troupe_http *http);

/* {"error":"validation","field":...,"message":...} with 400; more than one are listed in "fields"
 * too. The owner calls it for what the body lacks, handles through troupe_http_invalid. */
void ac_exchange_invalid(struct troupe_http *http, const char *field, const char *message);

#endif
