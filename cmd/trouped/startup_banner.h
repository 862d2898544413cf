/*
 * startup_banner.h - what a node says when it starts: one screen, then the line "ready URL" for programs.
 */
#ifndef CMD_TROUPED_STARTUP_BANNER_H
#define CMD_TROUPED_STARTUP_BANNER_H

#include <stdio.h>

#include "actors/contract/registry.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/config.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "sharding/node/node.h"

struct td_banner {
	const struct td_config *config;
	const struct ac_registry *registry;
	const struct td_rpc_server *rpc_server;
	struct td_certs *certs;         /* NULL: no TLS */
	const char *http;               /* URL; NULL: not served */
	struct sh_node *node;           /* NULL: without the write role */
	uint64_t budget_bytes;          /* the sum of all */
	const char *feed;               /* URLs that projections read from */
	const char *const *projections; /* that run, ends with NULL; empty: see the config */

	/* Its place in the cluster; number 0: says nothing of one. */
	uint64_t number;
	const char *cluster; /* id */
	const char *peer;    /* URL that other nodes call */
};

void td_banner_print(const struct td_banner *banner, FILE *to);
/* In its place, if it does not start since it would be open to other machines: how it is made safe.
 * argv ends with NULL, and has no secrets. */
void td_banner_print_insecure(
	const struct td_config *config, const char *const *argv, const char *why, FILE *to);

#endif
