/* Notes that are an entity each, their subjects, and the routes that change both together. */
/* Threads: one. */
#include <stdio.h>

#include "cmd/examples/notes/application.h"
#include "cmd/examples/notes/note.h"
#include "cmd/examples/notes/sharded.pb-c.h"
#include "cmd/examples/notes/subject.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

static Notes__Sharded__Draft draft_of(const char *subject, const char *token, uint64_t based_on)
{
	Notes__Sharded__Draft draft = NOTES__SHARDED__DRAFT__INIT;
	draft.note_id = text("n1");
	draft.subject = text(subject);
	draft.token = text(token);
	draft.based_on = based_on;
	return draft;
}

/* ---- subjects ---- */
static void reserve(const char *subject, const char *token)
{
	Notes__Sharded__Draft draft = draft_of(subject, token, 0);
	Notes__Sharded__Reserve command = NOTES__SHARDED__RESERVE__INIT;
	command.draft = &draft;
	troupe_when(t, &command.base);
}

static void release(const char *subject, const char *token)
{
	Notes__Sharded__Release command = NOTES__SHARDED__RELEASE__INIT;
	command.subject = text(subject);
	command.token = text(token);
	troupe_when(t, &command.base);
}

static void reserves_a_subject_once(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&notes_subject.aggregate, "0");
	reserve("milk", "t1");
	troupe_then_accepted(t, 1);
	reserve("milk", "t2");
	troupe_then_refused(t, "subject taken");
	reserve("milk", "t1");
	troupe_then_accepted(t, 0);
	/* Of the same hash, let us say. */
	reserve("eggs", "t3");
	troupe_then_accepted(t, 1);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	reserve("eggs", "t4");
	troupe_then_refused(t, "subject taken");
	troupe_test_free(t);
}

static void releases_only_what_the_token_reserved(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&notes_subject.aggregate, "0");
	reserve("milk", "t1");
	release("milk", "t1");
	troupe_then_accepted(t, 1);
	reserve("milk", "t2");
	troupe_then_accepted(t, 1);
	/* Late, and once more. */
	release("milk", "t1");
	troupe_then_accepted(t, 0);
	reserve("milk", "t3");
	troupe_then_refused(t, "subject taken");
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

/* ---- notes ---- */
static void write(const char *subject, const char *token, uint64_t based_on)
{
	Notes__Sharded__Draft draft = draft_of(subject, token, based_on);
	Notes__Sharded__Write command = NOTES__SHARDED__WRITE__INIT;
	command.draft = &draft;
	troupe_when(t, &command.base);
}

static void then_freed(const char *subject, const char *token)
{
	Notes__Sharded__Written reply = NOTES__SHARDED__WRITTEN__INIT;
	Notes__Sharded__Release freed = NOTES__SHARDED__RELEASE__INIT;
	freed.subject = text(subject);
	freed.token = text(token);
	reply.freed = subject == NULL ? NULL : &freed;
	troupe_then_reply(t, &reply.base);
}

static void given_note(void)
{
	t = troupe_test_aggregate(&notes_note_aggregate, "n1");
	write("milk", "t1", 0);
	troupe_then_accepted(t, 1);
	then_freed(NULL, NULL);
}

static void takes_a_change_once_whoever_brings_it(void **unused)
{
	(void)unused;
	given_note();
	write("milk", "t1", 0);
	troupe_then_accepted(t, 0);
	write("eggs", "t2", 1);
	troupe_then_accepted(t, 1);
	then_freed("milk", "t1");
	troupe_when_replayed(t);
	troupe_when_restored(t);
	write("eggs", "t2", 1);
	troupe_then_accepted(t, 0);
	then_freed("milk", "t1");
	troupe_test_free(t);
}

static void refuses_a_change_of_what_has_changed(void **unused)
{
	(void)unused;
	given_note();
	write("", "", 1); /* the body only */
	troupe_then_accepted(t, 1);
	then_freed(NULL, NULL);
	write("eggs", "t2", 1);
	troupe_then_refused(t, "the note has changed meanwhile");
	write("", "", 1);
	troupe_then_refused(t, "the note has changed meanwhile");
	troupe_test_free(t);
}

