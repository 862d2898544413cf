/*
 * routes.c - the route table of the notes example, the handlers that change /notes, and the
 * handlers that read the views. The handlers that change /sharded/notes are in sharded.c.
 */
#include "cmd/examples/notes/answers.h"
#include "cmd/examples/notes/application.h"
#include "cmd/examples/notes/notebook.h"
#include "cmd/examples/notes/notes.pb-c.h"
#include "cmd/examples/notes/sharded.h"

#define NOTEBOOK "notebook", "notes" /* type and id of the only notebook */

/* ---- changes of the notebook; sharded.c changes the sharded notes ---------------------------- */

static void notes_http_create(const struct troupe_http_request *request, struct troupe_http *http)
{
	const Notes__Http__Note *note = (const void *)request->body;
	char subject[NOTES_SUBJECT_SIZE];
	if (request->step == 0) {
		Notes__CreateNote command = NOTES__CREATE_NOTE__INIT;
		command.note_id = (char *)(uintptr_t)request->uuid;
		command.subject = subject;
		command.body = note->body;
		command.colour = note->colour;
		if (notes_take_body(request, http, subject)) {
			troupe_http_command(http, NOTEBOOK, "CreateNote", &command.base);
		}
	} else if (request->answer.refused) {
		notes_respond_refused(http, request->answer.error);
	} else {
		notes_respond_created(http, "/notes/", request->uuid);
	}
}

static void notes_http_update(const struct troupe_http_request *request, struct troupe_http *http)
{
	const Notes__Http__Note *note = (const void *)request->body;
	char subject[NOTES_SUBJECT_SIZE];
	if (request->step == 0) {
		Notes__UpdateNote command = NOTES__UPDATE_NOTE__INIT;
		command.note_id = (char *)(uintptr_t)request->path[0];
		command.subject = subject;
		command.body = note->body;
		command.colour = note->colour;
		if (notes_take_body(request, http, subject)) {
			troupe_http_command(http, NOTEBOOK, "UpdateNote", &command.base);
		}
	} else if (request->answer.refused) {
		notes_respond_refused(http, request->answer.error);
	} else {
		notes_respond_changed(http, request->path[0], request->answer.seq);
	}
}

static void notes_http_delete(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		Notes__DeleteNote command = NOTES__DELETE_NOTE__INIT;
		command.note_id = (char *)(uintptr_t)request->path[0];
		troupe_http_command(http, NOTEBOOK, "DeleteNote", &command.base);
	} else if (request->answer.refused) {
		notes_respond_refused(http, request->answer.error);
	} else {
		troupe_http_respond(http, 204, NULL);
	}
}

/* ---- reads, which are the same for both views ------------------------------------------------ */

static void show_in(
	const char *view, const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		troupe_http_forward(http, view, "note");
	} else {
		troupe_http_respond_row(http, &request->answer, NOTES_MISSING);
	}
}

static void list_in(
	const char *view, const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step > 0) {
		troupe_http_respond_rows(http, &request->answer, "notes");
		return;
	}
	const char *subject = troupe_http_parameter(http, "subject");
	const char *after = troupe_http_parameter(http, "after");
	if (subject != NULL) {
		Notes__Http__BySubject by = NOTES__HTTP__BY_SUBJECT__INIT;
		by.subject = (char *)(uintptr_t)subject;
		troupe_http_ask(http, view, "subject", &by.base);
		return;
	}
	Notes__Http__Page page = NOTES__HTTP__PAGE__INIT;
	page.limit = 100;
	if (troupe_http_number(http, "limit", 1, 1000, &page.limit)) {
		page.after = after == NULL ? page.after : (char *)(uintptr_t)after;
		troupe_http_ask(http, view, "notes", &page.base);
	}
}

static void notes_http_show(const struct troupe_http_request *request, struct troupe_http *http)
{
	show_in("notes", request, http);
}

static void notes_http_list(const struct troupe_http_request *request, struct troupe_http *http)
{
	list_in("notes", request, http);
}

static void show_sharded(const struct troupe_http_request *request, struct troupe_http *http)
{
	show_in("sharded_notes", request, http);
}

static void list_sharded(const struct troupe_http_request *request, struct troupe_http *http)
{
	list_in("sharded_notes", request, http);
}

static const struct troupe_http_field list_parameters[] = {
	{"subject", "the note with this subject only"},
	{"after", "cursor: the last noteId of the previous page"},
	{"limit", "maximum number of notes, up to 1000 (default: 100)"},
	{0},
};

const struct troupe_route notes_routes[] = {
	{"POST", "/notes", "Creates a note, whose subject must be unique.",
		&notes__http__note__descriptor, &notes__http__created__descriptor, NULL,
		notes_http_create},
	{"GET", "/notes", "Notes by id, or the one with a subject.", NULL,
		&notes__http__list__descriptor, list_parameters, notes_http_list},
	{"GET", "/notes/{id}", "One note.", NULL, &notes__http__shown__descriptor, NULL,
		notes_http_show},
	{"PUT", "/notes/{id}",
		"Replaces a note: without a body it is empty, without a colour it keeps its own.",
		&notes__http__note__descriptor, &notes__http__changed__descriptor, NULL,
		notes_http_update},
	{"DELETE", "/notes/{id}", "Deletes a note; its subject is free again.", NULL, NULL, NULL,
		notes_http_delete},

	{"POST", "/sharded/notes", "Creates a note as a separate entity, with a unique subject.",
		&notes__http__note__descriptor, &notes__http__created__descriptor, NULL,
		notes_sharded_create},
	{"GET", "/sharded/notes", "Notes by id, or the one with a subject.", NULL,
		&notes__http__list__descriptor, list_parameters, list_sharded},
	{"GET", "/sharded/notes/{id}", "One note.", NULL, &notes__http__shown__descriptor, NULL,
		show_sharded},
	{"PUT", "/sharded/notes/{id}",
		"Replaces a note: without a body it is empty, without a colour it keeps its own.",
		&notes__http__note__descriptor, &notes__http__changed__descriptor, NULL,
		notes_sharded_change},
	{"DELETE", "/sharded/notes/{id}", "Deletes a note; its subject is free again.", NULL, NULL,
		NULL, notes_sharded_change},
	{0},
};
