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
struct td_form_taker {
	bool (*part)(void *arg, const char *name, const char *filename); /* "": not said */
	bool (*content)(void *arg, const char *data, size_t size);       /* of the last part */
	void *arg;
};

enum td_form_state {
	TD_FORM_EMPTY,
	TD_FORM_BEFORE, /* the first boundary */
	TD_FORM_BEHIND, /* a boundary, in its line */
	TD_FORM_HEADER,
	TD_FORM_CONTENT,
	TD_FORM_ENDED
};

struct td_form {
	struct td_form_taker taker;
	enum td_form_state state;
	char border[208]; /* CR LF -- boundary */
	size_t border_size;
	char outer[208]; /* the form's own border, within a part of several files; else "" */
	char name[1024]; /* of the form's last part */
	size_t held;     /* so many bytes of it came last, and may be content yet */
	char header[8192];
	size_t header_size;
};

/* type: the Content-Type. False: no form, or no boundary. */
RT_NODISCARD bool td_form_init(
	struct td_form *form, const char *type, const struct td_form_taker *taker);
/* False: malformed, or not taken; nothing more may be given then. */
RT_NODISCARD bool td_form_take(struct td_form *form, const char *data, size_t size);
bool td_form_whole(const struct td_form *form);

#endif
