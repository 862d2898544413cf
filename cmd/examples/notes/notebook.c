/*
 * notebook.c - the aggregate "notebook": creates, updates and deletes notes. Its state holds the
 * id, subject and colour of every note; the bodies are only in the events.
 */
#include "cmd/examples/notes/notebook.h"

#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/notes/notes.pb-c.h"
#include "cmd/examples/notes/text.h"
#include "runtime/base/hash.h"

#define BUCKETS_FIRST 16u
/* The default colour, which is also the colour of all notes in events of version 1. */
#define WHITE         ((char *)(uintptr_t)"white")

enum {
	CREATE,
	UPDATE,
	DELETE
};
enum {
	CREATED,
	UPDATED,
	DELETED
};

/* The keys by which notes are indexed. */
enum key {
	ID,
	SUBJECT,
	KEYS
};

/* The fields of a note that decide needs. The note's body is stored only in the events. */
struct note {
	struct note *next[KEYS]; /* the next note in the same hash bucket */
	uint64_t hash[KEYS];
	uint32_t place;           /* index in notebook.notes */
	uint32_t subject, colour; /* offsets into `text` */
	uint32_t size;            /* bytes in `text` */
	char text[];              /* id, subject and colour, each terminated by NUL */
};

struct notebook {
	struct note **notes; /* unsorted, but the same events always give the same order */
	struct note **buckets[KEYS];
	/* `cap` is the length of `notes` and each bucket array; a power of 2 */
	uint32_t count, cap;
	/* The secret key of the hash, against hash flooding. An aggregate has no randomness, so the
	 * key is made of memory addresses. The key affects no decision. */
	uint64_t secret[2];
};

/* ---- the index ----------------------------------------------------------------------------- */

static const char *notebook_key_of(const struct note *note, enum key key)
{
	return key == ID ? note->text : note->text + note->subject;
}

static struct note *notebook_find(const struct notebook *book, enum key key, const char *text)
{
	uint64_t hash = rt_hash_keyed(book->secret, text, strlen(text));
	struct note *note = book->cap == 0 ? NULL : book->buckets[key][hash & (book->cap - 1)];
	while (note != NULL &&
		(note->hash[key] != hash || strcmp(notebook_key_of(note, key), text) != 0)) {
		note = note->next[key];
	}
	return note;
}

static void link_note(struct notebook *book, struct note *note)
{
	for (enum key key = ID; key < KEYS; key++) {
		struct note **bucket = &book->buckets[key][note->hash[key] & (book->cap - 1)];
		note->next[key] = *bucket;
		*bucket = note;
	}
}

static void notebook_grow(struct notebook *book)
{
	if (book->cap == 0) {
		book->secret[0] = (uintptr_t)book;
		book->secret[1] = (uintptr_t)&notebook_grow;
	}
	book->cap = book->cap == 0 ? BUCKETS_FIRST : book->cap * 2;
	book->notes = troupe_realloc(book->notes, book->cap * sizeof(struct note *));
	for (enum key key = ID; key < KEYS; key++) {
		troupe_free(book->buckets[key]);
		book->buckets[key] = troupe_alloc(book->cap * sizeof(struct note *));
	}
	for (uint32_t i = 0; i < book->count; i++) {
		link_note(book, book->notes[i]);
	}
}

static void notebook_add(
	struct notebook *book, const char *id, const char *subject, const char *colour)
{
	size_t id_size = strlen(id) + 1, subject_size = strlen(subject) + 1;
	size_t colour_size = strlen(colour) + 1, size = id_size + subject_size + colour_size;
	struct note *note = troupe_alloc(sizeof(*note) + size);
	memcpy(note->text, id, id_size);
	memcpy(note->text + id_size, subject, subject_size);
	memcpy(note->text + id_size + subject_size, colour, colour_size);
	note->subject = (uint32_t)id_size;
	note->colour = (uint32_t)(id_size + subject_size);
	note->size = (uint32_t)size;
	if (book->count == book->cap) {
		notebook_grow(book);
	}
	note->hash[ID] = rt_hash_keyed(book->secret, id, id_size - 1);
	note->hash[SUBJECT] = rt_hash_keyed(book->secret, subject, subject_size - 1);
	note->place = book->count;
	book->notes[book->count++] = note;
	link_note(book, note);
}

