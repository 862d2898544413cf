/* answers.c - validates a note in an HTTP request, and builds the responses about notes. */
#include "cmd/examples/notes/answers.h"

#include <string.h>

#include "cmd/examples/notes/notebook.h"

bool notes_take_body(const struct troupe_http_request *request, struct troupe_http *http,
	char out_subject[NOTES_SUBJECT_SIZE])
{
	const Notes__Http__Note *note = (const void *)request->body;
	const struct notes_text text = {note->subject, note->body, note->colour};
	const char *field;
	const char *wrong = notes_text_check(&text, out_subject, &field);
	if (wrong != NULL) {
		troupe_http_invalid(http, field, "%s", wrong);
	}
	return wrong == NULL;
}

void notes_respond_refused(struct troupe_http *http, const char *error)
{
	troupe_http_fail(http, strcmp(error, NOTES_MISSING) == 0 ? 404 : 409, "%s", error);
}

void notes_respond_created(struct troupe_http *http, const char *path, const char *id)
{
	char location[80];
	size_t size = strlen(path);
	memcpy(location, path, size);
	memcpy(location + size, id, strlen(id) + 1);
	Notes__Http__Created created = NOTES__HTTP__CREATED__INIT;
	created.noteid = (char *)(uintptr_t)id;
	troupe_http_header(http, "Location", location);
	troupe_http_respond(http, 201, &created.base);
}

void notes_respond_changed(struct troupe_http *http, const char *id, uint64_t seq)
{
	Notes__Http__Changed changed = NOTES__HTTP__CHANGED__INIT;
	changed.noteid = (char *)(uintptr_t)id;
	changed.sequencenr = seq;
	troupe_http_respond(http, 200, &changed.base);
}
