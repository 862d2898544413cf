/* Threads: one. */
#include <stdio.h>

#include "cmd/examples/notes/notebook.h"
#include "cmd/examples/notes/notes.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

static void create(const char *id, const char *subject)
{
	Notes__CreateNote command = NOTES__CREATE_NOTE__INIT;
	command.note_id = text(id);
	command.subject = text(subject);
	command.body = text("2 l");
	troupe_when(t, &command.base);
}

static void update(const char *id, const char *subject)
{
	Notes__UpdateNote command = NOTES__UPDATE_NOTE__INIT;
	command.note_id = text(id);
	command.subject = text(subject);
	troupe_when(t, &command.base);
}

static void remove_note(const char *id)
{
	Notes__DeleteNote command = NOTES__DELETE_NOTE__INIT;
	command.note_id = text(id);
	troupe_when(t, &command.base);
}

static void given_notes(const char *first, const char *second)
{
	t = troupe_test_aggregate(&notes_notebook_aggregate, "notes");
	create("n1", first);
	troupe_then_accepted(t, 1);
	if (second != NULL) {
		create("n2", second);
		troupe_then_accepted(t, 1);
	}
}

static void then_holds(uint64_t notes)
{
	Notes__Size query = NOTES__SIZE__INIT;
	Notes__SizeReply reply = NOTES__SIZE_REPLY__INIT;
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_when(t, &query.base);
	reply.notes = notes;
	troupe_then_reply(t, &reply.base);
	troupe_test_free(t);
}

static void keeps_the_trimmed_subject(void **unused)
{
	(void)unused;
	Notes__NoteCreated created = NOTES__NOTE_CREATED__INIT;
	given_notes(" milk\n", NULL);
	created.note_id = text("n1");
	created.subject = text("milk");
	created.body = text("2 l");
	created.colour = text("white");
	troupe_then(t, &created.base);
	then_holds(1);
}

static void refuses_a_subject_that_a_live_note_has(void **unused)
{
	(void)unused;
	given_notes("milk", "eggs");
	create("n3", " milk ");
	troupe_then_refused(t, "subject taken");
	update("n2", "milk");
	troupe_then_refused(t, "subject taken");
	create("n3", "Milk");
	troupe_then_accepted(t, 1);
	then_holds(3);
}

static void accepts_subjects_whose_hashes_are_equal_elsewhere(void **unused)
{
	(void)unused;
	given_notes("Aa", "BB");
	create("n3", "AaBB");
	troupe_then_accepted(t, 1);
	create("n4", "BBAa");
	troupe_then_accepted(t, 1);
	then_holds(4);
}

static void updates_a_note_under_its_own_subject(void **unused)
{
	(void)unused;
	Notes__NoteUpdated updated = NOTES__NOTE_UPDATED__INIT;
	given_notes("milk", NULL);
	update("n1", "milk");
	updated.note_id = text("n1");
	updated.subject = text("milk");
	updated.colour = text("white");
	troupe_then(t, &updated.base);
	then_holds(1);
}

static void changes_the_colour_when_told_to(void **unused)
{
	(void)unused;
	Notes__UpdateNote command = NOTES__UPDATE_NOTE__INIT;
	Notes__NoteUpdated updated = NOTES__NOTE_UPDATED__INIT;
	given_notes("milk", NULL);
	command.note_id = updated.note_id = text("n1");
	command.subject = updated.subject = text("milk");
	command.colour = updated.colour = text("red");
	troupe_when(t, &command.base);
	troupe_then(t, &updated.base);
	troupe_when_restored(t);
	command.colour = text("");
	troupe_when(t, &command.base);
	troupe_then(t, &updated.base);
	then_holds(1);
}

static void reads_notes_of_version_1_as_white(void **unused)
{
	(void)unused;
	Notes__NoteCreated1 old = NOTES__NOTE_CREATED1__INIT;
	Notes__NoteCreated created = NOTES__NOTE_CREATED__INIT;
	old.note_id = created.note_id = text("n1");
	old.subject = created.subject = text("milk");
	old.body = created.body = text("2 l");
	created.colour = text("white");
	t = troupe_test_aggregate(&notes_notebook_aggregate, "notes");
	troupe_when_version(t, "NoteCreated", 1, &old.base);
	troupe_then(t, &created.base);
	troupe_test_free(t);
}

