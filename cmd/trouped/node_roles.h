/*
 * node_roles.h - what a node is there for: commands ("write"), projections and their views ("view"), the
 * requests of effects ("effects"), or several of these.
 *
 * A node without the write role keeps no events: it reads them, and takes effects, from the nodes of
 * --feed, and its views are all that is in its data directory.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPED_NODE_ROLES_H
#define CMD_TROUPED_NODE_ROLES_H

#include "cmd/trouped/config.h"

/* Fills writes, views, effects.on, no_projections, and view unless it was given. RT_E_INVAL: no such role. */
RT_NODISCARD rt_err td_role_derive(struct td_config *config, struct rt_errinfo *info);

/* RT_E_INVAL: settings that contradict the roles, a view or feed that is no URL. */
RT_NODISCARD rt_err td_role_check(const struct td_config *config, struct rt_errinfo *info);

#endif
