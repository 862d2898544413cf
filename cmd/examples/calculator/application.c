/*
 * application.c - lists the aggregates, projection, process manager and routes of the calculator
 * example.
 */
#include "cmd/examples/calculator/application.h"

#include "cmd/examples/calculator/calculator.h"
#include "cmd/examples/calculator/commands.h"

static const struct troupe_aggregate *const aggregates[] = {
	&calculator_aggregate, &calculator_commands_aggregate, NULL};
static const struct troupe_projection *const projections[] = {&calculator_projection, NULL};
static const struct troupe_process *const processes[] = {&calculator_process, NULL};

const struct troupe_application calculator_application = {.name = "calculator",
	.aggregates = aggregates,
	.projections = projections,
	.processes = processes,
	.routes = calculator_routes};
