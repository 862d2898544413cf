/*
 * account_module.c - packages the built-in account as a module, for `troupe work` or `trouped
 * --examples no`.
 */
#include "cmd/examples/account/account.h"

static const struct troupe_aggregate *const aggregates[] = {&account_aggregate, NULL};

const struct troupe_module troupe_module = {
	.abi = TROUPE_ABI, .name = "account", .version = "1", .aggregates = aggregates};
