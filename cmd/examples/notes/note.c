/*
 * note.c - the aggregate "note". Writes use optimistic concurrency: a draft names the sequence
 * number that it is based on, and is refused if the note has changed since.
 */
#include "cmd/examples/notes/note.h"

#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/notes/notebook.h"
#include "cmd/examples/notes/sharded.pb-c.h"

enum {
	WRITE,
	DELETE,
	BEGIN
};
enum {
	WRITTEN,
	DELETED
};

/* A note's subject line, and the token that identifies the note's reservation of that subject
 * line. */
struct holding {
	/* a note's subject line, and the id of its reservation; NULL if there is no subject */
	char *subject, *token;
};
struct note {
	uint64_t seq; /* 0 until the note is first written */
	/* `held` is the subject line that the note has reserved; it is empty once the note is
	 * permanently deleted. `freed` is the subject line that the note's last change gave up. */
	struct holding held, freed;
	char *colour;
};

static void note_let_go(struct holding *holding)
{
	troupe_free(holding->subject);
	troupe_free(holding->token);
	*holding = (struct holding){0};
}

static void note_hold(struct holding *holding, const char *subject, const char *token)
{
	struct holding new = {troupe_strdup(subject), troupe_strdup(token)};
	note_let_go(holding);
	*holding = new;
}

static void take_colour(struct note *note, const char *colour)
{
	char *new = troupe_strdup(colour);
	troupe_free(note->colour);
	note->colour = new;
}

static void note_done(void *state)
{
	struct note *note = state;
	note_let_go(&note->held);
	note_let_go(&note->freed);
	troupe_free(note->colour);
}

/* Fills `room`, a caller-provided message, with a note's subject and the token that has reserved
 * that subject, and returns the message. Returns NULL if `holding` has no subject. */
static Notes__Sharded__Release *as_message(
	const struct holding *holding, Notes__Sharded__Release *room)
{
	notes__sharded__release__init(room);
	room->subject = holding->subject;
	room->token = holding->token;
	return holding->subject == NULL ? NULL : room;
}

/* ---- commands ------------------------------------------------------------------------------ */

static void reply_freed(struct troupe_out *out, Notes__Sharded__Release *freed)
{
	troupe_reply(out, TROUPE_MESSAGE(notes__sharded__written, .freed = freed));
}

/* Emits NoteWritten for a draft that has passed the checks. */
static void note_write(
	const struct note *note, const Notes__Sharded__Draft *draft, struct troupe_out *out)
{
	Notes__Sharded__NoteWritten event = NOTES__SHARDED__NOTE_WRITTEN__INIT;
	Notes__Sharded__Release freed;
	bool moves = draft->token[0] != '\0';
	event.subject = moves ? draft->subject : note->held.subject;
	event.token = moves ? draft->token : note->held.token;
	event.body = draft->body;
	event.colour = draft->colour[0] != '\0' ? draft->colour
		       : note->colour != NULL   ? note->colour
						: (char *)(uintptr_t)"white";
	event.freed = moves ? as_message(&note->held, &freed) : NULL;
	troupe_emit(out, &event.base);
	reply_freed(out, event.freed);
}

static bool decide_write(
	const struct note *note, const Notes__Sharded__Draft *draft, struct troupe_out *out)
{
	bool exists = note->held.subject != NULL;
	Notes__Sharded__Release freed;
	if (draft == NULL || (!exists && draft->token[0] == '\0')) {
		return troupe_refuse(out, "a draft with a reserved subject is needed");
	}
	if (!exists && (note->seq > 0 || draft->based_on > 0)) {
		return troupe_refuse(out, NOTES_MISSING);
	}
	if (exists && strcmp(note->held.token, draft->token) == 0 &&
		strcmp(note->held.subject, draft->subject) == 0) {
		/* The note already has this draft's reservation token and subject, so the command
		 * is a retry. */
		reply_freed(out, as_message(&note->freed, &freed));
		return true;
	}
	if (note->seq != draft->based_on) {
		return troupe_refuse(out, NOTES_CHANGED);
	}
	note_write(note, draft, out);
	return true;
}

