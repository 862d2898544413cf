/*
 * node_roles.h - derives and validates the roles of a node (--roles).
 *
 * The role "write" serves commands, "view" runs projections and serves their views, and "effects"
 * sends the HTTP requests of effects. A node may have several. A node without the write role stores
 * no events: it reads events and leases effects from the nodes of --feed, and its data directory
 * holds only its views.
 *
 * Threads:  one.
 */
#ifndef CMD_TROUPED_CONFIG_NODE_ROLES_H
#define CMD_TROUPED_CONFIG_NODE_ROLES_H

#include "cmd/trouped/config/config.h"

/* Sets config->writes, ->views, ->effects.on and ->no_projections from the settings, and the
 * default for config->view. Returns RT_E_INVAL for an unknown role. */
rt_err td_role_derive(struct td_config *config, struct rt_errinfo *info);

/* Returns RT_E_INVAL if a setting contradicts the node's roles, or if --view or --feed is not a
 * valid URL. */
rt_err td_role_check(const struct td_config *config, struct rt_errinfo *info);

#endif
