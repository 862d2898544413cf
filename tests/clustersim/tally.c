/* tally.c - the aggregate that sweeps remove data of (sweeps.c). It borrows the messages of `account`.
 * Each event has the balance after it, so the log shows what the leader's state was. The text
 * `ref` counts toward the balance, so a state from before a patch shows too. */
#include "cmd/examples/account/account.pb-c.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/sweeps.h"

enum {
	TALLY_ADD,
	TALLY_CARRY,
	TALLY_NOTE, /* a wrong carry command: its event does not hold the state */
	TALLY_CLOSE,
	TALLY_TOUCH, /* writes a record without events */
	TALLY_ARM    /* sets a timer without an event */
};
enum {
	TALLY_ADDED,
	TALLY_CARRIED,
	TALLY_NOTED
};

int64_t cs_tally_worth(int64_t amount, const char *ref)
{
	return amount + (int64_t)(rt_hash(ref, strlen(ref)) % 1000);
}

static bool tally_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const int64_t balance = *(const int64_t *)state;
	const Account__Deposit *add = (const void *)command->message;
	if (command->index == TALLY_CLOSE) {
		troupe_delete(out);
	} else if (command->index == TALLY_TOUCH) {
		troupe_timer_clear(out, "never-set");
	} else if (command->index == TALLY_ARM) {
		troupe_timer_after(out, "armed", 10 * (uint64_t)add->amount, "Add",
			TROUPE_MESSAGE(
				account__deposit, .amount = 1, .ref = CS_TEXT(CS_TALLY_ARMED)));
	} else if (command->index == TALLY_CARRY) {
		troupe_emit(out, TROUPE_MESSAGE(account__standing, .balance = balance));
	} else if (command->index == TALLY_NOTE) {
		const Account__AccountOpened noted = ACCOUNT__ACCOUNT_OPENED__INIT;
		troupe_emit(out, &noted.base);
	} else {
		troupe_emit(out, TROUPE_MESSAGE(account__money_deposited, .amount = add->amount,
					 .balance = balance + cs_tally_worth(add->amount, add->ref),
					 .ref = add->ref));
		troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = balance + 1));
		if (strcmp(add->ref, CS_TALLY_SETS) == 0) {
			troupe_timer_after(out, "t", 10 * (uint64_t)add->amount, "Add",
				TROUPE_MESSAGE(account__deposit, .amount = 1,
					.ref = CS_TEXT(CS_TALLY_RINGS)));
		}
	}
	return true;
}

static bool tally_evolve(void *state, const struct troupe_event *event)
{
	int64_t *balance = state;
	if (event->index == TALLY_ADDED) {
		const Account__MoneyDeposited *added = (const void *)event->message;
		*balance += cs_tally_worth(added->amount, added->ref);
		return strcmp(added->ref, CS_TALLY_POISON) != 0;
	}
	if (event->index == TALLY_CARRIED) {
		*balance = ((const Account__Standing *)(const void *)event->message)->balance;
	}
	return true;
}

static void tally_save(const void *state, struct troupe_out *out)
{
	troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = *(const int64_t *)state));
}

static bool tally_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	tally_save(state, out);
	return true;
}

static bool tally_restore(void *state, const ProtobufCMessage *snapshot)
{
	*(int64_t *)state = ((const Account__Standing *)(const void *)snapshot)->balance;
	return true;
}

const struct troupe_aggregate cs_tally_aggregate = {
	.name = CS_TALLY,
	.state_size = sizeof(int64_t),
	.commands = (const struct troupe_command_type[]){{"Add", &account__deposit__descriptor,
								 &account__standing__descriptor},
		{"Carry", &account__open__descriptor, NULL},
		{"Note", &account__open__descriptor, NULL},
		{"Close", &account__open__descriptor, NULL},
		{"Touch", &account__open__descriptor, NULL},
		{"Arm", &account__deposit__descriptor, NULL}, {0}},
	.queries = (const struct troupe_query_type[]){{"Balance", &account__open__descriptor,
							      &account__standing__descriptor},
		{0}},
	.events =
		(const struct troupe_event_type[]){
			{"Added", 1, &account__money_deposited__descriptor, NULL},
			{"Carried", 1, &account__standing__descriptor, NULL},
			{"Noted", 1, &account__account_opened__descriptor, NULL}, {0}},
	.decide = tally_decide,
	.evolve = tally_evolve,
	.answer = tally_answer,
	.snapshot = &account__standing__descriptor,
	.snapshot_version = 1,
	.save = tally_save,
	.restore = tally_restore,
};

const struct troupe_personal cs_tally_personal[] = {
	{.type = CS_TALLY, .event = "Added", .field = "ref", .subject = "user"}, {0}};
