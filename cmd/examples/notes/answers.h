/*
 * answers.h - request validation and HTTP responses that both implementations of the notes example
 * (/notes and /sharded/notes) share.
 */
#ifndef CMD_EXAMPLES_NOTES_ANSWERS_H
#define CMD_EXAMPLES_NOTES_ANSWERS_H

#include <troupe/route.h>

#include "cmd/examples/notes/http.pb-c.h"
#include "cmd/examples/notes/text.h"

/* Validates the note in the request body, and writes its trimmed subject to out_subject. Responds
 * with 400 and returns false if the note is invalid. */
bool notes_take_body(const struct troupe_http_request *request, struct troupe_http *http,
	char out_subject[NOTES_SUBJECT_SIZE]);
/* Responds to a refused command: with 404 if error is NOTES_MISSING, and with 409 otherwise. */
void notes_respond_refused(struct troupe_http *http, const char *error);
/* Responds with 201, the new note's id and a Location header. path is the path of the collection,
 * with a trailing slash. */
void notes_respond_created(struct troupe_http *http, const char *path, const char *id);
/* Responds with 200, the note's id and the sequence number seq. */
void notes_respond_changed(struct troupe_http *http, const char *id, uint64_t seq);

#endif
