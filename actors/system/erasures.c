/* erasures.c - the built-in aggregate that records erasures and their outcomes (removal_log.h).
 * Each command becomes an event, and there is no state. */
#include <string.h>

#include "actors/system/removal_log.h"
#include "proto/sweeps.pb-c.h"

static bool erasures_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	(void)state;
	if (strcmp(command->entity_id, AC_ERASURES_ID) != 0) {
		return troupe_refuse(
			out, "erasures are kept in " AC_ERASURES_TYPE "/" AC_ERASURES_ID);
	}
	troupe_emit(out, command->message);
	return true;
}

static bool erasures_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return true;
}

/* Saves an empty snapshot, so that loading the entity need not read its whole history. */
static void erasures_save(const void *state, struct troupe_out *out)
{
	const Troupe__Sweeps__Cursor nothing = TROUPE__SWEEPS__CURSOR__INIT;
	(void)state;
	troupe_reply(out, &nothing.base);
}

static bool erasures_restore(void *state, const ProtobufCMessage *snapshot)
{
	(void)state;
	(void)snapshot;
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Erasure", &troupe__sweeps__erasure__descriptor, NULL},
	{"Outcome", &troupe__sweeps__outcome__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {
	{AC_ERASURE_BEGAN, 1, &troupe__sweeps__erasure__descriptor, NULL},
	{AC_ERASURE_ENDED, 1, &troupe__sweeps__outcome__descriptor, NULL}, {0}};

const struct troupe_aggregate ac_erasures_aggregate = {
	.name = AC_ERASURES_TYPE,
	.state_size = 1,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = erasures_decide,
	.evolve = erasures_evolve,
	.snapshot = &troupe__sweeps__cursor__descriptor,
	.snapshot_version = 1,
	.save = erasures_save,
	.restore = erasures_restore,
};
