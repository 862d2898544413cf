/* Threads: one. */
#include <string.h>

#include "cmd/examples/household/household.h"
#include "cmd/examples/household/household.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;
static char milk[] = "milk", shop[] = "X";
static char *list[] = {milk, milk};

static void pick_up(size_t items, char *where)
{
	Household__PickupGroceries command = HOUSEHOLD__PICKUP_GROCERIES__INIT;
	command.items = list;
	command.n_items = items;
	command.shop = where;
	troupe_when(t, &command.base);
}

static void tells_four_events_in_their_order(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&household_aggregate, "h");
	for (uint64_t i = 1; i <= 3; i++) {
		Household__PickedUp reply = HOUSEHOLD__PICKED_UP__INIT;
		pick_up(2, shop);
		troupe_then_accepted(t, 4);
		for (uint32_t k = 0; k < 4; k++) {
			assert_ptr_equal(troupe_test_event(t, k)->descriptor,
				household_aggregate.events[k].message);
		}
		reply.pickups = i;
		troupe_then_reply(t, &reply.base);
	}
	troupe_when_replayed(t);
	troupe_when_restored(t);
	Household__Pantry query = HOUSEHOLD__PANTRY__INIT;
	Household__Household state = HOUSEHOLD__HOUSEHOLD__INIT;
	troupe_when(t, &query.base);
	state.pickups = 3;
	state.items = 6;
	state.last_shop = shop;
	troupe_then_reply(t, &state.base);
	troupe_test_free(t);
}

static void refuses_lists_that_are_none(void **unused)
{
	(void)unused;
	static char nothing[] = "";
	t = troupe_test_aggregate(&household_aggregate, "h");
	pick_up(0, shop);
	troupe_then_refused(t, "the list is empty");
	pick_up(1, nothing);
	troupe_then_refused(t, "shop needs 1 to 200 bytes");
	list[1] = nothing;
	pick_up(2, shop);
	troupe_then_refused(t, "an item needs 1 to 200 bytes");
	list[1] = milk;
	troupe_test_free(t);
}

static void nobody_drives_home_first(void **unused)
{
	(void)unused;
	Household__CarDrivenHome home = HOUSEHOLD__CAR_DRIVEN_HOME__INIT;
	t = troupe_test_aggregate(&household_aggregate, "h");
	home.shop = shop;
	troupe_then_contradicts(t, &home.base);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tells_four_events_in_their_order),
		cmocka_unit_test(refuses_lists_that_are_none),
		cmocka_unit_test(nobody_drives_home_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
