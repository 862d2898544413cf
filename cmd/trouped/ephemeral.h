/*
 * ephemeral.h - the throw-away node of tests and of `troupe dev`: its temporary data directory, and
 * the requests of the process that started it. docs/test-node.md describes the protocol.
 *
 * The parent controls the node through standard input and output. So no client can move a clock,
 * and the node stops when its parent dies, however that happens.
 *
 * `troupe dev` also sets TROUPE_DEV_NODE, so that the node awaits its worker (first_worker.h), and
 * sends the line "worker ended", which gets no response.
 *
 * Threads: the main thread.
 */
#ifndef CMD_TROUPED_EPHEMERAL_H
#define CMD_TROUPED_EPHEMERAL_H

#include "actors/catalog/registry.h"
#include "cmd/trouped/config/config.h"

/* Creates the temporary directory from the template in config->data, which becomes its path. */
rt_err td_ephemeral_create(struct td_config *config, struct rt_errinfo *info);
void td_ephemeral_remove(const struct td_config *config);

/* Prints the node's addresses, and serves requests until standard input ends or the node is told to
 * stop. `http` is NULL if HTTP is off. */
void td_ephemeral_serve(const struct td_config *config, const struct ac_registry *registry,
	const char *url, const char *http);

#endif
