/*
 * route.h - the interface for writing HTTP routes. Routes are declared as data, and each has a pure
 * function that turns a request into calls, and their results into an HTTP response.
 *
 * `handle` first runs with step 0. It makes one call (troupe_http_command, _together, _query or
 * _view) and returns. It then runs again with step 1 and the result of that call, and so on until
 * it responds. State that must last between steps goes into `keep`.
 *
 * `handle` sees business results only: the node's HTTP server itself turns BUSY, UNAVAILABLE,
 * UNKNOWN and TIMEOUT into 503 or 504. Calls are made with the permissions of the caller's token,
 * and a call that the token does not permit ends the request with 403.
 *
 * Requests with the same Idempotency-Key get the same uuid and the same command ids, so a retried
 * request takes effect once and gets the first response again.
 *
 * Threads: any thread may run handle, but only one at a time for each request.
 * Memory:  all arguments of handle are borrowed for the call. All that handle passes to the
 *          functions below is copied.
 *
 * This header includes no other Troupe header, and is installed as <troupe/route.h>.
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

/* The result of the call that the previous step made. */
struct troupe_http_answer {
	bool refused;      /* true if the aggregate refused the call */
	bool found;        /* false if the queried entity does not exist */
	const char *error; /* the reason for the refusal; "" if there was none */
	/* The reply to a command or query. After a refusal without a reply, all its fields have
	 * their defaults. NULL if the entity was not found, or the command has no reply type. */
	const ProtobufCMessage *message;
	/* The result of a view query as NUL-terminated JSON; NULL for other calls. */
	const char *json;
	size_t json_size;
	/* The entity's sequence number after the command, or at the time of the query. */
	uint64_t seq;
	uint32_t events;
	bool repeated;
};

struct troupe_http_request {
	/* The URL-decoded value of each {name} in the route's path, in order. */
	const char *const *path;
	/* The decoded request body; NULL if the route declares no body. */
	const ProtobufCMessage *body;
	/* A UUID generated for this request, in lower case with hyphens. */
	const char *uuid;
	uint64_t time_ms;                 /* when the request arrived, in Unix milliseconds */
	uint32_t step;                    /* number of calls made so far */
	struct troupe_http_answer answer; /* result of the last call; all zero in step 0 */
	/* Scratch memory that lasts between steps: TROUPE_HTTP_KEEP aligned bytes, initially
	 * zero. */
	void *keep;
	/* After troupe_http_together was accepted: the result of each part, in the order given.
	 * Otherwise NULL. `answer` is then the first part's result, with the events of all parts
	 * counted. */
	const struct troupe_http_answer *parts;
	/* After troupe_http_together was refused: the index of the refused part, which `answer`
	 * describes. Otherwise 0. */
	size_t refused_part;
};

struct troupe_http;
struct troupe_part; /* defined in aggregate.h */

/* Returns a URL-decoded query string parameter, or NULL if the request does not have it. Only
 * parameters that the route declares can be read. */
const char *troupe_http_parameter(struct troupe_http *http, const char *name);

/* Returns a request header, matched case-insensitively, or NULL if there is none. A reverse proxy
 * may pass the user's name this way. Troupe tokens and the cookie of Troupe's web pages are
 * hidden. */
const char *troupe_http_request_header(struct troupe_http *http, const char *name);

/* Returns the name of the caller's token, or NULL if the caller has no token, on a node that does
 * not require one. */
const char *troupe_http_caller(struct troupe_http *http);

/* Returns true if the caller's token permits this command. The test kit permits every command. */
bool troupe_http_may_send(
	struct troupe_http *http, const char *type, const char *id, const char *name);

/* Parses a query string parameter into *number, which must lie between least and most. If the
 * parameter is absent, *number is unchanged. Returns false, and sets an error response, if the
 * value is not a number in that range. */
bool troupe_http_number(
	struct troupe_http *http, const char *name, int64_t least, int64_t most, int64_t *number);

/* Sets the metadata of this request's commands, in place of its header Troupe-Metadata. `metadata`
 * is a list such as TROUPE_METADATA("user", name) of <troupe/metadata.h>, or NULL for none. A
 * command with invalid metadata ends the request with 400 or 413. */
void troupe_http_metadata(struct troupe_http *http, const char *const *metadata);

