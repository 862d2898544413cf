/*
 * application.c - lists the aggregate, projections, process manager and routes of the bank example.
 */
#include "cmd/examples/account/application.h"

#include "cmd/examples/account/account.h"
#include "cmd/examples/account/views.h"

static const struct troupe_aggregate *const aggregates[] = {&account_aggregate, NULL};
static const struct troupe_projection *const projections[] = {&account_totals_projection,
	&account_list_projection, &account_ledger_projection, &account_transfers_projection, NULL};
static const struct troupe_process *const processes[] = {&account_transfers_process, NULL};

const struct troupe_application account_application = {.name = "account",
	.aggregates = aggregates,
	.projections = projections,
	.processes = processes,
	.routes = account_routes};

/* Personal data: `troupe erase account/ID` replaces the `ref` of that account's deposits. */
const struct troupe_personal account_personal[] = {
	{.type = "account", .event = "MoneyDeposited", .field = "ref", .subject = "account"}, {0}};
