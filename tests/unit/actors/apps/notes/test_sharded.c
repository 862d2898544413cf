/* Notes that are an entity each, their subjects, and who finishes what a crash left in the
 * middle. */
/* Threads: one. */
#include <stdio.h>
#include <troupe/projection.h>

#include "actors/apps/notes/application.h"
#include "actors/apps/notes/note.h"
#include "actors/apps/notes/sharded.pb-c.h"
#include "actors/apps/notes/subject.h"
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
	t = troupe_test_aggregate(&notes_subject_aggregate, "0");
	reserve("milk", "t1");
	troupe_then_accepted(t, 1);
	reserve("milk", "t2");
	troupe_then_refused(t, "subject taken");
	reserve("milk", "t1");
	troupe_then_refused(t, "subject taken");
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
	t = troupe_test_aggregate(&notes_subject_aggregate, "0");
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

/* ---- the finisher ---- */
static void then_released(const char *subject, const char *token)
{
	char id[NOTES_SUBJECT_ID_SIZE];
	notes_subject_id(subject, id);
	troupe_then_ordered(t, "subject", id, "Release",
		TROUPE_MESSAGE(
			notes__sharded__release, .subject = text(subject), .token = text(token)));
	troupe_when_outcome(t, NULL);
	troupe_then_no_orders(t);
}

static void writes_what_was_reserved_or_releases_it(void **unused)
{
	(void)unused;
	Notes__Sharded__Draft draft = draft_of("milk", "t1", 0);
	for (int refused = 0; refused < 2; refused++) {
		t = troupe_test_application(&notes_application);
		troupe_test_entity(t, "subject", "0");
		troupe_when_event(
			t, TROUPE_MESSAGE(notes__sharded__subject_reserved, .draft = &draft));
		troupe_then_ordered(t, "note", "n1", "Write",
			TROUPE_MESSAGE(notes__sharded__write, .draft = &draft));
		troupe_when_outcome(t, &(struct troupe_outcome){.refused = refused});
		if (refused) {
			then_released("milk", "t1");
		}
		troupe_then_no_orders(t);
		troupe_test_free(t);
	}
}

static void releases_what_a_note_freed(void **unused)
{
	(void)unused;
	Notes__Sharded__Release freed = NOTES__SHARDED__RELEASE__INIT;
	freed.subject = text("milk");
	freed.token = text("t1");
	t = troupe_test_application(&notes_application);
	troupe_test_entity(t, "note", "n1");
	troupe_when_event(t, TROUPE_MESSAGE(notes__sharded__note_written));
	troupe_then_no_orders(t);
	troupe_when_event(t, TROUPE_MESSAGE(notes__sharded__note_written, .freed = &freed));
	then_released("milk", "t1");
	troupe_when_event(t, TROUPE_MESSAGE(notes__sharded__note_deleted, .freed = &freed));
	then_released("milk", "t1");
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
		cmocka_unit_test(writes_what_was_reserved_or_releases_it),
		cmocka_unit_test(releases_what_a_note_freed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
