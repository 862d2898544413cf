/*
 * request.h - one HTTP request on its way: its body, the steps of its route, its response.
 *
 *   READING --body is whole--> WORKING --call--> CALLING --answer--> WORKING ... --> ANSWERED
 *
 * While CALLING its connection is neither read nor timed, and the request outlives it.
 *
 * Threads: the gateway's; `call` is the node's while CALLING.
 * Memory:  all that lives as long as the request lies in its arena. Requests are used again.
 */
#ifndef CMD_TROUPED_HTTP_REQUEST_H
#define CMD_TROUPED_HTTP_REQUEST_H

#include "actors/contract/call.h"
#include "actors/contract/exchange.h"
#include "cmd/trouped/auth/fair_share.h"
#include "cmd/trouped/http/authentication.h"
#include "cmd/trouped/http/cors.h"
#include "cmd/trouped/http/parser.h"
#include "cmd/trouped/http/position_header.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/router.h"
#include "cmd/trouped/http/tracing.h"

#define TD_BODY_MAX         (512u * 1024u)       /* JSON */
#define TD_DRAIN_MAX        (8u * 1024u * 1024u) /* of a body that is too large, to be able to say so */
#define TD_DEADLINE_MS      30000u               /* of one call */
#define TD_POSITION_WAIT_MS 2000u                /* for what X-Position names */
#define TD_TEXT_KEPT        4096u                /* a buffer up to there stays with the request */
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

/* body.c */
struct td_body {
	struct pr_buffer text;
	size_t held; /* of gateway->body_bytes */
	struct td_principal
		*owner;          /* the token whose share `held` and `files` count for, or NULL */
	uint64_t size;           /* that came, kept or not */
	struct z_stream_s *gzip; /* unpacks it; NULL: nothing to unpack */
	bool unpacked;           /* to the end of a member */
	bool too_large;          /* what comes is counted and not kept */
	struct td_files *files;  /* it goes there instead of into text */
};

/* position_lookup.c: what X-Position and X-Depends-On say, as places (proto/shard_offsets.h); empty: nothing. */
struct td_request_positions {
	struct rt_bytes must_see, depends_on;
	struct td_position *looking; /* one of them is being looked up */
	bool blind;                  /* the caller must not learn whether that event is there */
	uint32_t lookups;            /* made so far */
	bool seeks_end; /* where the feed ends is being asked: the view has to be there */
};

struct td_request {
	struct td_request *next; /* idle ones */
	struct td_http_server *server;
	struct td_http_conn *conn; /* NULL: it has left */
	enum td_request_state state;
	bool waits;                        /* for events: it is counted as a stream */
	struct td_principal *stream_owner; /* the token whose share that counts for, or NULL */

	uint64_t began_ns, called_ns; /* the turns of its header and its last call; 0: counted */

	struct td_parser head;
	const char *path; /* escaped, without scheme and host */
	struct td_route_match match;
	struct td_http_identity identity;
	struct td_cors cors;
	struct rt_arena arena;
	struct td_body body;

	struct troupe_http http;
	struct troupe_http_request in; /* what the handle is given */
	_Alignas(max_align_t) uint8_t keep[TROUPE_HTTP_KEEP];
	char uuid[TD_UUID_CHARS];
	uint8_t command_id[17]; /* the uuid's bytes, and the step */

	struct ac_call call;
	struct td_preconditions preconditions;
	uint64_t content; /* a hash of what was sent; 0: nothing, or the entity will look at it */
	uint32_t kind; /* of the call that a native handle wants, where http.want does not say it */
	bool json;     /* its payload and answer are JSON */
	bool shows_events;        /* the answer is a page that becomes the response */
	struct pr_buffer written; /* positions of its commands, for X-Position */
	uint64_t parked;          /* events that the view lacks which answered it */

	bool limited;          /* the response says that a limit of the token is reached */
	bool head_sent;        /* the header of the response is sent */
	bool is_head;          /* HEAD: no content */
	bool announces;        /* an event says when the stream has caught up */
	const char *from;      /* where a stream begins; NULL: now */
	struct td_sse *stream; /* the response follows the feed; NULL: it does not */

	struct td_request_positions positions;
	struct td_request_trace tracing;
};

/* A header has come, as td_parser_head_size found it. */
void td_request_begin(struct td_http_conn *conn, const char *data, size_t size);
/* Some of what follows it; says how much. */
size_t td_request_feed_body(struct td_request *request, const char *data, size_t size);
/* Its client is freed. */
void td_request_disconnected(struct td_request *request);
/* Nothing more is to be said. */
void td_request_end(struct td_request *request);
/* From here on it is counted as a stream. False: there are too many, and the response says so. */
RT_NODISCARD bool td_request_count_as_stream(struct td_request *request, bool follows);
/* The call is back: the next step. */
void td_request_answered(struct td_request *request);
/* Forgets everything but memory that can be used again; free gives that back too. */
void td_request_reset(struct td_request *request);
void td_request_free(struct td_request *request);

/* Hands request->call, whose `in` is filled, to the node. */
void td_request_call(struct td_request *request, uint32_t within_ms);
/* The same on the gateway's own word: the caller is shown nothing of the answer. */
void td_request_call_internal(struct td_request *request, uint32_t within_ms);
/* Responds so, unless there is a response already. */
void td_request_fail(struct td_request *request, int status, const char *text);
/* Tells whether the client asks for server-sent events. */
bool td_request_wants_sse(const struct td_request *request);

/* ---- query_parameters.c ---- */
/* Returns the decoded value of a query parameter, or NULL; `arg` is the request. */
const char *td_parameters_find(void *arg, const char *name);
/* Responds with 400 if a parameter is malformed, unknown, or given twice with different values. */
void td_parameters_check(struct td_request *request);

/* ---- response.c ---- */
/* Sends what was responded, or the stream's page. The request may have ended afterwards. */
void td_response_send(struct td_request *request);
/* The client has taken a page of its stream. */
void td_response_continue(struct td_request *request);

/* ---- position_lookup.c ---- */
/* Before the first step: finds out where the events stand that the headers name. True: a call is
 * under way, or the response is made. */
bool td_lookup(struct td_request *request);
void td_lookup_answered(struct td_request *request);
/* Asks where the feed ends; the answer is what the view has to see. */
void td_lookup_end(struct td_request *request);
void td_lookup_end_answered(struct td_request *request);

/* ---- call_result.c ---- */
/* True: no business rule gave this answer, and it has become the response. */
bool td_answer_failed(struct td_request *request);
/* The response to a refusal of the guard. */
void td_answer_refuse(struct td_request *request, const struct pr_answer *refusal);
/* 400 from "field amount: expected ...", whose field it tells. */
void td_answer_invalid(struct td_request *request, const char *text, char *out_field, size_t room);
/* 422: the Idempotency-Key was used before, with another content. */
void td_answer_reused(struct td_request *request);
/* Makes request->in.answer of the call's. */
void td_answer_decode(struct td_request *request);

#endif
