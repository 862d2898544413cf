/* parser.c - parses HTTP/1 requests with http-parser, and rejects those that another program could
 * interpret differently. */
#include "cmd/trouped/http/parser.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "runtime/base/assert.h"

#define LINE_END "a header line does not end with CR LF, or is folded"

#define NAME(text) {text, sizeof(text) - 1}
static const struct {
	const char *name;
	size_t size;
} parser_headers[TD_HEADERS] = {
	[TD_HEADER_HOST] = NAME("Host"),
	[TD_HEADER_ORIGIN] = NAME("Origin"),
	[TD_HEADER_FETCH_SITE] = NAME("Sec-Fetch-Site"),
	[TD_HEADER_FETCH_DEST] = NAME("Sec-Fetch-Dest"),
	[TD_HEADER_CORS_METHOD] = NAME("Access-Control-Request-Method"),
	[TD_HEADER_CONTENT_TYPE] = NAME("Content-Type"),
	[TD_HEADER_IDEMPOTENCY_KEY] = NAME("Idempotency-Key"),
	[TD_HEADER_LAST_EVENT_ID] = NAME("Last-Event-ID"),
	[TD_HEADER_METADATA] = NAME("Troupe-Metadata"),
	[TD_HEADER_ACCEPT] = NAME("Accept"),
	[TD_HEADER_USER_AGENT] = NAME("User-Agent"),
	[TD_HEADER_CORS_HEADERS] = NAME("Access-Control-Request-Headers"),
	[TD_HEADER_CONTENT_ENCODING] = NAME("Content-Encoding"),
	[TD_HEADER_EXPECT] = NAME("Expect"),
	[TD_HEADER_IF_MATCH] = NAME("If-Match"),
	[TD_HEADER_IF_NONE_MATCH] = NAME("If-None-Match"),
	[TD_HEADER_POSITION] = NAME("X-Position"),
	[TD_HEADER_DEPENDS_ON] = NAME("X-Depends-On"),
};
#undef NAME

/* The state that http-parser's callbacks share. */
struct reading {
	struct td_parser *head;
	struct rt_arena *arena;
	struct td_field *last; /* the last header parsed */
	uint32_t lengths, codings, hosts;
	size_t path_size;
	bool ended;
};

static void parser_fail(struct td_parser *head, int status, const char *what)
{
	if (head->error == NULL) {
		head->error = what;
		head->status = status;
	}
}

static void parser_bad_request(struct td_parser *head, const char *what)
{
	parser_fail(head, 400, what);
}

static bool parser_is_token(char c)
{
	char small = (char)(c | 0x20);
	return (small >= 'a' && small <= 'z') || (c >= '0' && c <= '9') || c == '-' ||
	       (c != '\0' && strchr("!#$%&'*+.^_`|~", c) != NULL);
}

static size_t parser_token(const char *text, size_t size)
{
	size_t length = 0;
	while (length < size && parser_is_token(text[length])) {
		length++;
	}
	return length;
}

