/* route_groups.h - the groups of HTTP routes that --routes selects. */
#ifndef CMD_TROUPED_HTTP_ROUTE_GROUPS_H
#define CMD_TROUPED_HTTP_ROUTE_GROUPS_H

#include "actors/catalog/example_names.h"
#include "cmd/trouped/http/router.h"
#include "proto/json.h"

enum td_group {
	TD_GROUP_ALWAYS = 0,
	TD_GROUP_APPLICATION = 1, /* the routes of loaded modules */
	TD_GROUP_V1 = 2,
	TD_GROUP_OPERATIONS = 4,
	TD_GROUP_PAGES = 8,
	TD_GROUP_EXAMPLES = 16,
	TD_GROUPS_ALL = 31
};

/* Converts a NULL-terminated list of group names to a set of enum td_group bits; a NULL list
 * selects all. Returns RT_E_INVAL for an unknown name, and `info` then lists the valid ones. */
rt_err td_groups_read(const char *const *words, uint32_t *out, struct rt_errinfo *info);
/* Appends the names of the route groups in `groups`, a set of enum td_group bits, as a JSON
 * array. */
void td_groups_print(uint32_t groups, struct pr_buffer *out);
/* If the route belongs to a built-in example, returns that example's state: whether it still has
 * its type names, or a worker has reserved or taken them over. Otherwise returns
 * AC_EXAMPLE_NONE. */
enum ac_example_state td_route_example_state(
	const struct ac_registry *registry, const struct td_route *route);

#endif