static void notebook_take_out(struct notebook *book, struct note *note)
{
	for (enum key key = ID; key < KEYS; key++) {
		struct note **at = &book->buckets[key][note->hash[key] & (book->cap - 1)];
		while (*at != note) {
			at = &(*at)->next[key];
		}
		*at = note->next[key];
	}
	struct note *last = book->notes[--book->count];
	book->notes[note->place] = last;
	last->place = note->place;
	troupe_free(note);
}

static void notebook_done(void *state)
{
	struct notebook *book = state;
	for (uint32_t i = 0; i < book->count; i++) {
		troupe_free(book->notes[i]);
	}
	troupe_free(book->notes);
	troupe_free(book->buckets[ID]);
	troupe_free(book->buckets[SUBJECT]);
}

/* ---- commands ------------------------------------------------------------------------------ */

/* Validates a note's text, and checks that no note but `own` (which may be NULL) has its subject.
 * Otherwise refuses the command and returns false. */
static bool check_text(const struct notebook *book, const struct note *own,
	const struct notes_text *text, char out_subject[NOTES_SUBJECT_SIZE], struct troupe_out *out)
{
	const char *field;
	const char *wrong = notes_text_check(text, out_subject, &field);
	if (wrong != NULL) {
		return troupe_refuse(out, "%s", wrong);
	}
	const struct note *holder = notebook_find(book, SUBJECT, out_subject);
	return holder == NULL || holder == own || troupe_refuse(out, NOTES_TAKEN);
}

static bool notebook_decide_create(
	const struct notebook *book, const Notes__CreateNote *command, struct troupe_out *out)
{
	const struct notes_text text = {command->subject, command->body, command->colour};
	char subject[NOTES_SUBJECT_SIZE];
	if (command->note_id[0] == '\0' || notebook_find(book, ID, command->note_id) != NULL) {
		return troupe_refuse(out, "a new note needs an id of its own");
	}
	if (!check_text(book, NULL, &text, subject, out)) {
		return false;
	}
	return TROUPE_EMIT(out, notes__note_created, .note_id = command->note_id,
		.subject = subject, .body = command->body,
		.colour = command->colour[0] != '\0' ? command->colour : WHITE);
}

static bool notebook_decide_update(
	const struct notebook *book, const Notes__UpdateNote *command, struct troupe_out *out)
{
	const struct notes_text text = {command->subject, command->body, command->colour};
	char subject[NOTES_SUBJECT_SIZE];
	struct note *note = notebook_find(book, ID, command->note_id);
	if (note == NULL) {
		return troupe_refuse(out, NOTES_MISSING);
	}
	if (!check_text(book, note, &text, subject, out)) {
		return false;
	}
	return TROUPE_EMIT(out, notes__note_updated, .note_id = command->note_id,
		.subject = subject, .body = command->body,
		.colour = command->colour[0] != '\0' ? command->colour : note->text + note->colour);
}

static bool notebook_decide_delete(
	const struct notebook *book, const Notes__DeleteNote *command, struct troupe_out *out)
{
	if (notebook_find(book, ID, command->note_id) == NULL) {
		return troupe_refuse(out, NOTES_MISSING);
	}
	return TROUPE_EMIT(out, notes__note_deleted, .note_id = command->note_id);
}

static bool notebook_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const void *message = command->message;
	switch (command->index) {
	case CREATE:
		return notebook_decide_create(state, message, out);
	case UPDATE:
		return notebook_decide_update(state, message, out);
	default:
		return notebook_decide_delete(state, message, out);
	}
}

/* ---- events -------------------------------------------------------------------------------- */

static bool notebook_apply_created(struct notebook *book, const Notes__NoteCreated *event)
{
	if (notebook_find(book, ID, event->note_id) != NULL ||
		notebook_find(book, SUBJECT, event->subject) != NULL) {
		return false;
	}
	notebook_add(book, event->note_id, event->subject, event->colour);
	return true;
}

static bool apply_updated(struct notebook *book, const Notes__NoteUpdated *event)
{
	struct note *note = notebook_find(book, ID, event->note_id);
	const struct note *holder = notebook_find(book, SUBJECT, event->subject);
	if (note == NULL || (holder != NULL && holder != note)) {
		return false;
	}
	notebook_take_out(book, note);
	notebook_add(book, event->note_id, event->subject, event->colour);
	return true;
}