size_t td_parser_head_size(const char *bytes, size_t size, size_t looked)
{
	const char *end = bytes + (size < TD_HEAD_MAX ? size : TD_HEAD_MAX);
	const char *at = bytes + (looked > 0 ? looked : 1);
	if (size > 0 && !parser_is_token(bytes[0])) {
		return 1;
	}
	for (; at < end && (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++) {
		if (at[-1] == '\n' || (at[-1] == '\r' && at[-2] == '\n')) {
			return (size_t)(at + 1 - bytes);
		}
	}
	return size > TD_HEAD_MAX ? TD_HEAD_MAX + 1 : 0;
}

/* Rejects control characters, folded lines and bare CR or LF. `text` must be NUL-terminated. */
static void parser_check_lines(struct td_parser *head, const char *text, size_t size)
{
	for (size_t i = 0; i < size; i++) {
		unsigned char c = (unsigned char)text[i];
		if ((c >= ' ' && c != 0x7f) || c == '\t') {
			continue;
		}
		if (c != '\r' && c != '\n') {
			parser_bad_request(head, "a header contains a control character");
		} else if (c == '\n' || text[++i] != '\n' || text[i + 1] == ' ' ||
			   text[i + 1] == '\t') {
			parser_bad_request(head, LINE_END);
		}
	}
}

/* ---- http-parser's callbacks; it gets the whole header at once, so no item is split ---- */
static int parser_on_path(http_parser *parser, const char *at, size_t size)
{
	struct reading *reading = parser->data;
	reading->head->path = (char *)(uintptr_t)at;
	reading->path_size = size;
	return 0;
}

static int parser_on_name(http_parser *parser, const char *at, size_t size)
{
	struct reading *reading = parser->data;
	struct td_field *header = RT_MUST(rt_arena_alloc(reading->arena, sizeof(*header)));
	char *name = (char *)(uintptr_t)at;
	if (parser_token(name, size) != size) {
		parser_bad_request(reading->head, "the name of a header is malformed");
	}
	name[size] = '\0'; /* overwrites the colon, which http-parser has already consumed */
	*header = (struct td_field){.name = name, .value = name + size};
	*(reading->last == NULL ? &reading->head->headers : &reading->last->next) = header;
	reading->last = header;
	reading->lengths += size == 14 && strcasecmp(name, "content-length") == 0;
	reading->codings += size == 17 && strcasecmp(name, "transfer-encoding") == 0;
	reading->hosts += size == 4 && strcasecmp(name, "host") == 0;
	return 0;
}

static int parser_on_value(http_parser *parser, const char *at, size_t size)
{
	struct reading *reading = parser->data;
	while (size > 0 && (at[size - 1] == ' ' || at[size - 1] == '\t')) {
		size--;
	}
	if (size > 0) {
		reading->last->value = (char *)(uintptr_t)at;
		reading->last->value[size] = '\0';
	}
	return 0;
}

static int parser_on_headers(http_parser *parser)
{
	((struct reading *)parser->data)->ended = true;
	parser->upgrade = 0; /* a server may ignore an Upgrade request */
	return 0;
}

static int parser_on_chunk(http_parser *parser)
{
	((struct reading *)parser->data)->head->left = parser->content_length;
	return 0;
}

static int parser_on_end(http_parser *parser)
{
	((struct reading *)parser->data)->head->complete = true;
	return 0;
}

/* ---- the request line and headers ---- */
static void parser_validate(struct reading *reading)
{
	struct td_parser *head = reading->head;
	const http_parser *parser = &head->parser;
	const char *coding =
		reading->codings > 0 ? td_fields_find(head->headers, "transfer-encoding") : NULL;
	head->http10 = parser->http_minor == 0;
	if (reading->lengths > 1) {
		parser_bad_request(head, "the request has more than one Content-Length");
	} else if (reading->codings > 1) {
		parser_bad_request(head, "the request has more than one Transfer-Encoding");
	} else if (reading->lengths > 0 && coding != NULL) {
		parser_bad_request(
			head, "the request has both Content-Length and Transfer-Encoding");
	} else if (coding != NULL && strcasecmp(coding, "chunked") != 0) {
		parser_bad_request(head, "Transfer-Encoding is not \"chunked\"");
	} else if (coding != NULL && head->http10) {
		parser_bad_request(head, "Transfer-Encoding needs HTTP/1.1");
	} else if (parser->http_errno == HPE_INVALID_CONTENT_LENGTH) {
		parser_bad_request(head, "Content-Length is not a number");
	} else if (parser->http_errno == HPE_INVALID_HEADER_TOKEN) {
		parser_bad_request(head, "the name of a header is malformed");
	} else if (parser->http_errno == HPE_INVALID_CONSTANT && head->path != NULL) {
		parser_bad_request(head, "the path contains whitespace; write a space as %20");
	} else if (parser->http_errno != HPE_OK || !reading->ended || parser->http_major == 0) {
		parser_bad_request(head, "the request is malformed");
	} else if (parser->http_major != 1) {
		parser_fail(head, 505, "this server supports only HTTP/1.0 and HTTP/1.1");
	} else if (reading->hosts > 1 || (reading->hosts == 0 && !head->http10)) {
		parser_bad_request(head, "the request must have exactly one Host header");
	}
}

static enum td_header parser_classify(const char *name)
{
	size_t size = strlen(name);
	enum td_header header = 0;
	while (header < TD_HEADERS && (parser_headers[header].size != size ||
					      strcasecmp(parser_headers[header].name, name) != 0)) {
		header++;
	}
	return header;
}

static void parser_reject_twice(struct reading *reading, enum td_header header)
{
	char text[120];
	int size = snprintf(text, sizeof(text),
		"the header %s is given twice, with different values", parser_headers[header].name);
	parser_bad_request(
		reading->head, RT_MUST(rt_arena_copy(reading->arena, text, (size_t)size)));
}

/* Fills head->known. Each list-valued header is joined only once, however many lines it has. */
static void parser_collect(struct reading *reading)
{
	struct td_parser *head = reading->head;
	uint32_t joined = 0;
	for (const struct td_field *line = head->headers; line != NULL; line = line->next) {
		enum td_header header = parser_classify(line->name);
		if (header == TD_HEADERS || (joined >> header & 1) != 0) {
			continue;
		}
		if (head->known[header] == NULL) {
			head->known[header] = line->value;
		} else if (header >= TD_HEADER_ACCEPT) {
			joined |= 1u << header;
			head->known[header] =
				td_fields_join(head->headers, line->name, ", ", reading->arena);
		} else if (head->error == NULL && strcmp(head->known[header], line->value) != 0) {
			parser_reject_twice(reading, header);
		}
	}
}

/* Determines the body's framing from the validated headers, and checks their size. */
static void parser_frame(struct reading *reading, size_t size)
{
	struct td_parser *head = reading->head;
	head->chunked = reading->codings > 0;
	head->closes = !http_should_keep_alive(&head->parser);
	if (reading->lengths > 0) {
		const char *length = td_fields_find(head->headers, "content-length");
		size_t digits = strspn(length, "0123456789");
		if (digits == 0 || digits > 18 || length[digits] != '\0') {
			parser_bad_request(head, "Content-Length is not a number");
		}
		head->left = head->content_length = head->parser.content_length;
	}
	if (head->chunked != ((head->parser.flags & F_CHUNKED) != 0)) {
		parser_bad_request(head, "Transfer-Encoding is not \"chunked\"");
	}
	for (struct td_field *header = head->headers; size > TD_HEADER_MAX && header != NULL;
		header = header->next) {
		if (strcasecmp(header->name, "x-position") == 0 ||
			strcasecmp(header->name, "x-depends-on") == 0 ||
			strcasecmp(header->name, "authorization") == 0 ||
			strcasecmp(header->name, "last-event-id") == 0) {
			size -= strlen(header->value);
		}
	}
	if (size > TD_HEADER_MAX) {
		parser_fail(head, 431, "the header is larger than 8 KiB");
	}
	const char *expect = head->complete ? NULL : head->known[TD_HEADER_EXPECT];
	head->expects =
		expect != NULL && !head->http10 && strcasestr(expect, "100-continue") != NULL;
}

static void parser_split_url(struct reading *reading)
{
	struct td_parser *head = reading->head;
	struct td_field **end = &head->parameters;
	char *rest = head->path, *name;
	uint32_t count = 0;
	rest[reading->path_size] = '\0';
	if (strchr(rest, '\t') != NULL) {
		parser_bad_request(head, "the path contains whitespace; write a space as %20");
	}
	(void)strsep(&rest, "?");
	while ((name = strsep(&rest, "&")) != NULL) {
		if (name[0] != '\0' && ++count > TD_PARAMETERS_MAX) {
			parser_fail(head, 414, "the URL has more than 256 parameters");
		} else if (name[0] != '\0') {
			*end = RT_MUST(rt_arena_alloc(reading->arena, sizeof(**end)));
			**end = (struct td_field){.value = name};
			(*end)->name = strsep(&(*end)->value, "=");
			end = &(*end)->next;
		}
	}
}

void td_parser_read_head(
	struct td_parser *head, struct rt_arena *arena, const char *bytes, size_t size)
{
	static const http_parser_settings settings = {.on_url = parser_on_path,
		.on_header_field = parser_on_name,
		.on_header_value = parser_on_value,
		.on_headers_complete = parser_on_headers,
		.on_message_complete = parser_on_end};
	struct reading reading = {.head = head, .arena = arena};
	const char *line_end = memchr(bytes, '\n', size);
	*head = (struct td_parser){.method = ""};
	if (size > TD_HEAD_MAX) {
		parser_fail(head, line_end == NULL ? 414 : 431,
			line_end == NULL ? "the URL is longer than 32 KiB"
					 : "the header is larger than 32 KiB");
		return;
	}
	char *text = RT_MUST(rt_arena_copy(arena, bytes, size));
	size_t method = parser_token(text, size);
	if (method == 0 || text[method] != ' ' || line_end == NULL) {
		parser_bad_request(head,
			"the request does not begin with a method; this port expects plain HTTP");
		return;
	}
	parser_check_lines(head, text, size);
	if (head->error != NULL) {
		return;
	}
	text[method] = '\0';
	head->method = text;
	/* The router decides which methods exist, so http-parser is always given POST. */
	http_parser_init(&head->parser, HTTP_REQUEST);
	head->parser.data = &reading;
	(void)http_parser_execute(&head->parser, &settings, "POST ", 5);
	(void)http_parser_execute(&head->parser, &settings, text + method + 1, size - method - 1);
	parser_validate(&reading);
	parser_collect(&reading);
	if (head->error == NULL) {
		parser_frame(&reading, size - (size_t)(line_end - bytes));
		parser_split_url(&reading);
	}
}

/* ---- the body ---- */
size_t td_parser_read_body(
	struct td_parser *head, const char *bytes, size_t size, struct rt_bytes *out_piece)
{
	static const http_parser_settings settings = {
		.on_chunk_header = parser_on_chunk, .on_message_complete = parser_on_end};
	struct reading reading = {.head = head};
	size_t content = head->left < size ? (size_t)head->left : size;
	bool good = true;
	*out_piece = rt_bytes_of(bytes, content);
	if (content > 0) {
		head->left -= content;
		head->wanted = '\r';
	} else {
		good = head->wanted != 0 ? bytes[0] == head->wanted : bytes[0] != '\n';
		head->wanted = bytes[0] == '\r' ? '\n' : 0;
	}
	size = content > 0 ? content : 1;
	head->parser.data = &reading;
	if (!good || http_parser_execute(&head->parser, &settings, bytes, size) != size ||
		head->parser.http_errno != HPE_OK) {
		parser_bad_request(head, "a chunk of the body is malformed");
	}
	head->parser.data = NULL;
	return size;
}

const char *td_fields_find(const struct td_field *fields, const char *name)
{
	for (; fields != NULL; fields = fields->next) {
		if ((fields->name[0] | 0x20) == (name[0] | 0x20) &&
			strcasecmp(fields->name, name) == 0) {
			return fields->value;
		}
	}
	return NULL;
}

const char *td_fields_join(const struct td_field *fields, const char *name, const char *separator,
	struct rt_arena *arena)
{
	size_t size = 0;
	for (const struct td_field *at = fields; at != NULL; at = at->next) {
		size += strcasecmp(at->name, name) == 0 ? strlen(at->value) + strlen(separator) : 0;
	}
	if (size == 0) {
		return NULL;
	}
	char *joined = RT_MUST(rt_arena_alloc(arena, size)), *end = joined;
	*end = '\0';
	for (const struct td_field *at = fields; at != NULL; at = at->next) {
		if (at->value[0] != '\0' && strcasecmp(at->name, name) == 0) {
			end = stpcpy(stpcpy(end, end > joined ? separator : ""), at->value);
		}
	}
	return joined;
}

const char *td_parser_path(const struct td_parser *head)
{
	const char *url = head->path;
	if (strncasecmp(url, "http://", 7) != 0 && strncasecmp(url, "https://", 8) != 0) {
		return url;
	}
	const char *path = strchr(strchr(url, '/') + 2, '/');
	return path == NULL ? "/" : path;
}
