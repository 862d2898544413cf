/*
 * parser.h - parses one HTTP/1 request: its request line, its headers, and the framing of its body.
 *
 * The library http-parser does the parsing; this file adds strict checks against request smuggling,
 * in which a proxy and this server disagree about where a request ends. A request is rejected if it
 * states its length twice or in two ways, if it has no Host or several, or if a line of its header
 * or chunk framing is folded or ends with anything but CR LF.
 *
 * Several lines of a list-valued header are joined. A header that the node reads as a single value
 * is rejected if its lines differ.
 *
 * Threads: any.
 * Memory:  all strings are copies in the arena.
 */
#ifndef CMD_TROUPED_HTTP_PARSER_H
#define CMD_TROUPED_HTTP_PARSER_H

#include <http_parser.h>

#include "runtime/base/arena.h"
#include "runtime/base/bytes.h"

/* The limit on the headers' bytes, not counting the values of headers that hold feed positions,
 * such as X-Position. */
#define TD_HEADER_MAX     8192u
/* The limit on the request line and all headers, large enough for positions of 1,024 shards. */
#define TD_HEAD_MAX       32768u
#define TD_PARAMETERS_MAX 256u

/* The headers that the node reads itself, except Authorization, Cookie and traceparent. */
enum td_header {
	TD_HEADER_HOST,
	TD_HEADER_ORIGIN,
	TD_HEADER_FETCH_SITE,
	TD_HEADER_FETCH_DEST,
	TD_HEADER_CORS_METHOD,
	TD_HEADER_CONTENT_TYPE,
	TD_HEADER_IDEMPOTENCY_KEY,
	TD_HEADER_LAST_EVENT_ID,
	TD_HEADER_METADATA,
	/* This and the following headers are lists, whose lines are joined. */
	TD_HEADER_ACCEPT,
	TD_HEADER_USER_AGENT,
	TD_HEADER_CORS_HEADERS,
	TD_HEADER_CONTENT_ENCODING,
	TD_HEADER_EXPECT,
	TD_HEADER_IF_MATCH,
	TD_HEADER_IF_NONE_MATCH,
	TD_HEADER_POSITION,
	TD_HEADER_DEPENDS_ON,
	TD_HEADERS
};

struct td_field {
	char *name, *value; /* `value` is NULL for a query parameter without "=". */
	struct td_field *next;
};

struct td_parser {
	/* Why the request is malformed, or NULL. After an error the rest of the connection's input
	 * cannot be parsed. */
	const char *error;
	int status; /* the HTTP status for `error` */

	const char *method;
	char *path; /* as received, still percent-encoded */
	/* The headers and the query parameters in the order received. Parameters are still
	 * percent-encoded. */
	struct td_field *headers, *parameters;
	/* The values of the headers in enum td_header; NULL if absent. */
	const char *known[TD_HEADERS];
	uint64_t content_length;
	bool chunked;
	bool http10; /* the request is HTTP/1.0 */
	/* The client will send no further request (no keep-alive). */
	bool closes;
	/* The client waits for "100 Continue" before it sends the body. */
	bool expects;
	bool complete; /* the whole body has been parsed */

	http_parser parser;
	uint64_t left; /* bytes left in the body or in the current chunk */
	/* The byte that must come next in the chunk framing; 0 allows any byte but LF. */
	char wanted;
};

/* Returns the size of the request line and headers at the start of `bytes`, or 0 if they are
 * incomplete. The first `looked` bytes were searched by an earlier call. For input that is too long
 * or cannot start a request it returns a size at once, and td_parser_read_head then reports the
 * error. */
size_t td_parser_head_size(const char *bytes, size_t size, size_t looked);
/* Parses the request line and headers that td_parser_head_size has delimited. Sets head->error if
 * they are malformed. */
void td_parser_read_head(
	struct td_parser *head, struct rt_arena *arena, const char *bytes, size_t size);
/* Parses some of the body, and returns how many bytes it consumed. *out_piece is the content among
 * them, without chunk framing. Call it only while the request is neither complete nor in error. */
size_t td_parser_read_body(
	struct td_parser *head, const char *bytes, size_t size, struct rt_bytes *out_piece);
/* Returns the request's path. Strips the scheme and host if the client sent an absolute URL, as
 * proxies may. */
const char *td_parser_path(const struct td_parser *head);
/* Joins the non-empty values of all fields of that name into a string in the arena. Returns NULL if
 * there is no such field. */
const char *td_fields_join(const struct td_field *fields, const char *name, const char *separator,
	struct rt_arena *arena);
/* Returns the value of the first field of that name, ignoring case, or NULL if there is none. */
const char *td_fields_find(const struct td_field *fields, const char *name);

#endif
