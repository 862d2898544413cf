/* journal_type.c - the built-in aggregate "$journal", a durable put-if-absent store keyed by
 * command id, with its commands Put and Get. */
#include "actors/system/journal_type.h"

#include "actors/system/journal.pb-c.h"

enum {
	JOURNAL_PUT,
	JOURNAL_GET
};

static bool journal_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	(void)state;
	if (command->index == JOURNAL_GET) {
		return troupe_refuse(out, "no entry");
	}
	troupe_reply(out, command->message);
	return true;
}

static bool journal_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return false;
}

static const struct troupe_command_type commands[] = {
	{"Put", &troupe__journal__entry__descriptor, &troupe__journal__entry__descriptor},
	{"Get", &troupe__journal__entry__descriptor, &troupe__journal__entry__descriptor}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {{0}};

const struct troupe_aggregate ac_journal_aggregate = {
	.name = AC_JOURNAL_TYPE,
	.state_size = 1,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = journal_decide,
	.evolve = journal_evolve,
};
