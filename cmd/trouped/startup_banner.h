/*
 * startup_banner.h - prints the summary that a node shows at startup, and then the line "ready URL"
 * that scripts wait for.
 */
#ifndef CMD_TROUPED_STARTUP_BANNER_H
#define CMD_TROUPED_STARTUP_BANNER_H

#include <stdio.h>

#include "actors/catalog/registry.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/config/config.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "sharding/node/node.h"

struct td_banner {
	const struct td_config *config;
	const struct ac_registry *registry;
	const struct td_rpc_server *rpc_server;
	struct td_certs *certs; /* NULL if TLS is off */
	const char *http;       /* the HTTP URL; NULL if HTTP is off */
	struct sh_node *node;   /* NULL without the write role */
	uint64_t budget_bytes;  /* the sum of all memory budgets */
	const char *feed;       /* URLs that projections read events from */
	/* NULL-terminated names of the projections that run; if empty, the config decides between
	 * all and none. */
	const char *const *projections;

	/* The node's number in its cluster. If it is 0, the banner has no lines about the
	 * cluster. */
	uint64_t number;
	const char *cluster; /* the cluster's id */
	const char *peer;    /* the URL that other nodes connect to */
};

void td_banner_print(const struct td_banner *banner, FILE *to);
/* Prints, instead of the banner, why the node refuses to start on an insecure address, and the
 * commands that secure it. argv must be NULL-terminated, with its secrets already masked. */
void td_banner_print_insecure(
	const struct td_config *config, const char *const *argv, const char *why, FILE *to);

#endif