static bool apply_deleted(struct notebook *book, const Notes__NoteDeleted *event)
{
	struct note *note = notebook_find(book, ID, event->note_id);
	if (note != NULL) {
		notebook_take_out(book, note);
	}
	return note != NULL;
}

static bool notebook_evolve(void *state, const struct troupe_event *event)
{
	const void *message = event->message;
	switch (event->index) {
	case CREATED:
		return notebook_apply_created(state, message);
	case UPDATED:
		return apply_updated(state, message);
	default:
		return apply_deleted(state, message);
	}
}

/* ---- queries and snapshots ----------------------------------------------------------------- */

static bool notebook_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct notebook *book = state;
	(void)query;
	(void)message;
	troupe_reply(out, TROUPE_MESSAGE(notes__size_reply, .notes = book->count));
	return true;
}

static void notebook_save(const void *state, struct troupe_out *out)
{
	const struct notebook *book = state;
	Notes__NotebookState saved = NOTES__NOTEBOOK_STATE__INIT;
	for (uint32_t i = 0; i < book->count; i++) {
		saved.notes.len += book->notes[i]->size;
	}
	uint8_t *at = saved.notes.data = troupe_alloc(saved.notes.len);
	for (uint32_t i = 0; i < book->count; i++) {
		memcpy(at, book->notes[i]->text, book->notes[i]->size);
		at += book->notes[i]->size;
	}
	saved.count = book->count;
	troupe_reply(out, &saved.base);
	troupe_free(saved.notes.data);
}

static bool notebook_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct notebook *book = state;
	const Notes__NotebookState *saved = (const void *)snapshot;
	const char *at = (const char *)saved->notes.data, *end = at + saved->notes.len;
	if (saved->notes.len > 0 && end[-1] != '\0') {
		return false;
	}
	while (at < end) {
		const char *subject = at + strlen(at) + 1;
		const char *colour = subject < end ? subject + strlen(subject) + 1 : end;
		if (colour >= end) {
			return false;
		}
		notebook_add(book, at, subject, colour);
		at = colour + strlen(colour) + 1;
	}
	return book->count == saved->count;
}

/* ---- version 1 ----------------------------------------------------------------------------- */

static void upcast_created(const ProtobufCMessage *old, struct troupe_out *out)
{
	const Notes__NoteCreated1 *before = (const void *)old;
	TROUPE_EMIT(out, notes__note_created, .note_id = before->note_id,
		.subject = before->subject, .body = before->body, .colour = WHITE);
}

static void upcast_updated(const ProtobufCMessage *old, struct troupe_out *out)
{
	const Notes__NoteUpdated1 *before = (const void *)old;
	TROUPE_EMIT(out, notes__note_updated, .note_id = before->note_id,
		.subject = before->subject, .body = before->body, .colour = WHITE);
}

static const struct troupe_upcast created_upcasts[] = {
	{1, &notes__note_created1__descriptor, upcast_created}, {0}};
static const struct troupe_upcast updated_upcasts[] = {
	{1, &notes__note_updated1__descriptor, upcast_updated}, {0}};

/* ---- tables -------------------------------------------------------------------------------- */

static const struct troupe_command_type commands[] = {
	[CREATE] = {"CreateNote", &notes__create_note__descriptor, NULL},
	[UPDATE] = {"UpdateNote", &notes__update_note__descriptor, NULL},
	[DELETE] = {"DeleteNote", &notes__delete_note__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[CREATED] = {"NoteCreated", 2, &notes__note_created__descriptor, created_upcasts},
	[UPDATED] = {"NoteUpdated", 2, &notes__note_updated__descriptor, updated_upcasts},
	[DELETED] = {"NoteDeleted", 1, &notes__note_deleted__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Size", &notes__size__descriptor, &notes__size_reply__descriptor},
	{0},
};

const struct troupe_aggregate notes_notebook_aggregate = {
	.name = "notebook",
	.state_size = sizeof(struct notebook),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = notebook_done,
	.decide = notebook_decide,
	.evolve = notebook_evolve,
	.answer = notebook_answer,
	.snapshot = &notes__notebook_state__descriptor,
	.snapshot_version = 2, /* version 1 had no colours */
	.save = notebook_save,
	.restore = notebook_restore,
};
