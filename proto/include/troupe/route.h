/*
 * route.h - what the author of an HTTP interface writes: routes as data, and for each one a pure
 * function that turns a request into calls and their answers into a response.
 *
 * `handle` runs first with step 0. It makes one call (troupe_http_command, _query, _view) and runs
 * again with step 1 and the answer of that call, and so on, until it responds; what it has to
 * remember between steps it puts into `keep`. Answers that no business rule gave never reach it:
 * the gateway turns busy, unavailable, unknown and timeout into 503 and 504 by itself. Calls are
 * made with the rights of the caller's token; one that it lacks the right for ends with 403.
 *
 * A repeated Idempotency-Key gives the same uuid and the same command ids, so a repeated request
 * has its effect once and gets the first answer again.
 *
 * Threads: any, one at a time for each request.
 * Memory:  all that is passed in is borrowed for the call of handle; all that is passed out is
 *          copied.
 *
 * This header includes nothing of Troupe and is installed as <troupe/route.h>.
 */
#ifndef TROUPE_ROUTE_H
#define TROUPE_ROUTE_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TROUPE_HTTP_KEEP 256u

struct troupe_http_answer {
	bool refused;                    /* by the aggregate; false: done, or answered */
	bool found;                      /* false: no such entity (queries) */
	const char *error;               /* why it was refused; "" else */
	const ProtobufCMessage *message; /* reply of a command or query, all defaults where a
					    refusal gave none; NULL: not found, or there is no reply
					    of this command */
	const char *json;                /* answer of a view, ends with NUL; NULL: none */
	size_t json_size;
	uint64_t seq; /* of the entity after the command, or as queried */
	uint32_t events;
	bool repeated;
};

struct troupe_http_request {
	const char *const *path; /* what stood for each {name} of the path, in order, decoded */
	const ProtobufCMessage *body;     /* of the route's body; NULL when that is NULL */
	const char *uuid;                 /* new for each request; lower case, with hyphens */
	uint64_t time_ms;                 /* Unix milliseconds when it came */
	uint32_t step;                    /* calls made so far */
	struct troupe_http_answer answer; /* of the last one; zeros in step 0 */
	void *keep; /* TROUPE_HTTP_KEEP bytes, zero at first, kept between steps, aligned */
};

struct troupe_http;

/* A parameter behind the ?, decoded; NULL: it was not given. Only those that the route declares. */
const char *troupe_http_parameter(struct troupe_http *http, const char *name);

/* A header of the request, in any letter case; NULL: there is none. A proxy in front may put the
 * name of the user there. Tokens of Troupe are left out, and so is the cookie of its pages. */
const char *troupe_http_request_header(struct troupe_http *http, const char *name);

/* The name of the caller's token; NULL: there is none, on a node that requires none. */
const char *troupe_http_caller(struct troupe_http *http);

/* The parameter as a number from least to most. Not given: *number stays as it is. False: it is no
 * such number, and the response says so. */
bool troupe_http_number(
	struct troupe_http *http, const char *name, int64_t least, int64_t most, int64_t *number);

/* ---- calls; one a step ---- */
void troupe_http_command(struct troupe_http *http, const char *type, const char *id,
	const char *name, const ProtobufCMessage *command);
void troupe_http_query(struct troupe_http *http, const char *type, const char *id, const char *name,
	const ProtobufCMessage *query);
/* A query of a projection or model; parameters: a JSON object, or NULL. */
void troupe_http_view(
	struct troupe_http *http, const char *view, const char *query, const char *parameters);
/* The same; the fields of the message are the parameters. */
void troupe_http_ask(struct troupe_http *http, const char *view, const char *query,
	const ProtobufCMessage *parameters);
/* The same with what the request says: what stands in the path and the parameters that the route
 * declares, by their names. */
void troupe_http_forward(struct troupe_http *http, const char *view, const char *query);

/* ---- the response ---- */
/* A page of the entity's events, as /v1/{type}/{id}/events shows it: handle does not run again.
 * from_seq and limit: 0 for all. */
void troupe_http_events(struct troupe_http *http, const char *type, const char *id,
	uint64_t from_seq, uint32_t limit);
void troupe_http_header(struct troupe_http *http, const char *name, const char *value);
void troupe_http_respond(struct troupe_http *http, int status, const ProtobufCMessage *body);
/* JSON text, or with another type than NULL something else. */
void troupe_http_respond_text(
	struct troupe_http *http, int status, const char *type, const char *text, size_t size);
/* The answer of a view, with 200: its only row without nulls, or 404 with `missing`. Before it says
 * so the view is asked once more, when it has all that is committed by now: a client that was told of
 * something finds it. */
void troupe_http_respond_row(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *missing);
/* The answer of a view, with 200: {name: [row...]}. */
void troupe_http_respond_rows(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *name);
/* {"error": text} */
void troupe_http_fail(struct troupe_http *http, int status, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* 400 {"error":"validation","field":field,"message":text} */
void troupe_http_invalid(struct troupe_http *http, const char *field, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* ---- server-sent events ---- */
struct troupe_view_event; /* projection.h */
struct troupe_http_feed {
	const char *type, *id, *tag; /* NULL: all */
	/* Sends something about the event with troupe_http_event, or nothing. NULL: no more. */
	void (*show)(struct troupe_http *http, const struct troupe_view_event *event);
};
/* The response becomes a stream that follows the feed from now on, or from Last-Event-ID. */
void troupe_http_stream(struct troupe_http *http, const struct troupe_http_feed *feed);
void troupe_http_event(struct troupe_http *http, const char *name, const ProtobufCMessage *data);

/* ---- declarations ---- */
struct troupe_http_field {
	const char *name; /* NULL ends the list */
	const char *about;
};
struct troupe_route {
	const char *method; /* "GET", "POST", "PUT", "DELETE"; NULL ends the table */
	const char *path;   /* "/accounts/{id}/deposits" */
	const char *about;  /* one sentence, for the OpenAPI document */
	const ProtobufCMessageDescriptor *body;     /* JSON that it takes; NULL: none */
	const ProtobufCMessageDescriptor *response; /* JSON that it gives; NULL: see about */
	const struct troupe_http_field *parameters; /* behind the ?; NULL: none */
	void (*handle)(const struct troupe_http_request *request, struct troupe_http *http);
};

#ifdef __cplusplus
}
#endif

#endif
