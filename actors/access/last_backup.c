/* last_backup.c - the aggregate that stores the time of the cluster's last completed backup.
 * `troupe backup` reports that time once its file is safe. */
#include <string.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"

struct backups {
	uint64_t last_ms, max_age_ms;
	bool maintenance_fails;
};

static bool backups_restore(void *state, const ProtobufCMessage *message)
{
	const Troupe__Access__Backup *backup = (const void *)message;
	*(struct backups *)state =
		(struct backups){backup->time_ms, backup->max_age_ms, backup->maintenance_fails};
	return true;
}

static Troupe__Access__Backup backups_message(const struct backups *backups)
{
	Troupe__Access__Backup backup = TROUPE__ACCESS__BACKUP__INIT;
	backup.time_ms = backups->last_ms;
	backup.max_age_ms = backups->max_age_ms;
	backup.maintenance_fails = backups->maintenance_fails;
	return backup;
}

static bool backups_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	struct backups next = *(const struct backups *)state;
	if (command->message->descriptor != &troupe__access__nothing__descriptor) {
		(void)backups_restore(&next, command->message);
	}
	Troupe__Access__Backup backup = backups_message(&next);
	const uint64_t time_ms = next.last_ms;
	if (strcmp(command->entity_id, AC_BACKUPS_ID) != 0) {
		return troupe_refuse(
			out, "backups are recorded in " AC_BACKUPS_TYPE "/" AC_BACKUPS_ID);
	}
	if (time_ms == 0) {
		return troupe_refuse(out, "field time_ms: expected the time of the backup");
	}
	/* Cap the time at now: a future time would silence the backup alert until then. */
	backup.time_ms = time_ms < command->time_ms ? time_ms : command->time_ms;
	troupe_emit(out, &backup.base);
	return true;
}

/* Keeps the last reported time, not the greatest, so that a wrong clock does no lasting harm. */
static bool backups_evolve(void *state, const struct troupe_event *event)
{
	return backups_restore(state, event->message);
}

static void backups_save(const void *state, struct troupe_out *out)
{
	const Troupe__Access__Backup backup = backups_message(state);
	troupe_reply(out, &backup.base);
}

static bool backups_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	backups_save(state, out);
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Record", &troupe__access__backup__descriptor, NULL},
	{"Carry", &troupe__access__nothing__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {
	{"Last", &troupe__access__nothing__descriptor, &troupe__access__backup__descriptor}, {0}};
static const struct troupe_event_type events[] = {
	{"BackupCompleted", 1, &troupe__access__backup__descriptor, NULL}, {0}};

const struct troupe_aggregate ac_backups_aggregate = {
	.name = AC_BACKUPS_TYPE,
	.state_size = sizeof(struct backups),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = backups_decide,
	.evolve = backups_evolve,
	.answer = backups_answer,
	.snapshot = &troupe__access__backup__descriptor,
	.snapshot_version = 1,
	.save = backups_save,
	.restore = backups_restore,
};