/* ---- calls: each step makes at most one ---- */
void troupe_http_command(struct troupe_http *http, const char *type, const char *id,
	const char *name, const ProtobufCMessage *command);
/* Sends 2 to 8 commands as a transaction: all take effect, or none. If they are the request's first
 * commands, If-Match and If-None-Match apply to parts[0]. */
void troupe_http_together(struct troupe_http *http, const struct troupe_part *parts, size_t count);
/* Returns false if the store is from before version 0.13.0, and `troupe cluster upgrade` has not
 * been run since. troupe_http_together then ends the request with 400. This check does not count as
 * the step's call. */
bool troupe_http_together_is_on(struct troupe_http *http);
void troupe_http_query(struct troupe_http *http, const char *type, const char *id, const char *name,
	const ProtobufCMessage *query);
/* Calls a query of a projection or read model. parameters is a JSON object or NULL. */
void troupe_http_view(
	struct troupe_http *http, const char *view, const char *query, const char *parameters);
/* Like troupe_http_view, with the fields of a protobuf message as the parameters. */
void troupe_http_ask(struct troupe_http *http, const char *view, const char *query,
	const ProtobufCMessage *parameters);
/* Like troupe_http_view, with the parameters taken by name from the request: the {name} parts of
 * the path, and the query string parameters that the route declares. */
void troupe_http_forward(struct troupe_http *http, const char *view, const char *query);

/* ---- the response ---- */
/* Responds with a page of the entity's events, in the format of /v1/{type}/{id}/events. handle does
 * not run again. Pass 0 for from_seq and limit to get all events. */
void troupe_http_events(struct troupe_http *http, const char *type, const char *id,
	uint64_t from_seq, uint32_t limit);
void troupe_http_header(struct troupe_http *http, const char *name, const char *value);
void troupe_http_respond(struct troupe_http *http, int status, const ProtobufCMessage *body);
/* Responds with `text` as the body. `type` is the Content-Type; NULL means JSON. */
void troupe_http_respond_text(
	struct troupe_http *http, int status, const char *type, const char *text, size_t size);
/* Responds with 200 and the first row of a view's result, leaving out null columns. If there is no
 * row, responds with 404 and the text `missing`. Before a 404 the view is queried once more, after
 * it has caught up with all that is committed, so a client always finds what was acknowledged to
 * it. */
void troupe_http_respond_row(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *missing);
/* Responds with 200 and all rows of a view's result, as {name: [row...]}. */
void troupe_http_respond_rows(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *name);
/* Responds with `status` and the body {"error": text}. */
void troupe_http_fail(struct troupe_http *http, int status, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Responds with 400 and the body {"error":"validation","field":field,"message":text}. */
void troupe_http_invalid(struct troupe_http *http, const char *field, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* ---- server-sent events ---- */
struct troupe_view_event; /* defined in projection.h */
struct troupe_http_feed {
	/* Filters by aggregate type, entity id and tag. A NULL filter matches all events. */
	const char *type, *id, *tag;
	/* Called for each matching event. It may send a server-sent event with troupe_http_event,
	 * or nothing. If NULL, the node sends each event itself, as JSON. */
	void (*show)(struct troupe_http *http, const struct troupe_view_event *event);
};
/* Turns the response into a stream of server-sent events. The stream follows the event feed from
 * now on, or resumes at the request's Last-Event-ID. */
void troupe_http_stream(struct troupe_http *http, const struct troupe_http_feed *feed);
void troupe_http_event(struct troupe_http *http, const char *name, const ProtobufCMessage *data);

/* ---- declarations ---- */
struct troupe_http_field {
	const char *name; /* the parameter's name; NULL ends the list */
	const char *about;
};
struct troupe_route {
	const char *method; /* "GET", "POST", "PUT" or "DELETE"; NULL ends the table */
	const char *path;   /* the path pattern, such as "/accounts/{id}/deposits" */
	const char *about;  /* a description in one sentence, for the OpenAPI document */
	/* Message type of the JSON request body; NULL if there is no body. */
	const ProtobufCMessageDescriptor *body;
	/* Message type of the JSON response; NULL if `about` describes the response instead. */
	const ProtobufCMessageDescriptor *response;
	/* The route's query string parameters; NULL if there are none. */
	const struct troupe_http_field *parameters;
	void (*handle)(const struct troupe_http_request *request, struct troupe_http *http);
};

#ifdef __cplusplus
}
#endif

#endif
