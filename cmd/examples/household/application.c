/* application.c - lists the aggregate and the routes of the groceries example. */
#include "cmd/examples/household/application.h"

#include "cmd/examples/household/household.h"

static const struct troupe_aggregate *const aggregates[] = {&household_aggregate, NULL};

const struct troupe_application household_application = {
	.name = "household", .aggregates = aggregates, .routes = household_routes};
