/*
 * finisher.c - the process manager "notes_finisher". It completes a change of a sharded note that
 * was begun with a single command: by a program that sends only Reserve, Write or Delete, or by a
 * route that a crash interrupted.
 *
 * After a subject is reserved it writes the note, and releases the subject if the note refuses.
 * After a note is written or deleted it releases the subject that the note gave up. The sender may
 * run these steps too; that is safe because repeating a step has no effect.
 */
#include <troupe/projection.h>

#include "cmd/examples/notes/application.h"
#include "cmd/examples/notes/sharded.pb-c.h"
#include "cmd/examples/notes/subject.h"

enum {
	WRITE,
	RELEASE
};

static const Notes__Sharded__Draft *finisher_draft_of(const struct troupe_view_event *event)
{
	const Notes__Sharded__SubjectReserved *reserved =
		TROUPE_AS(notes__sharded__subject_reserved, event->message);
	return reserved != NULL ? reserved->draft : NULL;
}

static void order_release(struct troupe_orders *orders, const Notes__Sharded__Release *freed)
{
	char id[NOTES_SUBJECT_ID_SIZE];
	if (freed != NULL) {
		notes_subject_id(freed->subject, id);
		troupe_order(orders, RELEASE, "subject", id, "Release", &freed->base);
	}
}

static void finisher_react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	const ProtobufCMessage *message = event->message;
	const Notes__Sharded__Draft *draft = finisher_draft_of(event);
	if (event->together[0] != '\0') {
		return; /* The event is from a transaction, which has left no step to finish. */
	}
	if (draft != NULL && draft->note_id[0] != '\0') {
		Notes__Sharded__Write write = NOTES__SHARDED__WRITE__INIT;
		write.draft = (Notes__Sharded__Draft *)(uintptr_t)draft;
		troupe_order(orders, WRITE, "note", draft->note_id, "Write", &write.base);
	} else if (message->descriptor == &notes__sharded__note_written__descriptor) {
		order_release(orders, TROUPE_AS(notes__sharded__note_written, message)->freed);
	} else if (message->descriptor == &notes__sharded__note_deleted__descriptor) {
		order_release(orders, TROUPE_AS(notes__sharded__note_deleted, message)->freed);
	}
}

/* If the note has refused the command Write, releases the subject line that was reserved for the
 * draft. Such a refusal is final, because the note has changed since the draft was made. */
static void finisher_outcome(const struct troupe_view_event *event,
	const struct troupe_outcome *outcome, struct troupe_orders *orders)
{
	if (outcome->tag == WRITE && outcome->refused) {
		const Notes__Sharded__Draft *draft = finisher_draft_of(event);
		Notes__Sharded__Release release = NOTES__SHARDED__RELEASE__INIT;
		release.subject = draft->subject;
		release.token = draft->token;
		order_release(orders, &release);
	}
}

static const char *const types[] = {"subject", "note", NULL};

const struct troupe_process notes_finisher = {.name = "notes_finisher",
	.types = types,
	.react = finisher_react,
	.outcome = finisher_outcome};
