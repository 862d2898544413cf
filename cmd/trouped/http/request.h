/*
 * request.h - the life cycle of one HTTP request: its body, the steps of its handler, and its
 * response.
 *
 *   READING --body complete--> WORKING --call--> CALLING --result--> WORKING ... --> ANSWERED
 *
 * While a request is CALLING, its connection is not read and has no timeout, and both stay
 * allocated even if the connection closes.
 *
 * Threads: the thread of the request's connection, which may move while the request is in flight.
 *          `call` and the calls of `batch` belong to the node while the request is CALLING.
 * Memory:  everything that lives as long as the request is in its arena. Request structs are
 *          reused.
 */
#ifndef CMD_TROUPED_HTTP_REQUEST_H
#define CMD_TROUPED_HTTP_REQUEST_H

#include "actors/call/call.h"
#include "actors/module/route_exchange.h"
#include "cmd/trouped/auth/fair_share.h"
#include "cmd/trouped/http/authentication.h"
#include "cmd/trouped/http/cors.h"
#include "cmd/trouped/http/parser.h"
#include "cmd/trouped/http/position_header.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/router.h"
#include "cmd/trouped/traces/traces.h"
#include "runtime/sched/thread.h"

#define TD_BODY_MAX         (512u * 1024u) /* the largest JSON body */
/* How much of an oversized body is read and discarded, so that the client can receive the 413. */
#define TD_DRAIN_MAX        (8u * 1024u * 1024u)
#define TD_DEADLINE_MS      30000u /* the timeout of one call */
/* How long a request waits for the events that X-Position names. */
#define TD_POSITION_WAIT_MS 2000u
/* Buffers up to this size are kept when a request struct is reused. */
#define TD_TEXT_KEPT        4096u
#define TD_UUID_CHARS       37u

struct td_http_conn;
struct td_http_server;
struct td_files;
struct td_sse;
struct z_stream_s;

enum td_request_state {
	TD_READING,
	TD_WORKING,
	TD_CALLING,
	TD_ANSWERED
};

/* The body of a request as it is received (body.c). */
struct td_body {
	struct pr_buffer text;
	size_t held; /* this body's part of server->body_bytes */
	/* The token whose fair share `held` and `files` count against, or NULL. */
	struct td_principal *owner;
	uint64_t size; /* bytes received, whether kept or not */
	/* The decompressor; NULL if the body is not compressed. */
	struct z_stream_s *gzip;
	/* The decompressor has reached the end of a gzip member. */
	bool unpacked;
	bool too_large; /* Further bytes are counted but discarded. */
	/* If not NULL, the body goes to these files instead of `text`. */
	struct td_files *files;
};

/* The positions that X-Position and X-Depends-On name, resolved by position_lookup.c. Each is empty
 * if its header is absent. */
struct td_request_positions {
	struct rt_bytes must_see, depends_on;
	/* the one of the two headers that is being resolved, or NULL */
	struct td_position *looking;
	/* The caller lacks the permission to learn whether the event being looked up exists, so the
	 * lookup neither waits for it nor reports it as missing. */
	bool blind;
	uint32_t lookups; /* the number of events looked up so far */
	/* The call in flight asks where the feed ends now. The view must catch up to that position
	 * before it is queried. */
	bool seeks_end;
};

struct td_request_trace {
	struct pr_trace trace; /* passed on with the request's calls */
	struct td_span span;
	bool spans; /* the request is sampled, so `span` has begun */
	bool tls;
};

/* The calls that a request makes at the same time; see td_http_submit_batch. */
struct td_request_batch {
	struct ac_call *calls;
	uint32_t count; /* 0 unless the request has submitted a batch */
	_Atomic uint32_t in_flight;
};

struct td_request {
	struct td_request *next; /* in the free list */
	struct td_http_server *server;
	struct td_http_conn *conn;
	enum td_request_state state;
	/* The request's route is known, and the request waits for its connection to move from a
	 * shard thread to the accept loop's thread. */
	bool moves;
	/* The request waits for events, and counts against the limit on event streams. */
	bool waits;
	/* The token whose fair share the stream counts against, or NULL. */
	struct td_principal *stream_owner;

	/* When the header arrived and when the last call was made, for the metrics; 0 once
	 * counted. */
	uint64_t began_ns, called_ns;

	struct td_parser head;
	const char *path; /* percent-encoded, without scheme and host */
	struct td_route_match match;
	struct td_http_identity identity;
	struct td_cors cors;
	struct rt_arena arena;
	struct td_body body;

	struct troupe_http http;
	struct troupe_http_request in; /* the input of the route's handler */
	_Alignas(max_align_t) uint8_t keep[TROUPE_HTTP_KEEP];
	char uuid[TD_UUID_CHARS];
	/* The id of the request's current command: the 16 bytes of `uuid`, and one byte with the
	 * handler's step number. */
	uint8_t command_id[17];

