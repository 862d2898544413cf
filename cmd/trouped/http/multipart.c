#include "cmd/trouped/http/multipart.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Of `word; a=b; c="d"` the value of one name; "": it has none, or one that is too long. A
 * backslash is a letter, as browsers send it. */
static void form_parameter(const char *line, const char *name, char *out, size_t room)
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

/* Its first boundary may come without a line before it. False: the type names none. */
static bool form_set_border(struct td_form *form, const char *type)
{
	memcpy(form->border, "\r\n--", 4);
	form_parameter(type, "boundary", form->border + 4, 201);
	form->border_size = strlen(form->border);
	form->held = 2;
	return form->border_size > 4;
}

bool td_form_init(struct td_form *form, const char *type, const struct td_form_taker *taker)
{
	*form = (struct td_form){.taker = *taker};
	return form_set_border(form, type) && strncasecmp(type, "multipart/form-data", 19) == 0;
}

static bool form_give(struct td_form *form, const char *data, size_t size)
{
	return size == 0 || form->state != TD_FORM_CONTENT ||
	       form->taker.content(form->taker.arg, data, size);
}

/* Up to the next boundary. Its only CR is its first byte, so no two tries overlap. */
static bool form_content(struct td_form *form, const char *data, size_t size, size_t *out_taken)
{
	size_t more = form->border_size - form->held;
	more = more < size ? more : size;
	if (memcmp(data, form->border + form->held, more) == 0) {
		*out_taken = more;
		form->held += more;
		if (form->held == form->border_size) {
			form->state = TD_FORM_BEHIND;
			form->held = form->header_size = 0;
		}
		return true;
	}
	size_t held = form->held;
	form->held = *out_taken = 0;
	if (held > 0) {
		return form_give(form, form->border, held);
	}
	const char *next = memmem(data, size, form->border, form->border_size);
	if (next == NULL) {
		size_t tail = size - 1 < form->border_size ? size - 1 : form->border_size;
		next = memrchr(data + size - tail, '\r', tail);
	}
	*out_taken = next == NULL ? size : (size_t)(next - data);
	return form_give(form, data, *out_taken);
}

/* The value of a header of the part; name: with the CR LF before and the colon behind it. */
static const char *form_line(const struct td_form *form, const char *name)
{
	const char *line = strcasestr(form->header, name);
	line = line == NULL ? "" : line + strlen(name);
	return line + strspn(line, " \t");
}

static bool form_begin_part(struct td_form *form)
{
	char filename[1024];
	const char *disposition = form_line(form, "\r\ncontent-disposition:");
	const char *type = form_line(form, "\r\ncontent-type:");
	if (strcasestr(disposition, "\r\ncontent-disposition:") != NULL ||
		strcasestr(type, "\r\ncontent-type:") != NULL) {
		return false;
	}
	if (form->outer[0] == '\0') {
		form_parameter(disposition, "name", form->name, sizeof(form->name));
		if (strncasecmp(type, "multipart/mixed", 15) == 0) {
			memcpy(form->outer, form->border, sizeof(form->outer));
			form->state = TD_FORM_BEFORE;
			return form_set_border(form, type);
		}
	}
	form_parameter(disposition, "filename", filename, sizeof(filename));
	form->state = TD_FORM_CONTENT;
	return form->taker.part(form->taker.arg, form->name, filename);
}

/* After the last boundary: the form's, or that of several files. */
static enum td_form_state form_end(struct td_form *form)
{
	if (form->outer[0] == '\0') {
		return TD_FORM_ENDED;
	}
	memcpy(form->border, form->outer, sizeof(form->border));
	form->border_size = strlen(form->border);
	form->outer[0] = '\0';
	return TD_FORM_BEFORE;
}

/* A byte of the boundary's line or of the headers, which are kept from its CR LF on. */
static bool form_header(struct td_form *form, char c)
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
		form->state = c == '-' ? form_end(form) : TD_FORM_HEADER;
		return strcmp(form->header, "--") == 0 || strcmp(form->header, "\r\n") == 0;
	}
	bool ends = form->header_size >= 4 &&
		    strcmp(form->header + form->header_size - 4, "\r\n\r\n") == 0;
	return !ends || form_begin_part(form);
}

bool td_form_take(struct td_form *form, const char *data, size_t size)
{
	bool good = true;
	while (good && size > 0 && form->state != TD_FORM_ENDED) {
		size_t taken = 1;
		form->state = form->state == TD_FORM_EMPTY ? TD_FORM_BEFORE : form->state;
		good = form->state == TD_FORM_BEFORE || form->state == TD_FORM_CONTENT
			       ? form_content(form, data, size, &taken)
			       : form_header(form, data[0]);
		data += taken;
		size -= taken;
	}
	return good;
}

bool td_form_whole(const struct td_form *form)
{
	return form->state == TD_FORM_EMPTY || form->state == TD_FORM_ENDED;
}
