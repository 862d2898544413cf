/* sharded.c - the HTTP handlers that change a sharded note. request->keep holds their progress. */
#include "cmd/examples/notes/sharded.h"

#include <string.h>

#include "cmd/examples/notes/answers.h"
#include "cmd/examples/notes/note.h"
#include "cmd/examples/notes/sharded.pb-c.h"
#include "cmd/examples/notes/subject.h"

#define STEPS_MAX  100u /* bounds the retries of a deletion that conflicts with updates */
#define TEXT(text) ((char *)(uintptr_t)(text))

/* The purpose of the handler's last call. */
enum stage {
	READING,
	WRITING,
	RESERVING, /* reserves the note's new subject, outside a transaction */
	RELEASING, /* releases the note's old subject, outside a transaction */
	/* completes another, interrupted change that has reserved the note's new subject */
	FINISHING,
	UNDOING /* releases the reservation of that interrupted change */
};

struct change {
	enum stage stage;
	/* `moves` is true if the note gets a new subject. The request's uuid identifies the
	 * reservation of that subject. */
	bool creates, moves;
	uint64_t base, seq; /* the note's sequence number before and after the change */
	/* reservation token of an interrupted change that has reserved the wanted subject, once one
	 * was found */
	char holder[128];
};
_Static_assert(sizeof(struct change) <= TROUPE_HTTP_KEEP, "it has to fit");

static void sharded_call(
	struct troupe_http *http, struct change *change, enum stage stage, struct troupe_part part)
{
	change->stage = stage;
	troupe_http_command(http, part.type, part.id, part.command, part.message);
}

static void sharded_release(struct troupe_http *http, struct change *change, enum stage stage,
	const char *subject, const char *token)
{
	char id[NOTES_SUBJECT_ID_SIZE];
	notes_subject_id(subject, id);
	sharded_call(http, change, stage,
		(struct troupe_part){"subject", id, "Release",
			TROUPE_MESSAGE(notes__sharded__release, .subject = TEXT(subject),
				.token = TEXT(token))});
}

/* Sends the commands that create, update or delete the note. `old` is the note as it was just read,
 * or NULL. */
static void sharded_send(const struct troupe_http_request *request, struct troupe_http *http,
	char *subject, const Notes__Sharded__ReadReply *old)
{
	struct change *change = request->keep;
	const Notes__Http__Note *body = (const void *)request->body;
	const char *id = change->creates ? request->uuid : request->path[0];
	char new_id[NOTES_SUBJECT_ID_SIZE] = "", old_id[NOTES_SUBJECT_ID_SIZE] = "";
	Notes__Sharded__Draft draft = NOTES__SHARDED__DRAFT__INIT, claim = draft;
	Notes__Sharded__Release release = NOTES__SHARDED__RELEASE__INIT;
	struct troupe_part parts[3];
	size_t count = 0;
	if (body != NULL) {
		draft.note_id = TEXT(id);
		draft.subject = claim.subject = subject;
		draft.token = claim.token = TEXT(change->moves ? request->uuid : "");
		draft.body = body->body;
		draft.colour = body->colour;
		draft.based_on = change->base;
		notes_subject_id(subject, new_id);
	}
	if (old != NULL) {
		release.subject = old->subject;
		release.token = old->token;
		notes_subject_id(old->subject, old_id);
	}
	const bool reserves = change->moves && change->stage != RESERVING;
	const bool releases = old != NULL && (change->moves || body == NULL);
	/* If the old and the new subject have the same hash, they share an entity. No transaction
	 * is used then, because a transaction can call each entity only once. */
	const bool together = (reserves || releases) && troupe_http_together_is_on(http) &&
			      strcmp(new_id, old_id) != 0;
	const ProtobufCMessage *reserve =
		TROUPE_MESSAGE(notes__sharded__reserve, .draft = together ? &claim : &draft);
	if (reserves) {
		parts[count++] = (struct troupe_part){"subject", new_id, "Reserve", reserve};
	}
	parts[count++] = (struct troupe_part){"note", id, body != NULL ? "Write" : "Delete",
		body != NULL ? TROUPE_MESSAGE(notes__sharded__write, .draft = &draft)
			     : TROUPE_MESSAGE(notes__sharded__delete, .based_on = change->base)};
	if (releases) {
		parts[count++] = (struct troupe_part){"subject", old_id, "Release", &release.base};
	}
	if (together) {
		change->stage = WRITING;
		troupe_http_together(http, parts, count);
	} else {
		sharded_call(http, change, reserves ? RESERVING : WRITING, parts[0]);
	}
}

/* Starts changing a note, usually by reading the note with the command Begin. A deletion outside a
 * transaction needs no read, since its reply names the note's subject. So if the caller's token may
 * not send Begin, the note is deleted without a transaction. */