	struct ac_call call;
	struct td_request_batch batch;
	struct rt_post post; /* carries the completed call to the connection's thread */
	struct td_preconditions preconditions;
	/* A hash of the request's content, to detect an Idempotency-Key that is reused for
	 * different content. 0 if no hash was computed, or if the target entity detects such reuse
	 * itself. */
	uint64_t content;
	/* The troupe.Kind of the next call, for built-in handlers that make a call which http.want
	 * cannot express. */
	uint32_t kind;
	bool json; /* the call's payload and response are JSON */
	/* The call returns a page of events, which becomes the response. */
	bool shows_events;
	/* The positions of the request's commands, for the X-Position response header. */
	struct pr_buffer written;
	/* For X-Parked: how many events the queried view's projection has set aside unapplied. */
	uint64_t parked;

	/* The response reports that a limit of the token was reached. */
	bool limited;
	bool head_sent; /* the response header has been sent */
	bool is_head;   /* a HEAD request: the response has no body */
	/* The stream sends a "caught-up" event when it reaches the feed's end. */
	bool announces;
	bool deletions; /* the event stream includes a notice for each deleted entity */
	/* The position at which a stream starts; NULL for the feed's end. */
	const char *from;
	/* The state of a server-sent event stream, or NULL for an ordinary response. */
	struct td_sse *stream;

	struct td_request_positions positions;
	struct td_request_trace tracing;
};

/* Starts a request from its request line and headers, as delimited by td_parser_head_size. */
void td_request_begin(struct td_http_conn *conn, const char *data, size_t size);
/* Consumes bytes of the request's body, and returns how many were used. */
size_t td_request_feed_body(struct td_request *request, const char *data, size_t size);
/* Returns a blank request for the connection. */
struct td_request *td_request_new(struct td_http_conn *conn);
/* Authenticates a routed request and checks its token's limits, then reads its body. */
void td_request_admit(struct td_request *request);
/* Runs the handler, once the whole body has arrived. */
void td_request_serve(struct td_request *request);
/* Finishes the request, and returns its struct for reuse. */
void td_request_end(struct td_request *request);
/* Counts the request against the limit on streams from now on. Returns false, and sets a response,
 * if that limit is reached. `follows` is true for server-sent events, false for a long poll. */
[[nodiscard]] bool td_request_count_as_stream(struct td_request *request, bool follows);
/* Responds with 429, because the token has used up its fair share of the resource `what`. */
void td_limits_reject_share(struct td_request *request, const char *what);
/* Runs the request's next step after its call has completed. The request may have ended when this
 * returns. */
void td_request_answered(struct td_request *request);
void td_request_free(struct td_request *request);

/* Makes *in a command with the given id, and with the request's metadata, causes and trace. */
void td_request_fill_command(
	const struct td_request *request, struct rt_bytes command_id, struct pr_call *in);
/* Sets an error response, unless the request already has a response. */
void td_request_fail(struct td_request *request, int status, const char *text);
/* Returns true if the client asks for server-sent events. */
bool td_request_wants_sse(const struct td_request *request);

/* ---- query_parameters.c ---- */
/* Returns the query parameter as it was sent, which may be without a value, or NULL. */
const struct td_field *td_parameters_field(struct td_request *request, const char *name);
/* Returns the decoded value of a query parameter, or NULL; `arg` is the request. */
const char *td_parameters_find(void *arg, const char *name);
/* Responds with 400 if a parameter is malformed, unknown, or given twice with different values. */
void td_parameters_check(struct td_request *request);

/* ---- tracing.c ---- */

/* Reads the traceparent header, and starts the request's span if it is traced. Call it once the
 * header is parsed. */
void td_tracing_begin(struct td_request *request);
void td_tracing_end(struct td_request *request);

/* ---- response.c ---- */
/* Sends the response, or the next page of an event stream. The request may have ended when this
 * returns. */
void td_response_send(struct td_request *request);
/* Continues an event stream after the client has read the last page. */
void td_response_continue(struct td_request *request);

/* ---- position_lookup.c ---- */
/* Resolves X-Position and X-Depends-On before the handler's first step. Returns true if a lookup is
 * in flight or an error response is set, and false once both headers are resolved. */
bool td_lookup(struct td_request *request);
void td_lookup_answered(struct td_request *request);
/* Asks for the feed's end, which becomes the position that the view must reach before it is
 * queried. */
void td_lookup_end(struct td_request *request);
void td_lookup_end_answered(struct td_request *request);

/* ---- call_result.c ---- */
/* Returns true, and sets the HTTP error response, if the call failed for a technical reason.
 * Returns false for success, a business refusal, or a read that found nothing. */
bool td_answer_failed(struct td_request *request);
/* Sets the response (such as 401, 403 or 429) for a rejection by the auth module. */
void td_answer_refuse(struct td_request *request, const struct pr_answer *refusal);
/* Responds with 400 from an error text like "field amount: expected ...". */
void td_answer_invalid(struct td_request *request, const char *text);
/* Responds with 422, because the Idempotency-Key was used before with different content. */
void td_answer_reused(struct td_request *request);
/* Converts the response of the completed call to request->in.answer, for the handler's next
 * step. */
void td_answer_decode(struct td_request *request);
/* Unpacks a message into the request's arena. Returns NULL if `descriptor` is NULL or the bytes are
 * malformed. */
const ProtobufCMessage *td_request_unpack(struct td_request *request,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes packed);

#endif
