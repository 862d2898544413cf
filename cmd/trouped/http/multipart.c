/* multipart.c - splits a multipart/form-data body into its parts as the bytes arrive. */
#include "cmd/trouped/http/multipart.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Copies the value of the parameter `name` from a line like `word; a=b; c="d"`. Writes "" if it is
 * missing or too long. A backslash is not an escape, since browsers send it literally. */
static void multipart_parameter(const char *line, const char *name, char *out, size_t room)
{
	out[0] = '\0';
	for (const char *at = line + strcspn(line, ";\r"); *at == ';'; at += strcspn(at, ";\r")) {
		at += strspn(at, "; \t");
		size_t size = strcspn(at, "=; \t\r");
		bool found = size == strlen(name) && strncasecmp(at, name, size) == 0;
		at += size;
		at += strspn(at, "= \t");
		bool quoted = *at == '"';
		at += quoted ? 1 : 0;
		size = strcspn(at, quoted ? "\"\r" : "; \t\r");
		if (found && size < room) {
			snprintf(out, room, "%.*s", (int)size, at);
			return;
		}
		at += size;
	}
}

/* Takes the boundary from `type`, the value of Content-Type. Returns false if it has none. The
 * first boundary needs no CR LF before it, so these two bytes count as already matched. */
static bool multipart_set_border(struct td_multipart *form, const char *type)
{
	memcpy(form->boundary, "\r\n--", 4);
	multipart_parameter(type, "boundary", form->boundary + 4, 201);
	form->boundary_size = strlen(form->boundary);
	form->held = 2;
	return form->boundary_size > 4;
}

bool td_multipart_init(
	struct td_multipart *form, const char *type, const struct td_multipart_callbacks *callbacks)
{
	*form = (struct td_multipart){.callbacks = *callbacks};
	return multipart_set_border(form, type) &&
	       strncasecmp(type, "multipart/form-data", 19) == 0;
}

static bool multipart_give(struct td_multipart *form, const char *data, size_t size)
{
	return size == 0 || form->state != TD_MULTIPART_CONTENT ||
	       form->callbacks.content(form->callbacks.arg, data, size);
}

/* Consumes content up to the next boundary. A boundary has a CR only as its first byte, so partial
 * matches cannot overlap. */
static bool multipart_content(
	struct td_multipart *form, const char *data, size_t size, size_t *out_taken)
{
	size_t more = form->boundary_size - form->held;
	more = more < size ? more : size;
	if (memcmp(data, form->boundary + form->held, more) == 0) {
		*out_taken = more;
		form->held += more;
		if (form->held == form->boundary_size) {
			form->state = TD_MULTIPART_BOUNDARY;
			form->held = form->header_size = 0;
		}
		return true;
	}
	size_t held = form->held;
	form->held = *out_taken = 0;
	if (held > 0) {
		return multipart_give(form, form->boundary, held);
	}
	const char *next = memmem(data, size, form->boundary, form->boundary_size);
	if (next == NULL) {
		size_t tail = size - 1 < form->boundary_size ? size - 1 : form->boundary_size;
		next = memrchr(data + size - tail, '\r', tail);
	}
	*out_taken = next == NULL ? size : (size_t)(next - data);
	return multipart_give(form, data, *out_taken);
}

/* Returns the value of a part's header, or "". `name` has the form "\r\nname:". */
static const char *multipart_line(const struct td_multipart *form, const char *name)
{
	const char *line = strcasestr(form->header, name);
	line = line == NULL ? "" : line + strlen(name);
	return line + strspn(line, " \t");
}

static bool multipart_begin_part(struct td_multipart *form)
{
	char filename[1024];
	const char *disposition = multipart_line(form, "\r\ncontent-disposition:");
	const char *type = multipart_line(form, "\r\ncontent-type:");
	if (strcasestr(disposition, "\r\ncontent-disposition:") != NULL ||
		strcasestr(type, "\r\ncontent-type:") != NULL) {
		return false;
	}
	if (form->outer[0] == '\0') {
		multipart_parameter(disposition, "name", form->name, sizeof(form->name));
		if (strncasecmp(type, "multipart/mixed", 15) == 0) {
			memcpy(form->outer, form->boundary, sizeof(form->outer));
			form->state = TD_MULTIPART_PREAMBLE;
			return multipart_set_border(form, type);
		}
	}
	multipart_parameter(disposition, "filename", filename, sizeof(filename));
	form->state = TD_MULTIPART_CONTENT;
	return form->callbacks.part(form->callbacks.arg, form->name, filename);
}

/* Handles a closing boundary, which ends either the form or a nested multipart/mixed part. */
static enum td_multipart_state multipart_end(struct td_multipart *form)
{
	if (form->outer[0] == '\0') {
		return TD_MULTIPART_ENDED;
	}
	memcpy(form->boundary, form->outer, sizeof(form->boundary));
	form->boundary_size = strlen(form->boundary);
	form->outer[0] = '\0';
	return TD_MULTIPART_PREAMBLE;
}

/* Consumes the next byte of what follows a boundary: either the closing "--", or the part's
 * headers, which are buffered together with the CR LF before them. */
static bool multipart_header(struct td_multipart *form, char c)
{
	if (form->header_size == 0 && (c == ' ' || c == '\t')) {
		return true;
	}
	if (c == '\0' || form->header_size == sizeof(form->header) - 1) {
		return false;
	}
	form->header[form->header_size++] = c;
	form->header[form->header_size] = '\0';
	if (form->header_size == 2) {
		form->state = c == '-' ? multipart_end(form) : TD_MULTIPART_HEADER;
		return strcmp(form->header, "--") == 0 || strcmp(form->header, "\r\n") == 0;
	}
	bool ends = form->header_size >= 4 &&
		    strcmp(form->header + form->header_size - 4, "\r\n\r\n") == 0;
	return !ends || multipart_begin_part(form);
}

bool td_multipart_feed(struct td_multipart *form, const char *data, size_t size)
{
	bool good = true;
	while (good && size > 0 && form->state != TD_MULTIPART_ENDED) {
		size_t taken = 1;
		form->state =
			form->state == TD_MULTIPART_EMPTY ? TD_MULTIPART_PREAMBLE : form->state;
		good = form->state == TD_MULTIPART_PREAMBLE || form->state == TD_MULTIPART_CONTENT
			       ? multipart_content(form, data, size, &taken)
			       : multipart_header(form, data[0]);
		data += taken;
		size -= taken;
	}
	return good;
}

bool td_multipart_complete(const struct td_multipart *form)
{
	return form->state == TD_MULTIPART_EMPTY || form->state == TD_MULTIPART_ENDED;
}