static bool note_decide_delete(
	const struct note *note, const Notes__Sharded__Delete *command, struct troupe_out *out)
{
	Notes__Sharded__NoteDeleted event = NOTES__SHARDED__NOTE_DELETED__INIT;
	Notes__Sharded__Release freed;
	event.freed = as_message(&note->held, &freed);
	if (event.freed == NULL) {
		return troupe_refuse(out, NOTES_MISSING);
	}
	if (command->based_on != 0 && command->based_on != note->seq) {
		return troupe_refuse(out, NOTES_CHANGED);
	}
	troupe_emit(out, &event.base);
	reply_freed(out, event.freed);
	return true;
}

static bool reply_read(const struct note *note, struct troupe_out *out)
{
	if (note->held.subject == NULL) {
		return troupe_refuse(out, NOTES_MISSING);
	}
	Notes__Sharded__ReadReply reply = NOTES__SHARDED__READ_REPLY__INIT;
	reply.subject = note->held.subject;
	reply.token = note->held.token;
	troupe_reply(out, &reply.base);
	return true;
}

static bool note_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Notes__Sharded__Write *write_it = (const void *)command->message;
	switch (command->index) {
	case WRITE:
		return decide_write(state, write_it->draft, out);
	case DELETE:
		return note_decide_delete(state, (const void *)command->message, out);
	default:
		return reply_read(state, out);
	}
}

/* ---- events and queries -------------------------------------------------------------------- */

static void take_freed(struct note *note, const Notes__Sharded__Release *freed)
{
	if (freed == NULL) {
		note_let_go(&note->freed);
	} else {
		note_hold(&note->freed, freed->subject, freed->token);
	}
}

static bool note_evolve(void *state, const struct troupe_event *event)
{
	struct note *note = state;
	bool exists = note->held.subject != NULL;
	if (!exists && (event->seq > 1 || event->index == DELETED)) {
		return false;
	}
	note->seq = event->seq;
	if (event->index == WRITTEN) {
		const Notes__Sharded__NoteWritten *written = (const void *)event->message;
		note_hold(&note->held, written->subject, written->token);
		take_freed(note, written->freed);
		take_colour(note, written->colour);
	} else {
		take_freed(note,
			((const Notes__Sharded__NoteDeleted *)(const void *)event->message)->freed);
		note_let_go(&note->held);
	}
	return true;
}

static bool note_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	return reply_read(state, out);
}

static void note_save(const void *state, struct troupe_out *out)
{
	const struct note *note = state;
	Notes__Sharded__NoteState saved = NOTES__SHARDED__NOTE_STATE__INIT;
	Notes__Sharded__Release held, freed;
	saved.seq = note->seq;
	saved.colour = note->colour == NULL ? saved.colour : note->colour;
	saved.held = as_message(&note->held, &held);
	saved.freed = as_message(&note->freed, &freed);
	troupe_reply(out, &saved.base);
}

static bool note_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct note *note = state;
	const Notes__Sharded__NoteState *saved = (const void *)snapshot;
	note->seq = saved->seq;
	take_colour(note, saved->colour);
	take_freed(note, saved->freed);
	if (saved->held != NULL) {
		note_hold(&note->held, saved->held->subject, saved->held->token);
	}
	return true;
}

static const struct troupe_command_type commands[] = {
	[WRITE] = {"Write", &notes__sharded__write__descriptor,
		&notes__sharded__written__descriptor},
	[DELETE] = {"Delete", &notes__sharded__delete__descriptor,
		&notes__sharded__written__descriptor},
	[BEGIN] = {"Begin", &notes__sharded__begin__descriptor,
		&notes__sharded__read_reply__descriptor},
	{0},
};
static const struct troupe_event_type events[] = {
	[WRITTEN] = {"NoteWritten", 1, &notes__sharded__note_written__descriptor, NULL},
	[DELETED] = {"NoteDeleted", 1, &notes__sharded__note_deleted__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Read", &notes__sharded__read__descriptor, &notes__sharded__read_reply__descriptor},
	{0},
};

const struct troupe_aggregate notes_note_aggregate = {
	.name = "note",
	.state_size = sizeof(struct note),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = note_done,
	.decide = note_decide,
	.evolve = note_evolve,
	.answer = note_answer,
	.snapshot = &notes__sharded__note_state__descriptor,
	.snapshot_version = 1,
	.save = note_save,
	.restore = note_restore,
};
