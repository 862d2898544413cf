#include "cmd/trouped/http/parser.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "runtime/base/assert.h"

#define LINE_END "a line of the header does not end with CR LF, or is continued"

#define NAME(text)                     \
	{                              \
		text, sizeof(text) - 1 \
	}
static const struct {
	const char *name;
	size_t size;
} front_headers[TD_HEADERS] = {
	[TD_HEADER_HOST] = NAME("Host"),
	[TD_HEADER_ORIGIN] = NAME("Origin"),
	[TD_HEADER_FETCH_SITE] = NAME("Sec-Fetch-Site"),
	[TD_HEADER_FETCH_DEST] = NAME("Sec-Fetch-Dest"),
	[TD_HEADER_CORS_METHOD] = NAME("Access-Control-Request-Method"),
	[TD_HEADER_CONTENT_TYPE] = NAME("Content-Type"),
	[TD_HEADER_IDEMPOTENCY_KEY] = NAME("Idempotency-Key"),
	[TD_HEADER_LAST_EVENT_ID] = NAME("Last-Event-ID"),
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

/* What is known while the header is read. */
struct reading {
	struct td_front *front;
	struct rt_arena *arena;
	struct td_field *last; /* header */
	uint32_t lengths, codings, hosts;
	size_t path_size;
	bool ended;
};

static void front_refuse(struct td_front *front, int status, const char *what)
{
	if (front->wrong == NULL) {
		front->wrong = what;
		front->status = status;
	}
}

static void front_wrong(struct td_front *front, const char *what)
{
	front_refuse(front, 400, what);
}

static bool front_is_token(char c)
{
	char small = (char)(c | 0x20);
	return (small >= 'a' && small <= 'z') || (c >= '0' && c <= '9') || c == '-' ||
	       (c != '\0' && strchr("!#$%&'*+.^_`|~", c) != NULL);
}

static size_t front_token(const char *text, size_t size)
{
	size_t length = 0;
	while (length < size && front_is_token(text[length])) {
		length++;
	}
	return length;
}

size_t td_front_size(const char *bytes, size_t size, size_t looked)
{
	const char *end = bytes + (size < TD_FRONT_MAX ? size : TD_FRONT_MAX);
	const char *at = bytes + (looked > 0 ? looked : 1);
	if (size > 0 && !front_is_token(bytes[0])) {
		return 1;
	}
	for (; at < end && (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++) {
		if (at[-1] == '\n' || (at[-1] == '\r' && at[-2] == '\n')) {
			return (size_t)(at + 1 - bytes);
		}
	}
	return size > TD_FRONT_MAX ? TD_FRONT_MAX + 1 : 0;
}

/* A zero follows the text. */
static void front_check_lines(struct td_front *front, const char *text, size_t size)
{
	for (size_t i = 0; i < size; i++) {
		unsigned char c = (unsigned char)text[i];
		if ((c >= ' ' && c != 0x7f) || c == '\t') {
			continue;
		}
		if (c != '\r' && c != '\n') {
			front_wrong(front, "a header holds a control character");
		} else if (c == '\n' || text[++i] != '\n' || text[i + 1] == ' ' ||
			   text[i + 1] == '\t') {
			front_wrong(front, LINE_END);
		}
	}
}

/* ---- what the library finds; it is given all at once, so each comes in one piece ---- */
static int front_on_path(http_parser *parser, const char *at, size_t size)
{
	struct reading *reading = parser->data;
	reading->front->path = (char *)(uintptr_t)at;
	reading->path_size = size;
	return 0;
}

static int front_on_name(http_parser *parser, const char *at, size_t size)
{
	struct reading *reading = parser->data;
	struct td_field *header = RT_MUST(rt_arena_alloc(reading->arena, sizeof(*header)));
	char *name = (char *)(uintptr_t)at;
	if (front_token(name, size) != size) {
		front_wrong(reading->front, "the name of a header is malformed");
	}
	name[size] = '\0'; /* the colon, which the library is done with */
	*header = (struct td_field){.name = name, .value = name + size};
	*(reading->last == NULL ? &reading->front->headers : &reading->last->next) = header;
	reading->last = header;
	reading->lengths += size == 14 && strcasecmp(name, "content-length") == 0;
	reading->codings += size == 17 && strcasecmp(name, "transfer-encoding") == 0;
	reading->hosts += size == 4 && strcasecmp(name, "host") == 0;
	return 0;
}

static int front_on_value(http_parser *parser, const char *at, size_t size)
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

static int front_on_headers(http_parser *parser)
{
	((struct reading *)parser->data)->ended = true;
	parser->upgrade = 0; /* a wish that may be passed over */
	return 0;
}

static int front_on_chunk(http_parser *parser)
{
	((struct reading *)parser->data)->front->left = parser->content_length;
	return 0;
}

static int front_on_end(http_parser *parser)
{
	((struct reading *)parser->data)->front->whole = true;
	return 0;
}

/* ---- line and headers ---- */
static void front_judge(struct reading *reading)
{
	struct td_front *front = reading->front;
	const http_parser *parser = &front->parser;
	const char *coding =
		reading->codings > 0 ? td_front_value(front->headers, "transfer-encoding") : NULL;
	front->old = parser->http_minor == 0;
	if (reading->lengths > 1) {
		front_wrong(front, "more than one Content-Length");
	} else if (reading->codings > 1) {
		front_wrong(front, "more than one Transfer-Encoding");
	} else if (reading->lengths > 0 && coding != NULL) {
		front_wrong(front, "Content-Length and Transfer-Encoding");
	} else if (coding != NULL && strcasecmp(coding, "chunked") != 0) {
		front_wrong(front, "Transfer-Encoding is not \"chunked\"");
	} else if (coding != NULL && front->old) {
		front_wrong(front, "Transfer-Encoding needs HTTP/1.1");
	} else if (parser->http_errno == HPE_INVALID_CONTENT_LENGTH) {
		front_wrong(front, "Content-Length is no number");
	} else if (parser->http_errno == HPE_INVALID_HEADER_TOKEN) {
		front_wrong(front, "the name of a header is malformed");
	} else if (parser->http_errno == HPE_INVALID_CONSTANT && front->path != NULL) {
		front_wrong(front, "there is a blank in the path");
	} else if (parser->http_errno != HPE_OK || !reading->ended || parser->http_major == 0) {
		front_wrong(front, "the request is malformed");
	} else if (parser->http_major != 1) {
		front_refuse(front, 505, "this server speaks HTTP/1.1");
	} else if (reading->hosts > 1 || (reading->hosts == 0 && !front->old)) {
		front_wrong(front, "exactly one Host is needed");
	}
}

static enum td_header front_classify(const char *name)
{
	size_t size = strlen(name);
	enum td_header header = 0;
	while (header < TD_HEADERS && (front_headers[header].size != size ||
					      strcasecmp(front_headers[header].name, name) != 0)) {
		header++;
	}
	return header;
}

static void front_reject_twice(struct reading *reading, enum td_header header)
{
	char text[120];
	int size = snprintf(text, sizeof(text),
		"the header %s is given twice, with different values", front_headers[header].name);
	front_wrong(reading->front, RT_MUST(rt_arena_copy(reading->arena, text, (size_t)size)));
}

/* Fills front->known. Each list is joined once, however many lines it has. */
static void front_collect(struct reading *reading)
{
	struct td_front *front = reading->front;
	uint32_t joined = 0;
	for (const struct td_field *line = front->headers; line != NULL; line = line->next) {
		enum td_header header = front_classify(line->name);
		if (header == TD_HEADERS || (joined >> header & 1) != 0) {
			continue;
		}
		if (front->known[header] == NULL) {
			front->known[header] = line->value;
		} else if (header >= TD_HEADER_ACCEPT) {
			joined |= 1u << header;
			front->known[header] =
				td_front_join(front->headers, line->name, ", ", reading->arena);
		} else if (front->wrong == NULL && strcmp(front->known[header], line->value) != 0) {
			front_reject_twice(reading, header);
		}
	}
}

/* How the body comes, of headers that were found good. */
static void front_frame(struct reading *reading, size_t size)
{
	struct td_front *front = reading->front;
	front->chunked = reading->codings > 0;
	front->closes = !http_should_keep_alive(&front->parser);
	if (reading->lengths > 0) {
		const char *length = td_front_value(front->headers, "content-length");
		size_t digits = strspn(length, "0123456789");
		if (digits == 0 || digits > 18 || length[digits] != '\0') {
			front_wrong(front, "Content-Length is no number");
		}
		front->left = front->content_length = front->parser.content_length;
	}
	if (front->chunked != ((front->parser.flags & F_CHUNKED) != 0)) {
		front_wrong(front, "Transfer-Encoding is not \"chunked\"");
	}
	for (struct td_field *header = front->headers; size > TD_HEADER_MAX && header != NULL;
		header = header->next) {
		if (strcasecmp(header->name, "x-position") == 0 ||
			strcasecmp(header->name, "x-depends-on") == 0 ||
			strcasecmp(header->name, "last-event-id") == 0) {
			size -= strlen(header->value);
		}
	}
	if (size > TD_HEADER_MAX) {
		front_refuse(front, 431, "the header is larger than 8 KiB");
	}
	const char *expect = front->whole ? NULL : front->known[TD_HEADER_EXPECT];
	front->expects =
		expect != NULL && !front->old && strcasestr(expect, "100-continue") != NULL;
}

static void front_split_url(struct reading *reading)
{
	struct td_front *front = reading->front;
	struct td_field **end = &front->parameters;
	char *rest = front->path, *name;
	uint32_t count = 0;
	rest[reading->path_size] = '\0';
	if (strchr(rest, '\t') != NULL) {
		front_wrong(front, "there is a blank in the path");
	}
	(void)strsep(&rest, "?");
	while ((name = strsep(&rest, "&")) != NULL) {
		if (name[0] != '\0' && ++count > TD_PARAMETERS_MAX) {
			front_refuse(front, 414, "the URL has more than 256 parameters");
		} else if (name[0] != '\0') {
			*end = RT_MUST(rt_arena_alloc(reading->arena, sizeof(**end)));
			**end = (struct td_field){.value = name};
			(*end)->name = strsep(&(*end)->value, "=");
			end = &(*end)->next;
		}
	}
}

void td_front_read(struct td_front *front, struct rt_arena *arena, const char *bytes, size_t size)
{
	static const http_parser_settings settings = {.on_url = front_on_path,
		.on_header_field = front_on_name,
		.on_header_value = front_on_value,
		.on_headers_complete = front_on_headers,
		.on_message_complete = front_on_end};
	struct reading reading = {.front = front, .arena = arena};
	const char *line_end = memchr(bytes, '\n', size);
	*front = (struct td_front){.method = ""};
	if (size > TD_FRONT_MAX) {
		front_refuse(front, line_end == NULL ? 414 : 431,
			line_end == NULL ? "the URL is longer than 32 KiB"
					 : "the header is larger than 32 KiB");
		return;
	}
	char *text = RT_MUST(rt_arena_copy(arena, bytes, size));
	size_t method = front_token(text, size);
	if (method == 0 || text[method] != ' ' || line_end == NULL) {
		front_wrong(front, "the request does not begin with a method; this is plain HTTP");
		return;
	}
	front_check_lines(front, text, size);
	if (front->wrong != NULL) {
		return;
	}
	text[method] = '\0';
	front->method = text;
	/* Which methods there are is for the routes to say; a request is read alike with each. */
	http_parser_init(&front->parser, HTTP_REQUEST);
	front->parser.data = &reading;
	(void)http_parser_execute(&front->parser, &settings, "POST ", 5);
	(void)http_parser_execute(&front->parser, &settings, text + method + 1, size - method - 1);
	front_judge(&reading);
	front_collect(&reading);
	if (front->wrong == NULL) {
		front_frame(&reading, size - (size_t)(line_end - bytes));
		front_split_url(&reading);
	}
}

/* ---- the body ---- */
size_t td_front_body(
	struct td_front *front, const char *bytes, size_t size, struct rt_bytes *out_piece)
{
	static const http_parser_settings settings = {
		.on_chunk_header = front_on_chunk, .on_message_complete = front_on_end};
	struct reading reading = {.front = front};
	size_t content = front->left < size ? (size_t)front->left : size;
	bool good = true;
	*out_piece = rt_bytes_of(bytes, content);
	if (content > 0) {
		front->left -= content;
		front->wanted = '\r';
	} else {
		good = front->wanted != 0 ? bytes[0] == front->wanted : bytes[0] != '\n';
		front->wanted = bytes[0] == '\r' ? '\n' : 0;
	}
	size = content > 0 ? content : 1;
	front->parser.data = &reading;
	if (!good || http_parser_execute(&front->parser, &settings, bytes, size) != size ||
		front->parser.http_errno != HPE_OK) {
		front_wrong(front, "a chunk of the body is malformed");
	}
	front->parser.data = NULL;
	return size;
}

const char *td_front_value(const struct td_field *fields, const char *name)
{
	for (; fields != NULL; fields = fields->next) {
		if ((fields->name[0] | 0x20) == (name[0] | 0x20) &&
			strcasecmp(fields->name, name) == 0) {
			return fields->value;
		}
	}
	return NULL;
}

const char *td_front_join(const struct td_field *fields, const char *name, const char *separator,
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

const char *td_front_path(const struct td_front *front)
{
	const char *url = front->path;
	if (strncasecmp(url, "http://", 7) != 0 && strncasecmp(url, "https://", 8) != 0) {
		return url;
	}
	const char *path = strchr(strchr(url, '/') + 2, '/');
	return path == NULL ? "/" : path;
}
