/*
 * multipart.h - takes a body of multipart/form-data (RFC 7578) apart as it comes. Several files
 * under one name may come as a part of multipart/mixed; each is a part with that name then.
 *
 * Threads: any.
 * Memory:  none but the struct, however large the parts are.
 * Limits:  a boundary of 200 bytes; 8 KiB of headers for a part.
 */
#ifndef CMD_TROUPED_HTTP_MULTIPART_H
#define CMD_TROUPED_HTTP_MULTIPART_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/base/annot.h"

/* False from either ends the form. */
struct td_multipart_callbacks {
	bool (*part)(void *arg, const char *name, const char *filename); /* "": not said */
	bool (*content)(void *arg, const char *data, size_t size);       /* of the last part */
	void *arg;
};

enum td_multipart_state {
	TD_MULTIPART_EMPTY,
	TD_MULTIPART_PREAMBLE, /* the first boundary */
	TD_MULTIPART_BOUNDARY, /* a boundary, in its line */
	TD_MULTIPART_HEADER,
	TD_MULTIPART_CONTENT,
	TD_MULTIPART_ENDED
};

struct td_multipart {
	struct td_multipart_callbacks callbacks;
	enum td_multipart_state state;
	char boundary[208]; /* CR LF -- boundary */
	size_t boundary_size;
	char outer[208]; /* the form's own border, within a part of several files; else "" */
	char name[1024]; /* of the form's last part */
	size_t held;     /* so many bytes of it came last, and may be content yet */
	char header[8192];
	size_t header_size;
};

/* type: the Content-Type. False: no form, or no boundary. */
RT_NODISCARD bool td_multipart_init(struct td_multipart *form, const char *type,
	const struct td_multipart_callbacks *callbacks);
/* False: malformed, or not taken; nothing more may be given then. */
RT_NODISCARD bool td_multipart_feed(struct td_multipart *form, const char *data, size_t size);
bool td_multipart_complete(const struct td_multipart *form);

#endif