static void frees_the_subject_of_a_changed_or_deleted_note(void **unused)
{
	(void)unused;
	given_notes("milk", "eggs");
	update("n1", "butter");
	troupe_then_accepted(t, 1);
	update("n2", "milk");
	troupe_then_accepted(t, 1);
	create("n3", "eggs");
	troupe_then_accepted(t, 1);
	remove_note("n2");
	troupe_then_accepted(t, 1);
	create("n4", "milk");
	troupe_then_accepted(t, 1);
	then_holds(3);
}

static void knows_no_deleted_note(void **unused)
{
	(void)unused;
	given_notes("milk", NULL);
	remove_note("n1");
	troupe_then_accepted(t, 1);
	remove_note("n1");
	troupe_then_refused(t, "no such note");
	update("n1", "milk");
	troupe_then_refused(t, "no such note");
	then_holds(0);
}

static void refuses_what_is_no_note(void **unused)
{
	(void)unused;
	given_notes("milk", NULL);
	create("n2", " ");
	troupe_then_refused(t, "a subject is needed");
	create("n1", "eggs");
	troupe_then_refused(t, "a new note needs an id of its own");
	create("", "eggs");
	troupe_then_refused(t, "a new note needs an id of its own");
	then_holds(1);
}

static void calls_impossible_events_contradictions(void **unused)
{
	(void)unused;
	Notes__NoteCreated created = NOTES__NOTE_CREATED__INIT;
	Notes__NoteUpdated updated = NOTES__NOTE_UPDATED__INIT;
	Notes__NoteDeleted deleted = NOTES__NOTE_DELETED__INIT;
	given_notes("milk", "eggs");
	created.note_id = text("n3");
	created.subject = text("milk");
	troupe_then_contradicts(t, &created.base);
	created.note_id = text("n1");
	created.subject = text("butter");
	troupe_then_contradicts(t, &created.base);
	updated.note_id = text("n1");
	updated.subject = text("eggs");
	troupe_then_contradicts(t, &updated.base);
	updated.note_id = deleted.note_id = text("n3");
	troupe_then_contradicts(t, &updated.base);
	troupe_then_contradicts(t, &deleted.base);
	then_holds(2);
}

/* Past what given.h remembers: events go to the state alone. */
static void holds_a_hundred_thousand(void **unused)
{
	(void)unused;
	enum {
		MANY = 100000
	};
	char id[40], subject[40];
	Notes__NoteCreated created = NOTES__NOTE_CREATED__INIT;
	t = troupe_test_aggregate(&notes_notebook_aggregate, "notes");
	created.note_id = id;
	created.subject = subject;
	for (int i = 0; i < MANY; i++) {
		snprintf(id, sizeof(id), "6b1f0e2c-7a4d-4c58-9e1b-%012d", i);
		snprintf(subject, sizeof(subject), "subject number %06d", i);
		troupe_given(t, &created.base);
	}
	assert_true(troupe_test_memory(t) < 32u * 1024u * 1024u);
	create("new", "subject number 099999");
	troupe_then_refused(t, "subject taken");
	create("new", "subject number 100000");
	troupe_then_accepted(t, 1);
	troupe_when_restored(t);
	update("6b1f0e2c-7a4d-4c58-9e1b-000000050000", "subject number 000000");
	troupe_then_refused(t, "subject taken");
	remove_note("6b1f0e2c-7a4d-4c58-9e1b-000000000000");
	troupe_then_accepted(t, 1);
	update("6b1f0e2c-7a4d-4c58-9e1b-000000050000", "subject number 000000");
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(keeps_the_trimmed_subject),
		cmocka_unit_test(refuses_a_subject_that_a_live_note_has),
		cmocka_unit_test(accepts_subjects_whose_hashes_are_equal_elsewhere),
		cmocka_unit_test(updates_a_note_under_its_own_subject),
		cmocka_unit_test(changes_the_colour_when_told_to),
		cmocka_unit_test(reads_notes_of_version_1_as_white),
		cmocka_unit_test(frees_the_subject_of_a_changed_or_deleted_note),
		cmocka_unit_test(knows_no_deleted_note),
		cmocka_unit_test(refuses_what_is_no_note),
		cmocka_unit_test(calls_impossible_events_contradictions),
		cmocka_unit_test(holds_a_hundred_thousand),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
