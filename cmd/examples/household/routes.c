/* routes.c - the HTTP handlers of the groceries example: pick up groceries, and list the events. */
#include "cmd/examples/household/application.h"
#include "cmd/examples/household/household.pb-c.h"
#include "cmd/examples/household/http.pb-c.h"

static void pick_up(const struct troupe_http_request *request, struct troupe_http *http)
{
	static const char *const names[] = {
		"CarDrivenToMarket", "GroceriesPickedUp", "CarDrivenHome", "GroceriesPutAway"};
	const struct troupe_http_answer *answer = &request->answer;
	const Household__PickupGroceries *wanted = (const void *)request->body;
	if (request->step == 0 && wanted->shop[0] == '\0') {
		troupe_http_invalid(http, "shop", "is missing");
		return;
	}
	if (request->step == 0) {
		troupe_http_command(
			http, "household", request->path[0], "PickupGroceries", request->body);
		return;
	}
	if (answer->refused) {
		troupe_http_fail(http, 422, "%s", answer->error);
		return;
	}
	Household__Http__Pickup pickup = HOUSEHOLD__HTTP__PICKUP__INIT;
	pickup.events = (char **)(uintptr_t)names;
	pickup.n_events = sizeof(names) / sizeof(names[0]);
	pickup.firstsequencenr = answer->seq - answer->events + 1;
	troupe_http_respond(http, 201, &pickup.base);
}

static void show_events(const struct troupe_http_request *request, struct troupe_http *http)
{
	troupe_http_events(http, "household", request->path[0], 0, 0);
}

const struct troupe_route household_routes[] = {
	{"POST", "/households/{id}/pickups", "Picks up a list of groceries.",
		&household__pickup_groceries__descriptor, &household__http__pickup__descriptor,
		NULL, pick_up},
	{"GET", "/households/{id}/events", "What happened, four events for each pickup.", NULL,
		NULL, NULL, show_events},
	{0},
};
