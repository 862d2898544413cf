/*
 * sharded.c - the multi-step HTTP handlers that change a sharded note: reserve the new subject,
 * write the note, release the old subject. request->keep holds the progress between steps.
 */
#include "actors/apps/notes/sharded.h"

#include <string.h>

#include "actors/apps/notes/answers.h"
#include "actors/apps/notes/sharded.pb-c.h"
#include "actors/apps/notes/subject.h"

/* What the last call was for. */
enum stage {
	READING,
	RESERVING,
	WRITING,
	RELEASING
};

/* Kept between the steps. */
struct change {
	enum stage stage;
	bool moves;         /* to another subject, which is reserved under the request's uuid */
	uint64_t base, seq; /* of the note, before and after */
};
_Static_assert(sizeof(struct change) <= TROUPE_HTTP_KEEP, "it has to fit");

/* What the note is to become, with the subject as it is kept. False: the body is no note. */
static bool sharded_note_draft_of(const struct troupe_http_request *request,
	struct troupe_http *http, char subject[NOTES_SUBJECT_SIZE], Notes__Sharded__Draft *out)
{
	const struct change *change = request->keep;
	const Notes__Http__Note *note = (const void *)request->body;
	notes__sharded__draft__init(out);
	out->note_id = (char *)(uintptr_t)(change->base > 0 ? request->path[0] : request->uuid);
	out->subject = subject;
	out->body = note->body;
	out->colour = note->colour;
	out->based_on = change->base;
	return notes_take_body(request, http, subject);
}

/* Reserves the subject if it is another one, and writes the note then. */
static void sharded_note_go_on(const struct troupe_http_request *request, struct troupe_http *http,
	Notes__Sharded__Draft *draft)
{
	struct change *change = request->keep;
	if (change->moves) {
		draft->token = (char *)(uintptr_t)request->uuid;
	}
	if (change->moves && change->stage == READING) {
		Notes__Sharded__Reserve command = NOTES__SHARDED__RESERVE__INIT;
		char id[NOTES_SUBJECT_ID_SIZE];
		notes_subject_id(draft->subject, id);
		command.draft = draft;
		change->stage = RESERVING;
		troupe_http_command(http, "subject", id, "Reserve", &command.base);
	} else {
		Notes__Sharded__Write command = NOTES__SHARDED__WRITE__INIT;
		command.draft = draft;
		change->stage = WRITING;
		troupe_http_command(http, "note", draft->note_id, "Write", &command.base);
	}
}

static void sharded_note_release(
	struct troupe_http *http, struct change *change, const Notes__Sharded__Release *freed)
{
	char id[NOTES_SUBJECT_ID_SIZE];
	notes_subject_id(freed->subject, id);
	change->stage = RELEASING;
	troupe_http_command(http, "subject", id, "Release", &freed->base);
}

void notes_sharded_create(const struct troupe_http_request *request, struct troupe_http *http)
{
	struct change *change = request->keep;
	char subject[NOTES_SUBJECT_SIZE];
	Notes__Sharded__Draft draft;
	change->moves = true;
	if (request->answer.refused) {
		notes_respond_refused(http, request->answer.error);
	} else if (change->stage == WRITING) {
		notes_respond_created(http, "/sharded/notes/", request->uuid);
	} else if (sharded_note_draft_of(request, http, subject, &draft)) {
		sharded_note_go_on(request, http, &draft);
	}
}

/* With the answer of Begin. */
static void begin_update(const struct troupe_http_request *request, struct troupe_http *http)
{
	struct change *change = request->keep;
	const Notes__Sharded__ReadReply *note = (const void *)request->answer.message;
	char subject[NOTES_SUBJECT_SIZE];
	Notes__Sharded__Draft draft;
	change->base = request->answer.seq;
	if (strcmp(note->token, request->uuid) == 0) {
		/* Done by an earlier version, which did not begin like this. */
		notes_respond_changed(http, request->path[0], request->answer.seq);
	} else if (sharded_note_draft_of(request, http, subject, &draft)) {
		change->moves = strcmp(subject, note->subject) != 0;
		sharded_note_go_on(request, http, &draft);
	}
}

void notes_sharded_update(const struct troupe_http_request *request, struct troupe_http *http)
{
	struct change *change = request->keep;
	const struct troupe_http_answer *answer = &request->answer;
	char subject[NOTES_SUBJECT_SIZE];
	Notes__Sharded__Draft draft;
	if (request->step == 0) {
		Notes__Sharded__Begin command = NOTES__SHARDED__BEGIN__INIT;
		if (notes_take_body(request, http, subject)) {
			troupe_http_command(http, "note", request->path[0], "Begin", &command.base);
		}
	} else if (answer->refused) {
		notes_respond_refused(http, answer->error);
	} else if (change->stage == READING) {
		begin_update(request, http);
	} else if (change->stage == RESERVING) {
		if (sharded_note_draft_of(request, http, subject, &draft)) {
			sharded_note_go_on(request, http, &draft);
		}
	} else {
		const Notes__Sharded__Written *written = (const void *)answer->message;
		bool wrote = change->stage == WRITING;
		change->seq = wrote ? answer->seq : change->seq;
		if (wrote && written->freed != NULL) {
			sharded_note_release(http, change, written->freed);
		} else {
			notes_respond_changed(http, request->path[0], change->seq);
		}
	}
}

void notes_sharded_delete(const struct troupe_http_request *request, struct troupe_http *http)
{
	const Notes__Sharded__Written *written = (const void *)request->answer.message;
	if (request->step == 0) {
		Notes__Sharded__Delete command = NOTES__SHARDED__DELETE__INIT;
		troupe_http_command(http, "note", request->path[0], "Delete", &command.base);
	} else if (request->step == 1 && request->answer.refused) {
		notes_respond_refused(http, request->answer.error);
	} else if (request->step == 1) {
		sharded_note_release(http, request->keep, written->freed);
	} else {
		troupe_http_respond(http, 204, NULL);
	}
}
