/* application.c - lists the aggregate and the routes of the groceries example. */
#include "actors/apps/household/application.h"

#include "actors/apps/household/household.h"
#include "actors/apps/household/routes.h"

static const struct troupe_aggregate *const aggregates[] = {&household_aggregate, NULL};

const struct troupe_application household_application = {
	.name = "household", .aggregates = aggregates, .routes = household_routes};
