/* The audit trail. It has no state: what nodes note becomes its events. */
#include <string.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"

_Static_assert(sizeof(Troupe__Access__Refusal) == sizeof(Troupe__Access__Entry), "the same fields");

static bool trail_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Access__Note *note = (const void *)command->message;
	(void)state;
	if (strcmp(command->entity_id, AC_TRAIL_ID) != 0) {
		return troupe_refuse(out, "the trail is " AC_TRAIL_TYPE "/" AC_TRAIL_ID);
	}
	if (note->n_done + note->n_refused > AC_TRAIL_ENTRIES) {
		return troupe_refuse(out, "a note has %u entries at most, found %zu",
			AC_TRAIL_ENTRIES, note->n_done + note->n_refused);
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

static bool trail_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return true;
}

/* An empty snapshot spares a node the whole history when the entity wakes. */
static void trail_save(const void *state, struct troupe_out *out)
{
	const Troupe__Access__Nothing nothing = TROUPE__ACCESS__NOTHING__INIT;
	(void)state;
	troupe_reply(out, &nothing.base);
}

static bool trail_restore(void *state, const ProtobufCMessage *snapshot)
{
	(void)state;
	(void)snapshot;
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Note", &troupe__access__note__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {
	{"Refused", 1, &troupe__access__refusal__descriptor, NULL},
	{"Done", 1, &troupe__access__entry__descriptor, NULL}, {0}};

const struct troupe_aggregate ac_trail_aggregate = {
	.name = AC_TRAIL_TYPE,
	.state_size = 1,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = trail_decide,
	.evolve = trail_evolve,
	.snapshot = &troupe__access__nothing__descriptor,
	.snapshot_version = 1,
	.save = trail_save,
	.restore = trail_restore,
};
