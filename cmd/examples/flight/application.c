/* application.c - lists the aggregates, read model and routes of the flight scheduling example. */
#include "cmd/examples/flight/application.h"

#include "cmd/examples/flight/answers.h"
#include "cmd/examples/flight/flight.h"

static const struct troupe_aggregate *const aggregates[] = {&flight_rotation_aggregate,
	&flight_airplane_aggregate, &flight_airport_aggregate, &flight_registration_aggregate,
	NULL};

static const struct troupe_model *const models[] = {&flight_schedule_model, NULL};

const struct troupe_application flight_application = {
	.name = "flight", .aggregates = aggregates, .models = models, .routes = flight_routes};
