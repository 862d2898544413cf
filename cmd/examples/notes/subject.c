/* subject.c - the aggregate "subject", which keeps the subject lines of notes unique. One entity
 * reserves and releases all subject lines that have the same hash. */
#include "cmd/examples/notes/subject.h"

#include <string.h>

#include "cmd/examples/notes/notebook.h"
#include "cmd/examples/notes/sharded.pb-c.h"
#include "runtime/base/hash.h"

void notes_subject_id(const char *subject, char out[NOTES_SUBJECT_ID_SIZE])
{
	static const char digits[] = "0123456789abcdef";
	uint64_t hash = rt_hash(subject, strlen(subject));
	for (unsigned i = 0; i < 16; i++) {
		out[i] = digits[hash >> (60 - 4 * i) & 15];
	}
	out[16] = '\0';
}

/* Returns the index of the subject's reservation, or n_held if there is none. */
static size_t subject_find(const Notes__Sharded__SubjectState *state, const char *subject)
{
	size_t at = 0;
	while (at < state->n_held && strcmp(state->held[at]->subject, subject) != 0) {
		at++;
	}
	return at;
}

static bool subject_decide(
	const void *data, const struct troupe_command *command, struct troupe_out *out)
{
	const Notes__Sharded__SubjectState *state = data;
	const Notes__Sharded__Release *release =
		TROUPE_AS(notes__sharded__release, command->message);
	if (release != NULL) {
		/* Emit nothing if the note's subject is not reserved, or a newer token has reserved
		 * it. */
		size_t at = subject_find(state, release->subject);
		return at == state->n_held || strcmp(state->held[at]->token, release->token) != 0 ||
		       TROUPE_EMIT(out, notes__sharded__subject_released,
			       .subject = release->subject, .token = release->token);
	}
	Notes__Sharded__Draft *draft = TROUPE_AS(notes__sharded__reserve, command->message)->draft;
	if (draft == NULL || draft->token[0] == '\0') {
		return troupe_refuse(out, "a draft with a token is needed");
	}
	size_t at = subject_find(state, draft->subject);
	if (at == state->n_held) {
		return TROUPE_EMIT(out, notes__sharded__subject_reserved, .draft = draft);
	}
	if (state->held[at]->draft != NULL) {
		troupe_reply(out, &state->held[at]->draft->base);
	}
	return strcmp(state->held[at]->token, draft->token) == 0 || troupe_refuse(out, NOTES_TAKEN);
}

static bool subject_evolve(void *data, const struct troupe_event *event)
{
	Notes__Sharded__SubjectState *state = data;
	const Notes__Sharded__SubjectReleased *released =
		TROUPE_AS(notes__sharded__subject_released, event->message);
	if (released != NULL) {
		size_t at = subject_find(state, released->subject);
		if (at == state->n_held || strcmp(state->held[at]->token, released->token) != 0) {
			return false;
		}
		state->held[at] = state->held[--state->n_held];
		return true;
	}
	Notes__Sharded__Draft *draft =
		TROUPE_AS(notes__sharded__subject_reserved, event->message)->draft;
	if (draft == NULL || subject_find(state, draft->subject) < state->n_held) {
		return false;
	}
	TROUPE_APPEND(state, held,
		TROUPE_NEW(notes__sharded__reservation, .subject = draft->subject,
			.token = draft->token, .draft = draft->note_id[0] != '\0' ? draft : NULL));
	return true;
}

TROUPE_RULES(notes_subject, .name = "subject", .state = &notes__sharded__subject_state__descriptor,
	.commands = &notes__sharded__subject_commands__descriptor,
	.events = &notes__sharded__subject_event__descriptor, .decide = subject_decide,
	.evolve = subject_evolve);
