/* views.c - projects the events of both implementations of the notes example into SQL tables. */
#include "cmd/examples/notes/application.h"
#include "cmd/examples/notes/notes.pb-c.h"
#include "cmd/examples/notes/sharded.pb-c.h"

static const struct troupe_column columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"subject", TROUPE_TEXT, TROUPE_SET}, {"body", TROUPE_TEXT, TROUPE_SET},
	{"colour", TROUPE_TEXT, TROUPE_SET}, {"last_seq", TROUPE_INTEGER, TROUPE_SET}, {0}};
static const char *const indexes[] = {"subject", NULL};
static const struct troupe_table tables[] = {{"notes", columns, indexes}, {0}};

static const struct troupe_parameter by_id[] = {{"id", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter by_subject[] = {{"subject", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter by_page[] = {
	{"after", TROUPE_TEXT, "\"\""}, {"limit", TROUPE_INTEGER, "100"}, {0}};
/* Selects a note's columns under the names that HTTP clients see. */
#define NOTE \
	"SELECT id AS \"noteId\", subject, body, colour, last_seq AS \"sequenceNr\" FROM notes "
static const struct troupe_view_query queries[] = {
	{"note", NOTE "WHERE id = $1", by_id},
	{"subject", NOTE "WHERE subject = $1", by_subject},
	/* Keyset pagination: $1 is the id of the previous page's last row. */
	{"notes", NOTE "WHERE id > $1 ORDER BY id LIMIT $2", by_page},
	{0},
};

static bool notes_view_put(struct troupe_tx *tx, const struct troupe_view_event *event,
	const char *id, const char *subject, const char *body, const char *colour)
{
	const struct troupe_value row[] = {troupe_text(id), troupe_text(subject), troupe_text(body),
		troupe_text(colour), troupe_integer((int64_t)event->seq)};
	return troupe_tx_put(tx, 0, row);
}

static bool notes_view_project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const ProtobufCMessage *message = event->message;
	if (message->descriptor == &notes__note_created__descriptor) {
		const Notes__NoteCreated *note = (const void *)message;
		return notes_view_put(
			tx, event, note->note_id, note->subject, note->body, note->colour);
	}
	if (message->descriptor == &notes__note_updated__descriptor) {
		const Notes__NoteUpdated *note = (const void *)message;
		return notes_view_put(
			tx, event, note->note_id, note->subject, note->body, note->colour);
	}
	if (message->descriptor == &notes__note_deleted__descriptor) {
		const struct troupe_value id =
			troupe_text(((const Notes__NoteDeleted *)(const void *)message)->note_id);
		return troupe_tx_delete(tx, 0, &id);
	}
	return troupe_tx_fail(tx, "unknown event %s", event->manifest);
}

static bool project_sharded(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const ProtobufCMessage *message = event->message;
	if (message->descriptor == &notes__sharded__note_written__descriptor) {
		const Notes__Sharded__NoteWritten *note = (const void *)message;
		return notes_view_put(
			tx, event, event->id, note->subject, note->body, note->colour);
	}
	if (message->descriptor == &notes__sharded__note_deleted__descriptor) {
		const struct troupe_value id = troupe_text(event->id);
		return troupe_tx_delete(tx, 0, &id);
	}
	return troupe_tx_fail(tx, "unknown event %s", event->manifest);
}

static const char *const of_notebook[] = {"notebook", NULL};
static const char *const of_notes[] = {"note", NULL};

const struct troupe_projection notes_projection = {.name = "notes",
	.version = 1,
	.types = of_notebook,
	.tables = tables,
	.queries = queries,
	.project = notes_view_project};

const struct troupe_projection notes_sharded_projection = {.name = "sharded_notes",
	.version = 1,
	.types = of_notes,
	.tables = tables,
	.queries = queries,
	.project = project_sharded};
