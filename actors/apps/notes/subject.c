/* subject.c - the aggregate "subject": reserves and releases the subjects that share one hash. */
#include "actors/apps/notes/subject.h"

#include <string.h>

#include "actors/apps/notes/notebook.h"
#include "actors/apps/notes/sharded.pb-c.h"
#include "runtime/base/hash.h"

enum {
	RESERVE,
	RELEASE
};
enum {
	RESERVED,
	RELEASED
};

struct holding {
	struct holding *next;
	char *subject, *token;
};
struct subjects {
	struct holding *first;
};

void notes_subject_id(const char *subject, char out[NOTES_SUBJECT_ID_SIZE])
{
	static const char digits[] = "0123456789abcdef";
	uint64_t hash = rt_hash(subject, strlen(subject));
	for (unsigned i = 0; i < 16; i++) {
		out[i] = digits[hash >> (60 - 4 * i) & 15];
	}
	out[16] = '\0';
}

/* Where its holding is, or would be. */
static struct holding **subject_find(struct subjects *subjects, const char *subject)
{
	struct holding **at = &subjects->first;
	while (*at != NULL && strcmp((*at)->subject, subject) != 0) {
		at = &(*at)->next;
	}
	return at;
}

static const struct holding *subject_look(const struct subjects *subjects, const char *subject)
{
	struct subjects copy = *subjects;
	return *subject_find(&copy, subject);
}

static void subject_hold(struct holding **at, const char *subject, const char *token)
{
	struct holding *holding = troupe_alloc(sizeof(*holding));
	holding->subject = troupe_strdup(subject);
	holding->token = troupe_strdup(token);
	*at = holding;
}

static void subject_let_go(struct holding **at)
{
	struct holding *holding = *at;
	*at = holding->next;
	troupe_free(holding->subject);
	troupe_free(holding->token);
	troupe_free(holding);
}

static void subject_done(void *state)
{
	struct subjects *subjects = state;
	while (subjects->first != NULL) {
		subject_let_go(&subjects->first);
	}
}

static bool decide_reserve(const struct subjects *subjects, const Notes__Sharded__Reserve *command,
	struct troupe_out *out)
{
	if (command->draft == NULL || command->draft->token[0] == '\0') {
		return troupe_refuse(out, "a draft with a token is needed");
	}
	if (subject_look(subjects, command->draft->subject) != NULL) {
		return troupe_refuse(out, NOTES_TAKEN);
	}
	Notes__Sharded__SubjectReserved event = NOTES__SHARDED__SUBJECT_RESERVED__INIT;
	event.draft = command->draft;
	troupe_emit(out, &event.base);
	return true;
}

/* What is released already, or reserved anew since, stays as it is. */
static bool decide_release(const struct subjects *subjects, const Notes__Sharded__Release *command,
	struct troupe_out *out)
{
	const struct holding *holding = subject_look(subjects, command->subject);
	if (holding != NULL && strcmp(holding->token, command->token) == 0) {
		Notes__Sharded__SubjectReleased event = NOTES__SHARDED__SUBJECT_RELEASED__INIT;
		event.subject = command->subject;
		event.token = command->token;
		troupe_emit(out, &event.base);
	}
	return true;
}

static bool subject_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const void *message = command->message;
	return command->index == RESERVE ? decide_reserve(state, message, out)
					 : decide_release(state, message, out);
}

static bool subject_evolve(void *state, const struct troupe_event *event)
{
	if (event->index == RESERVED) {
		const Notes__Sharded__SubjectReserved *reserved = (const void *)event->message;
		const Notes__Sharded__Draft *draft = reserved->draft;
		struct holding **at = draft == NULL ? NULL : subject_find(state, draft->subject);
		if (at == NULL || *at != NULL) {
			return false;
		}
		subject_hold(at, draft->subject, draft->token);
		return true;
	}
	const Notes__Sharded__SubjectReleased *released = (const void *)event->message;
	struct holding **at = subject_find(state, released->subject);
	if (*at == NULL || strcmp((*at)->token, released->token) != 0) {
		return false;
	}
	subject_let_go(at);
	return true;
}

static void subject_save(const void *state, struct troupe_out *out)
{
	const struct subjects *subjects = state;
	Notes__Sharded__SubjectState saved = NOTES__SHARDED__SUBJECT_STATE__INIT;
	const struct holding *holding;
	size_t count = 0;
	for (holding = subjects->first; holding != NULL; holding = holding->next) {
		count++;
	}
	Notes__Sharded__Release *held = troupe_alloc(count * sizeof(*held));
	saved.held = troupe_alloc(count * sizeof(Notes__Sharded__Release *));
	for (holding = subjects->first; holding != NULL; holding = holding->next) {
		Notes__Sharded__Release *one = &held[saved.n_held];
		notes__sharded__release__init(one);
		one->subject = holding->subject;
		one->token = holding->token;
		saved.held[saved.n_held++] = one;
	}
	troupe_reply(out, &saved.base);
	troupe_free(saved.held);
	troupe_free(held);
}

static bool subject_restore(void *state, const ProtobufCMessage *snapshot)
{
	const Notes__Sharded__SubjectState *saved = (const void *)snapshot;
	for (size_t i = 0; i < saved->n_held; i++) {
		struct holding **at = subject_find(state, saved->held[i]->subject);
		if (*at != NULL) {
			return false;
		}
		subject_hold(at, saved->held[i]->subject, saved->held[i]->token);
	}
	return true;
}

static const struct troupe_command_type commands[] = {
	[RESERVE] = {"Reserve", &notes__sharded__reserve__descriptor, NULL},
	[RELEASE] = {"Release", &notes__sharded__release__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[RESERVED] = {"SubjectReserved", 1, &notes__sharded__subject_reserved__descriptor, NULL},
	[RELEASED] = {"SubjectReleased", 1, &notes__sharded__subject_released__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {{0}};

const struct troupe_aggregate notes_subject_aggregate = {
	.name = "subject",
	.state_size = sizeof(struct subjects),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = subject_done,
	.decide = subject_decide,
	.evolve = subject_evolve,
	.snapshot = &notes__sharded__subject_state__descriptor,
	.snapshot_version = 1,
	.save = subject_save,
	.restore = subject_restore,
};
