/*
 * parser.h - reads one request: its line and headers, and where its body ends.
 *
 * http-parser does the reading; this adds the strict look that it does not take. Two programs that
 * read one request differently (a proxy and this server, say) can be made to take part of it for
 * another one. So a request is refused when its length is said twice or in two ways, when it names
 * no host or several, and when a line of its header or around a chunk is continued, or ends with
 * anything but CR LF.
 *
 * Several lines of a header that is a list are joined. A header that the node reads as one value is
 * rejected if its lines differ.
 *
 * Threads: any.
 * Memory:  all texts are copies in the arena.
 */
#ifndef CMD_TROUPED_HTTP_PARSER_H
#define CMD_TROUPED_HTTP_PARSER_H

#include <http_parser.h>
#include <stdbool.h>

#include "runtime/base/arena.h"
#include "runtime/base/bytes.h"

#define TD_HEADER_MAX     8192u  /* bytes, besides positions */
#define TD_HEAD_MAX       32768u /* with those of 1,024 shards */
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
	TD_HEADER_ACCEPT, /* the first of the lists */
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
	char *name, *value; /* value NULL: a parameter without = */
	struct td_field *next;
};

struct td_parser {
	const char *error; /* NULL: nothing. Else what follows cannot be read */
	int status;        /* to say so with */

	const char *method;
	char *path;                            /* escaped, as it came */
	struct td_field *headers, *parameters; /* in their order; parameters are escaped too */
	const char *known[TD_HEADERS];         /* their values; NULL: absent */
	uint64_t content_length;
	bool chunked;
	bool http10;   /* HTTP/1.0 */
	bool closes;   /* the client has no request behind this one */
	bool expects;  /* 100 Continue, before it sends the body */
	bool complete; /* the body has ended */

	http_parser parser;
	uint64_t left; /* of the body, or of the chunk */
	char wanted;   /* the next byte around a chunk; 0: any but LF */
};

/* How many of these bytes are line and headers; 0: more have to come. `looked` of them were given
 * before. What is too long, or begins like no request, ends where it is. */
size_t td_parser_head_size(const char *bytes, size_t size, size_t looked);
/* Of what td_parser_head_size has found. */
void td_parser_read_head(
	struct td_parser *head, struct rt_arena *arena, const char *bytes, size_t size);
/* While it is neither whole nor wrong: takes some of the bytes and says how many. *out_piece: those
 * of them that are content. */
size_t td_parser_read_body(
	struct td_parser *head, const char *bytes, size_t size, struct rt_bytes *out_piece);
/* Without scheme and host: proxies may send the whole URL where others send the path. */
const char *td_parser_path(const struct td_parser *head);
/* Joins the values of all fields of that name, leaving out empty ones. NULL: there is no such field. */
const char *td_fields_join(const struct td_field *fields, const char *name, const char *separator,
	struct rt_arena *arena);
/* Of the first of that name, in any letter case; NULL: there is none. */
const char *td_fields_find(const struct td_field *fields, const char *name);

#endif
