/* The application of ../README.md, as a module for `troupe work`. changes.txt makes its releases. */
#include <stdlib.h>
#include <string.h>
#include <troupe/application.h>

#include "shop.pb-c.h"

#define BONUS_WEIGHT 1

static bool emit_payment(struct troupe_out *out, char *ref, int amount, int bonus)
{
	Shop__Tax tax = SHOP__TAX__INIT;
	Shop__Paid paid = SHOP__PAID__INIT;
	tax.cents = amount / 10;
	paid.ref = ref;
	paid.release = getenv("RELEASE");
	paid.method = amount % 2 ? SHOP__METHOD__cash : SHOP__METHOD__card;
	paid.tax = &tax;
	paid.amount = amount - amount / 10;
	paid.bonus = bonus;
	troupe_emit(out, &paid.base);
	return true;
}

static int worth(const Shop__Paid *paid)
{
	return paid->amount + paid->tax->cents + paid->bonus * BONUS_WEIGHT;
}

static bool order_decide(const void *state, const struct troupe_command *in, struct troupe_out *out)
{
	const Shop__Order *order = state;
	const Shop__Collect *collect = TROUPE_AS(shop__collect, in->message);
	if (collect != NULL) {
		return emit_payment(out, collect->ref, collect->due, collect->extra);
	}
	Shop__Seen seen = SHOP__SEEN__INIT;
	seen.release = getenv("RELEASE");
	seen.count = order->count;
	seen.total = order->total;
	troupe_reply(out, &seen.base);
	const Shop__Defer *defer = TROUPE_AS(shop__defer, in->message);
	if (defer != NULL) {
		Shop__Collect later = SHOP__COLLECT__INIT;
		later.ref = defer->ref;
		later.due = defer->amount;
		later.extra = defer->bonus;
		uint64_t delay_ms = TROUPE_SECONDS(defer->delay);
		troupe_timer_after(out, defer->ref, delay_ms, "Collect", &later.base);
		return true;
	}
	const Shop__Pay *pay = (const void *)in->message;
	return emit_payment(out, pay->ref, pay->amount, pay->bonus);
}

static bool order_evolve(void *state, const struct troupe_event *event)
{
	Shop__Order *order = state;
	const Shop__Paid *paid = (const void *)event->message;
	order->count += 1;
	order->total += worth(paid);
	return true;
}

TROUPE_RULES(orders, .name = "order", .state = &shop__order__descriptor,
	.commands = &shop__order_commands__descriptor, .events = &shop__order_event__descriptor,
	.decide = order_decide, .evolve = order_evolve);

enum step {
	RESERVE,
	CHARGE,
	SHIP,
	AUDIT,
	END
};
static char *const step_names[] = {"Reserve", "Charge", "Ship", "Audit"};

static bool books_decide(const void *state, const struct troupe_command *in, struct troupe_out *out)
{
	const Shop__Entry *entry = (const void *)in->message;
	return TROUPE_EMIT(out, shop__booked, .ref = entry->ref, .step = step_names[in->index],
		.value = entry->value);
}

static bool books_evolve(void *state, const struct troupe_event *event)
{
	return true;
}

TROUPE_RULES(ledgers, .name = "ledger", .state = &shop__nothing__descriptor,
	.commands = &shop__books_commands__descriptor, .events = &shop__books_event__descriptor,
	.decide = books_decide, .evolve = books_evolve);
TROUPE_RULES(depots, .name = "depot", .state = &shop__nothing__descriptor,
	.commands = &shop__books_commands__descriptor, .events = &shop__books_event__descriptor,
	.decide = books_decide, .evolve = books_evolve);

static const enum step steps[] = {RESERVE, CHARGE, SHIP, END};

static void send_step(const struct troupe_view_event *event, uint32_t at, struct troupe_orders *out)
{
	if (steps[at] == END) {
		return;
	}
	const Shop__Paid *paid = (const void *)event->message;
	bool held = steps[at] == SHIP && strncmp(event->id, "held", 4) == 0;
	Shop__Entry entry = SHOP__ENTRY__INIT;
	entry.ref = paid->ref;
	entry.value = worth(paid);
	troupe_order(
		out, at, held ? "depot" : "ledger", event->id, step_names[steps[at]], &entry.base);
}

static void react(const struct troupe_view_event *event, struct troupe_orders *out)
{
	send_step(event, 0, out);
}

static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *result,
	struct troupe_orders *out)
{
	if (!result->refused) {
		send_step(event, result->tag + 1, out);
	}
}

static const char *const followed[] = {"order", NULL};
static const struct troupe_process fulfil = {
	.name = "fulfil", .types = followed, .react = react, .outcome = outcome};

static const struct troupe_aggregate *aggregates[3];
static const struct troupe_process *processes[2];

__attribute__((constructor)) static void choose_parts(void)
{
	const char *serve = getenv("SERVE");
	aggregates[0] = strcmp(serve, "depot") == 0 ? &depots.aggregate : &orders.aggregate;
	if (strstr(serve, "process") != NULL) {
		aggregates[1] = &ledgers.aggregate;
		processes[0] = &fulfil;
	}
}

const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI,
	.name = "shop",
	.aggregates = aggregates,
	.processes = processes};
