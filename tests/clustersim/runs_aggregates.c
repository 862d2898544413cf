/* runs_aggregates.c - the orders and wallets of runs.h. They borrow the messages of `account`: every
 * command is a Deposit. */
#include "cmd/examples/account/account.pb-c.h"
#include "tests/clustersim/runs.h"

#define OVERDRAFT 100

const char *const cs_order_events[CS_ORDER_EVENTS] = {"Placed", "Approved", "Rejected"};

uint32_t cs_order_events_parse(const char *names)
{
	uint32_t bits = 0;
	for (uint32_t i = 0; i < CS_ORDER_EVENTS; i++) {
		bits |= strstr(names, cs_order_events[i]) != NULL ? 1u << i : 0;
	}
	return bits;
}

/* The first three commands have the numbers of their events. The amount is how many events there are. */
static bool order_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	(void)state;
	const Account__Deposit *message = (const void *)command->message;
	for (int64_t i = 0; i < message->amount; i++) {
		if (command->index == CS_PLACED) {
			troupe_emit(out, TROUPE_MESSAGE(account__money_deposited, .amount = 1));
		} else if (command->index == CS_APPROVED) {
			troupe_emit(out, TROUPE_MESSAGE(account__check_written, .amount = 1));
		} else if (command->index == CS_REJECTED) {
			troupe_emit(out, TROUPE_MESSAGE(account__atm_withdrawn, .amount = 1));
		} else {
			troupe_delete(out);
			break;
		}
	}
	return true;
}

static bool order_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return true;
}

static bool wallet_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Account__Deposit *message = (const void *)command->message;
	const int64_t balance = *(const int64_t *)state + message->amount;
	if (command->index == 1 || balance < -OVERDRAFT) {
		return troupe_refuse(out, "the wallet refuses");
	}
	troupe_emit(out, TROUPE_MESSAGE(account__money_deposited, .amount = message->amount));
	troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = balance));
	return true;
}

static bool wallet_evolve(void *state, const struct troupe_event *event)
{
	*(int64_t *)state +=
		((const Account__MoneyDeposited *)(const void *)event->message)->amount;
	return true;
}

static const struct troupe_aggregate order_aggregate = {
	.name = CS_ORDER,
	.state_size = sizeof(int64_t),
	.commands =
		(const struct troupe_command_type[]){{"Place", &account__deposit__descriptor, NULL},
			{"Approve", &account__deposit__descriptor, NULL},
			{"Reject", &account__deposit__descriptor, NULL},
			{"Close", &account__deposit__descriptor, NULL}, {0}},
	.queries = (const struct troupe_query_type[]){{0}},
	.events =
		(const struct troupe_event_type[]){
			{"Placed", 1, &account__money_deposited__descriptor, NULL},
			{"Approved", 1, &account__check_written__descriptor, NULL},
			{"Rejected", 1, &account__atm_withdrawn__descriptor, NULL}, {0}},
	.decide = order_decide,
	.evolve = order_evolve,
};

static const struct troupe_aggregate wallet_aggregate = {
	.name = CS_WALLET,
	.state_size = sizeof(int64_t),
	.commands = (const struct troupe_command_type[]){{"Pay", &account__deposit__descriptor,
								 &account__standing__descriptor},
		{"Bounce", &account__deposit__descriptor, &account__standing__descriptor}, {0}},
	.queries = (const struct troupe_query_type[]){{0}},
	.events =
		(const struct troupe_event_type[]){
			{"Paid", 1, &account__money_deposited__descriptor, NULL}, {0}},
	.decide = wallet_decide,
	.evolve = wallet_evolve,
};

void cs_runs_register(struct ac_registry *registry)
{
	rt_err err = ac_registry_add(registry, &order_aggregate, NULL);
	RT_ASSERT(err == RT_OK);
	err = ac_registry_add(registry, &wallet_aggregate, NULL);
	RT_ASSERT(err == RT_OK);
}
