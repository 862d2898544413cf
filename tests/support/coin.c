#include "tests/support/coin.h"

#include <stdio.h>
#include <string.h>

#include "cmd/examples/account/account.pb-c.h"

struct coin {
	int64_t sum;
};

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Account__Deposit *deposit = (const Account__Deposit *)command->message;
	const struct coin *coin = state;
	Account__MoneyDeposited event = ACCOUNT__MONEY_DEPOSITED__INIT;
	event.balance = coin->sum;
	event.ref = deposit->ref;
	for (int64_t i = 0; i <= deposit->amount % 3; i++) {
		event.amount = deposit->amount + i;
		event.balance += event.amount;
		troupe_emit(out, &event.base);
	}
	return true;
}

static bool evolve(void *state, const struct troupe_event *event)
{
	((struct coin *)state)->sum += ((const Account__MoneyDeposited *)event->message)->amount;
	return true;
}

bool coin_has_tag(int64_t amount, const char *tag)
{
	return strcmp(tag, "even") == 0 ? amount % 2 == 0
					: tag[0] == 'm' && amount % 7 == tag[1] - '0';
}

static void tags(const struct troupe_event *event, struct troupe_out *out)
{
	int64_t amount = ((const Account__MoneyDeposited *)event->message)->amount;
	char tag[] = {'m', (char)('0' + amount % 7), '\0'};
	troupe_tag(out, tag);
	if (coin_has_tag(amount, "even")) {
		troupe_tag(out, "even");
	}
}

static const struct troupe_command_type commands[] = {
	{"Deposit", &account__deposit__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {
	{"MoneyDeposited", 1, &account__money_deposited__descriptor, NULL}, {0}};

const struct troupe_aggregate coin_aggregate = {.name = "coin",
	.state_size = sizeof(struct coin),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = decide,
	.evolve = evolve,
	.tags = tags};
const struct troupe_aggregate chip_aggregate = {.name = "chip",
	.state_size = sizeof(struct coin),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = decide,
	.evolve = evolve,
	.tags = tags};