static void stays_deleted(void **unused)
{
	(void)unused;
	Notes__Sharded__Delete delete = NOTES__SHARDED__DELETE__INIT;
	given_note();
	troupe_when(t, TROUPE_MESSAGE(notes__sharded__delete, .based_on = 2));
	troupe_then_refused(t, "the note has changed meanwhile");
	troupe_when(t, &delete.base);
	troupe_then_accepted(t, 1);
	then_freed("milk", "t1");
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_when(t, &delete.base);
	troupe_then_refused(t, "no such note");
	write("milk", "t1", 0);
	troupe_then_refused(t, "no such note");
	troupe_test_free(t);
}

/* ---- the routes ---- */
#define FIRST "00000000-0000-4000-8000-000000000001"

static void choose_subject(const char *subject)
{
	char id[NOTES_SUBJECT_ID_SIZE];
	notes_subject_id(subject, id);
	troupe_test_entity(t, "subject", id);
}

static void then_subjects(const char *rows)
{
	troupe_then_rows(t, "sharded_notes", "SELECT subject FROM notes ORDER BY subject", rows);
}

static void changes_a_note_and_its_subjects_all_or_none(void **unused)
{
	(void)unused;
	t = troupe_test_application(&notes_application);
	troupe_when_request(t, "POST", "/sharded/notes", TROUPE_QUOTE({"subject" : "milk"}));
	troupe_when_request(t, "POST", "/sharded/notes", TROUPE_QUOTE({"subject" : "eggs"}));
	troupe_when_request(t, "PUT", "/sharded/notes/" FIRST, TROUPE_QUOTE({"subject" : "eggs"}));
	troupe_then_response(t, 409, TROUPE_QUOTE({"error" : "subject taken"}));
	choose_subject("milk");
	troupe_then_accepted(t, 0);
	troupe_when_request(t, "PUT", "/sharded/notes/" FIRST, TROUPE_QUOTE({"subject" : "tea"}));
	troupe_then_accepted(t, 1);
	then_subjects(TROUPE_QUOTE([ {"subject" : "eggs"}, {"subject" : "tea"} ]));
	troupe_when_request(t, "DELETE", "/sharded/notes/" FIRST, NULL);
	choose_subject("tea");
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

static void finishes_an_interrupted_change_that_holds_the_subject(void **unused)
{
	(void)unused;
	t = troupe_test_application(&notes_application);
	choose_subject("milk");
	reserve("milk", "t1");
	troupe_when_request(t, "POST", "/sharded/notes", TROUPE_QUOTE({"subject" : "milk"}));
	troupe_then_response(t, 409, TROUPE_QUOTE({"error" : "subject taken"}));
	troupe_test_entity(t, "note", "n1");
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

static void releases_a_subject_that_its_note_has_given_up(void **unused)
{
	(void)unused;
	t = troupe_test_application(&notes_application);
	choose_subject("milk");
	reserve("milk", "t1");
	troupe_test_entity(t, "note", "n1");
	write("milk", "t1", 0);
	write("eggs", "t2", 1);
	troupe_when_request(t, "POST", "/sharded/notes", TROUPE_QUOTE({"subject" : "milk"}));
	troupe_then_response(t, 201, NULL);
	then_subjects(TROUPE_QUOTE([ {"subject" : "eggs"}, {"subject" : "milk"} ]));
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reserves_a_subject_once),
		cmocka_unit_test(releases_only_what_the_token_reserved),
		cmocka_unit_test(takes_a_change_once_whoever_brings_it),
		cmocka_unit_test(refuses_a_change_of_what_has_changed),
		cmocka_unit_test(stays_deleted),
		cmocka_unit_test(changes_a_note_and_its_subjects_all_or_none),
		cmocka_unit_test(finishes_an_interrupted_change_that_holds_the_subject),
		cmocka_unit_test(releases_a_subject_that_its_note_has_given_up),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
