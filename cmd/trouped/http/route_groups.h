/*
 * route_groups.h - the groups of routes that --routes chooses from.
 */
#ifndef CMD_TROUPED_HTTP_ROUTE_GROUPS_H
#define CMD_TROUPED_HTTP_ROUTE_GROUPS_H

#include "proto/json.h"

enum td_group {
	TD_GROUP_ALWAYS = 0,
	TD_GROUP_APPLICATION = 1, /* of modules */
	TD_GROUP_V1 = 2,
	TD_GROUP_OPERATIONS = 4,
	TD_GROUP_PAGES = 8,
	TD_GROUP_EXAMPLES = 16,
	TD_GROUPS_ALL = 31
};

/* words: end with NULL; NULL: all. RT_E_INVAL names the word that is none, and the choices. */
RT_NODISCARD rt_err td_groups_read(
	const char *const *words, uint32_t *out, struct rt_errinfo *info);
/* Their names, as a list of JSON. */
void td_groups_print(uint32_t groups, struct pr_buffer *out);

#endif
