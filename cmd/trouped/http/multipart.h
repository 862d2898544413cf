/*
 * multipart.h - a streaming parser for multipart/form-data (RFC 7578). Several files under one
 * field name may be nested as multipart/mixed; each is then reported as a part with that name.
 *
 * Threads: any.
 * Memory:  only the struct, however large the parts are.
 * Limits:  200 bytes for a boundary; 8 KiB for the headers of a part.
 */
#ifndef CMD_TROUPED_HTTP_MULTIPART_H
#define CMD_TROUPED_HTTP_MULTIPART_H

#include <stddef.h>

/* The parser's callbacks. If either returns false, parsing ends with an error. */
struct td_multipart_callbacks {
	/* Called when a part begins. `name` and `filename` are "" if not given. */
	bool (*part)(void *arg, const char *name, const char *filename);
	/* Called with each piece of the current part's content. */
	bool (*content)(void *arg, const char *data, size_t size);
	void *arg;
};

enum td_multipart_state {
	TD_MULTIPART_EMPTY,
	TD_MULTIPART_PREAMBLE, /* before the first boundary */
	TD_MULTIPART_BOUNDARY, /* in the rest of a boundary's line */
	TD_MULTIPART_HEADER,
	TD_MULTIPART_CONTENT,
	TD_MULTIPART_ENDED
};

struct td_multipart {
	struct td_multipart_callbacks callbacks;
	enum td_multipart_state state;
	char boundary[208]; /* CR LF, "--" and the boundary */
	size_t boundary_size;
	/* Inside a multipart/mixed part, the boundary of the enclosing form; otherwise "". */
	char outer[208];
	char name[1024]; /* the field name of the current part */
	/* How many of the last input bytes match the start of the boundary, and may yet turn out to
	 * be content. */
	size_t held;
	char header[8192];
	size_t header_size;
};

/* Initializes the parser from `type`, the value of Content-Type. Returns false if that is not
 * multipart/form-data or names no boundary. */
[[nodiscard]] bool td_multipart_init(struct td_multipart *form, const char *type,
	const struct td_multipart_callbacks *callbacks);
/* Parses the next piece of the body. Returns false if it is malformed or a callback returned false;
 * no more may be fed then. */
[[nodiscard]] bool td_multipart_feed(struct td_multipart *form, const char *data, size_t size);
bool td_multipart_complete(const struct td_multipart *form);

#endif
