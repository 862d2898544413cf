/*
 * household.c - the aggregate "household": emits four events for each PickupGroceries command, and
 * checks their order when it applies them.
 */
#include "cmd/examples/household/household.h"

#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/household/household.pb-c.h"

/* The events of one pickup, in the order in which they happen. */
enum {
	CAR_DRIVEN_TO_MARKET,
	GROCERIES_PICKED_UP,
	CAR_DRIVEN_HOME,
	GROCERIES_PUT_AWAY,
	EVENTS
};

struct household {
	uint64_t pickups, items;
	uint32_t next;
	char shop[HOUSEHOLD_TEXT_MAX + 1];
};

static void reply_pickups(struct troupe_out *out, uint64_t pickups)
{
	troupe_reply(out, TROUPE_MESSAGE(household__picked_up, .pickups = pickups));
}

static bool household_is_name(const char *text)
{
	size_t size = strlen(text);
	return size > 0 && size <= HOUSEHOLD_TEXT_MAX;
}

static const char *household_check(const Household__PickupGroceries *command)
{
	if (command->n_items == 0) {
		return "the list is empty";
	}
	if (command->n_items > HOUSEHOLD_ITEMS_MAX) {
		return "more than 1000 items";
	}
	for (size_t i = 0; i < command->n_items; i++) {
		if (!household_is_name(command->items[i])) {
			return "an item needs 1 to 200 bytes";
		}
	}
	return household_is_name(command->shop) ? NULL : "shop needs 1 to 200 bytes";
}

static bool household_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct household *household = state;
	const Household__PickupGroceries *pickup = (const void *)command->message;
	const char *wrong = household_check(pickup);
	if (wrong != NULL) {
		return troupe_refuse(out, "%s", wrong);
	}
	TROUPE_EMIT(out, household__car_driven_to_market, .shop = pickup->shop);
	TROUPE_EMIT(out, household__groceries_picked_up, .n_items = pickup->n_items,
		.items = pickup->items, .shop = pickup->shop);
	TROUPE_EMIT(out, household__car_driven_home, .shop = pickup->shop);
	TROUPE_EMIT(out, household__groceries_put_away, .n_items = pickup->n_items,
		.items = pickup->items);
	reply_pickups(out, household->pickups + 1);
	return true;
}

static bool household_evolve(void *state, const struct troupe_event *event)
{
	struct household *household = state;
	if (event->index != household->next) {
		return false;
	}
	household->next = (event->index + 1) % EVENTS;
	if (event->index == CAR_DRIVEN_TO_MARKET) {
		const Household__CarDrivenToMarket *there = (const void *)event->message;
		if (!household_is_name(there->shop)) {
			return false;
		}
		memcpy(household->shop, there->shop, strlen(there->shop) + 1);
	} else if (event->index == GROCERIES_PUT_AWAY) {
		household->items +=
			TROUPE_AS(household__groceries_put_away, event->message)->n_items;
		household->pickups++;
	}
	return true;
}

static void household_save(const void *state, struct troupe_out *out)
{
	const struct household *household = state;
	Household__Household saved = HOUSEHOLD__HOUSEHOLD__INIT;
	saved.pickups = household->pickups;
	saved.items = household->items;
	saved.next = household->next;
	saved.last_shop = (char *)(uintptr_t)household->shop;
	troupe_reply(out, &saved.base);
}

static bool household_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	household_save(state, out);
	return true;
}

static bool household_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct household *household = state;
	const Household__Household *saved = (const void *)snapshot;
	size_t size = strlen(saved->last_shop);
	if (saved->next >= EVENTS || size > HOUSEHOLD_TEXT_MAX) {
		return false;
	}
	household->pickups = saved->pickups;
	household->items = saved->items;
	household->next = saved->next;
	memcpy(household->shop, saved->last_shop, size + 1);
	return true;
}

static const struct troupe_command_type commands[] = {
	{"PickupGroceries", &household__pickup_groceries__descriptor,
		&household__picked_up__descriptor},
	{0}};
static const struct troupe_event_type events[] = {
	[CAR_DRIVEN_TO_MARKET] = {"CarDrivenToMarket", 1,
		&household__car_driven_to_market__descriptor, NULL},
	[GROCERIES_PICKED_UP] = {"GroceriesPickedUp", 1,
		&household__groceries_picked_up__descriptor, NULL},
	[CAR_DRIVEN_HOME] = {"CarDrivenHome", 1, &household__car_driven_home__descriptor, NULL},
	[GROCERIES_PUT_AWAY] = {"GroceriesPutAway", 1, &household__groceries_put_away__descriptor,
		NULL},
	{0}};
static const struct troupe_query_type queries[] = {
	{"Pantry", &household__pantry__descriptor, &household__household__descriptor}, {0}};

const struct troupe_aggregate household_aggregate = {
	.name = "household",
	.state_size = sizeof(struct household),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = household_decide,
	.evolve = household_evolve,
	.answer = household_answer,
	.snapshot = &household__household__descriptor,
	.snapshot_version = 1,
	.save = household_save,
	.restore = household_restore,
};
