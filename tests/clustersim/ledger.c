/* ledger.c - the aggregates of together.h. They borrow the messages of `account`: a WriteCheck takes its
 * `number` and gives its `amount`. Each event has the value after it, so the log shows what the leader's
 * state was. */
#include "cmd/examples/account/account.pb-c.h"
#include "tests/clustersim/together.h"

enum {
	LEDGER_CHANGE,
	LEDGER_ARM, /* a Change that also sets the timer */
	LEDGER_RING
};

static const char *const types[CS_LEDGER_TYPES] = {"purse", "course", "student", "name", "user"};
static const int limits[CS_LEDGER_TYPES] = {
	[CS_COURSE] = 2, [CS_STUDENT] = 2, [CS_NAME] = 1, [CS_USER] = 1};

bool cs_ledger_is_valid(uint32_t ledger, int64_t value)
{
	const uint32_t type = ledger / CS_LEDGER_IDS;
	return type == CS_PURSE ? value >= -CS_OVERDRAFT
				: __builtin_popcountll((uint64_t)value) <= limits[type];
}

bool cs_ledger_accepts(const struct cs_change *change, int64_t value)
{
	const int64_t rest = value - change->take;
	if (change->ledger / CS_LEDGER_IDS == CS_PURSE) {
		return cs_ledger_is_valid(change->ledger, rest);
	}
	return (value & change->take) == change->take && (rest & change->give) == 0 &&
	       cs_ledger_is_valid(change->ledger, rest + change->give);
}

static void ledger_emit(struct troupe_out *out, int64_t amount, int64_t *value)
{
	*value += amount;
	troupe_emit(
		out, TROUPE_MESSAGE(account__atm_withdrawn, .amount = amount, .balance = *value));
}

static bool ledger_decide(enum cs_ledger_type type, int64_t value,
	const struct troupe_command *command, struct troupe_out *out)
{
	const Account__WriteCheck *message = (const void *)command->message;
	const struct cs_change change = {.ledger = type * CS_LEDGER_IDS,
		.take = (int64_t)message->number,
		.give = message->amount};
	if (!cs_ledger_accepts(&change, value)) {
		troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = value));
		return troupe_refuse(out, "over the limit");
	}
	if (change.take != 0 || command->index == LEDGER_RING) {
		ledger_emit(out, -change.take, &value);
	}
	if (change.give != 0) {
		ledger_emit(out, change.give, &value);
	}
	if (command->index == LEDGER_ARM) {
		troupe_timer_after(out, "t", 1 + (uint64_t)(change.take + change.give), "Ring",
			TROUPE_MESSAGE(account__write_check, .amount = 0));
	}
	troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = value));
	return true;
}

#define LEDGER_DECIDE(name, type)                                                                \
	static bool name(                                                                        \
		const void *state, const struct troupe_command *command, struct troupe_out *out) \
	{                                                                                        \
		return ledger_decide(type, *(const int64_t *)state, command, out);               \
	}
LEDGER_DECIDE(ledger_decide_purse, CS_PURSE)
LEDGER_DECIDE(ledger_decide_course, CS_COURSE)
LEDGER_DECIDE(ledger_decide_student, CS_STUDENT)
LEDGER_DECIDE(ledger_decide_name, CS_NAME)
LEDGER_DECIDE(ledger_decide_user, CS_USER)

static bool ledger_evolve(void *state, const struct troupe_event *event)
{
	*(int64_t *)state += ((const Account__AtmWithdrawn *)(const void *)event->message)->amount;
	return true;
}

static void ledger_save(const void *state, struct troupe_out *out)
{
	troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = *(const int64_t *)state));
}

static bool ledger_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	ledger_save(state, out);
	return true;
}

static bool ledger_restore(void *state, const ProtobufCMessage *snapshot)
{
	*(int64_t *)state = ((const Account__Standing *)(const void *)snapshot)->balance;
	return true;
}

void cs_ledger_register(struct ac_registry *registry)
{
	static const struct troupe_command_type commands[] = {
		{"Change", &account__write_check__descriptor, &account__standing__descriptor},
		{"Arm", &account__write_check__descriptor, &account__standing__descriptor},
		{"Ring", &account__write_check__descriptor, &account__standing__descriptor}, {0}};
	static const struct troupe_query_type queries[] = {
		{"Value", &account__open__descriptor, &account__standing__descriptor}, {0}};
	static const struct troupe_event_type events[] = {
		{"Changed", 1, &account__atm_withdrawn__descriptor, NULL}, {0}};
	static struct troupe_aggregate aggregates[CS_LEDGER_TYPES] = {
		{.decide = ledger_decide_purse}, {.decide = ledger_decide_course},
		{.decide = ledger_decide_student}, {.decide = ledger_decide_name},
		{.decide = ledger_decide_user}};
	for (uint32_t type = 0; type < CS_LEDGER_TYPES; type++) {
		aggregates[type] = (struct troupe_aggregate){.name = types[type],
			.state_size = sizeof(int64_t),
			.commands = commands,
			.queries = queries,
			.events = events,
			.decide = aggregates[type].decide,
			.evolve = ledger_evolve,
			.answer = ledger_answer,
			.snapshot = &account__standing__descriptor,
			.snapshot_version = 1,
			.save = ledger_save,
			.restore = ledger_restore};
		const rt_err err = ac_registry_add(registry, &aggregates[type], NULL);
		RT_ASSERT(err == RT_OK);
	}
}

struct pr_call cs_ledger_address(uint32_t ledger)
{
	return (struct pr_call){.type = rt_bytes_str(types[ledger / CS_LEDGER_IDS]),
		.id = rt_bytes_of(&"01234567"[ledger % CS_LEDGER_IDS], 1)};
}

uint32_t cs_ledger_of(struct rt_bytes pid)
{
	for (uint32_t type = 0; type < CS_LEDGER_TYPES && pid.size > 2; type++) {
		if (rt_bytes_is(rt_bytes_of(pid.data, pid.size - 2), types[type])) {
			return type * CS_LEDGER_IDS + pid.data[pid.size - 1] - '0';
		}
	}
	return CS_LEDGERS;
}