static void sharded_start(
	const struct troupe_http_request *request, struct troupe_http *http, char *subject)
{
	struct change *change = request->keep;
	change->stage = READING;
	const bool deletes_alone =
		request->body == NULL &&
		(!troupe_http_together_is_on(http) ||
			!troupe_http_may_send(http, "note", request->path[0], "Begin"));
	if (change->creates || deletes_alone) {
		sharded_send(request, http, subject, NULL);
	} else {
		troupe_http_command(http, "note", request->path[0], "Begin", NULL);
	}
}

static void sharded_respond(const struct troupe_http_request *request, struct troupe_http *http)
{
	const struct change *change = request->keep;
	if (change->creates) {
		notes_respond_created(http, "/sharded/notes/", request->uuid);
	} else if (request->body != NULL) {
		notes_respond_changed(http, request->path[0], change->seq);
	} else {
		troupe_http_respond(http, 204, NULL);
	}
}

/* Returns true if the request has an If-Match other than "*". It then applies only to the version
 * of the note that it first read. */
static bool sharded_is_pinned(struct troupe_http *http)
{
	const char *match = troupe_http_request_header(http, "If-Match");
	return match != NULL && strcmp(match, "*") != 0;
}

static void sharded_read(
	const struct troupe_http_request *request, struct troupe_http *http, char *subject)
{
	struct change *change = request->keep;
	const Notes__Sharded__ReadReply *note = (const void *)request->answer.message;
	change->seq = request->answer.seq;
	if (request->answer.events > 0 || strcmp(note->token, request->uuid) == 0) {
		sharded_respond(request, http); /* An earlier attempt has made the change. */
		return;
	}
	change->base = request->step > 1 && sharded_is_pinned(http) ? change->base : change->seq;
	change->moves = request->body != NULL && strcmp(subject, note->subject) != 0;
	sharded_send(request, http, subject, note);
}

static void sharded_refused(
	const struct troupe_http_request *request, struct troupe_http *http, char *subject)
{
	struct change *change = request->keep;
	const struct troupe_http_answer *answer = &request->answer;
	const Notes__Sharded__Draft *holder = TROUPE_AS(notes__sharded__draft, answer->message);
	if (change->stage == FINISHING) {
		/* This request tried to finish another request's interrupted change, but that
		 * change's note has changed since. So release the unique subject that it
		 * reserved. */
		sharded_release(http, change, UNDOING, subject, change->holder);
	} else if (holder != NULL && holder->note_id[0] != '\0' && change->holder[0] == '\0') {
		memcpy(change->holder, holder->token,
			strnlen(holder->token, sizeof(change->holder) - 1));
		sharded_call(http, change, FINISHING,
			(struct troupe_part){"note", holder->note_id, "Write",
				TROUPE_MESSAGE(notes__sharded__write,
					.draft = (void *)(uintptr_t)holder)});
	} else if (change->creates && holder == NULL) {
		/* The note exists, which only an earlier attempt of this request can have
		 * caused. */
		sharded_respond(request, http);
	} else if (request->body == NULL && strcmp(answer->error, NOTES_CHANGED) == 0 &&
		   !sharded_is_pinned(http) && request->step < STEPS_MAX) {
		sharded_start(request, http, subject);
	} else {
		notes_respond_refused(http, answer->error);
	}
}

void notes_sharded_change(const struct troupe_http_request *request, struct troupe_http *http)
{
	struct change *change = request->keep;
	const struct troupe_http_answer *answer = &request->answer;
	const Notes__Sharded__Written *written =
		TROUPE_AS(notes__sharded__written, answer->message);
	char subject[NOTES_SUBJECT_SIZE] = "";
	if (request->body != NULL && !notes_take_body(request, http, subject)) {
		return;
	}
	/* If a Delete emitted no event, the node deduplicated it as a retry, so start over: an
	 * earlier attempt of this request may have used the same command id for the command
	 * Begin. */
	const bool is_not_deleted =
		request->body == NULL && change->stage == WRITING && answer->events == 0;
	if (answer->refused) {
		sharded_refused(request, http, subject);
	} else if (request->step == 0 || change->stage == FINISHING || change->stage == UNDOING ||
		   is_not_deleted) {
		sharded_start(request, http, subject);
	} else if (change->stage == READING) {
		sharded_read(request, http, subject);
	} else if (change->stage == RESERVING) {
		sharded_send(request, http, subject, NULL);
	} else if (request->parts != NULL) {
		change->seq = request->parts[change->moves ? 1 : 0].seq;
		sharded_respond(request, http);
	} else if (written != NULL && written->freed != NULL) {
		change->seq = answer->seq;
		sharded_release(
			http, change, RELEASING, written->freed->subject, written->freed->token);
	} else {
		change->seq = change->stage == WRITING ? answer->seq : change->seq;
		sharded_respond(request, http);
	}
}

void notes_sharded_create(const struct troupe_http_request *request, struct troupe_http *http)
{
	struct change *change = request->keep;
	change->creates = change->moves = true;
	notes_sharded_change(request, http);
}
