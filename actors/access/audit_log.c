/* audit_log.c - the aggregate of the audit log. It has no state: each entry that a node sends
 * becomes an event. */
#include <string.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"

_Static_assert(sizeof(Troupe__Access__Refusal) == sizeof(Troupe__Access__Entry), "the same fields");

static bool audit_log_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Access__Note *note = (const void *)command->message;
	(void)state;
	if (strcmp(command->entity_id, AC_AUDIT_LOG_ID) != 0) {
		return troupe_refuse(
			out, "the audit log is the entity " AC_AUDIT_LOG_TYPE "/" AC_AUDIT_LOG_ID);
	}
	if (command->message->descriptor == &troupe__access__nothing__descriptor) {
		Troupe__Access__Entry mark = TROUPE__ACCESS__ENTRY__INIT;
		mark.what = (char *)(uintptr_t)"the retention rule removes earlier entries once "
					       "they are old";
		mark.outcome = (char *)(uintptr_t)"ok";
		mark.times = 1;
		mark.at_ms = command->time_ms;
		troupe_emit(out, &mark.base);
		return true;
	}
	if (note->n_done + note->n_refused > AC_AUDIT_NOTE_ENTRIES_MAX) {
		return troupe_refuse(out, "a Note may have at most %u audit entries, but has %zu",
			AC_AUDIT_NOTE_ENTRIES_MAX, note->n_done + note->n_refused);
	}
	for (size_t i = 0; i < note->n_refused; i++) {
		Troupe__Access__Entry refusal = *note->refused[i];
		refusal.base.descriptor = &troupe__access__refusal__descriptor;
		troupe_emit(out, &refusal.base);
	}
	for (size_t i = 0; i < note->n_done; i++) {
		troupe_emit(out, &note->done[i]->base);
	}
	return true;
}

static bool audit_log_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return true;
}

/* Saves an empty snapshot, so that loading the entity need not replay the whole audit log. */
static void audit_log_save(const void *state, struct troupe_out *out)
{
	const Troupe__Access__Nothing nothing = TROUPE__ACCESS__NOTHING__INIT;
	(void)state;
	troupe_reply(out, &nothing.base);
}

static bool audit_log_restore(void *state, const ProtobufCMessage *snapshot)
{
	(void)state;
	(void)snapshot;
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Note", &troupe__access__note__descriptor, NULL},
	{"Carry", &troupe__access__nothing__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {
	{"Refused", 1, &troupe__access__refusal__descriptor, NULL},
	{"Done", 1, &troupe__access__entry__descriptor, NULL}, {0}};

const struct troupe_aggregate ac_audit_log_aggregate = {
	.name = AC_AUDIT_LOG_TYPE,
	.state_size = 1,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = audit_log_decide,
	.evolve = audit_log_evolve,
	.snapshot = &troupe__access__nothing__descriptor,
	.snapshot_version = 1,
	.save = audit_log_save,
	.restore = audit_log_restore,
};
