/*
 * openapi_aggregates.h - the part of the OpenAPI document that follows from the aggregates, those in the node
 * and those of workers alike: a path under /v1 for each command and query, and schemas.
 *
 * Schemas are named v1.TYPE.MESSAGE and v1.TYPE.event.EVENT. They are not those of openapi_schemas.h: /v1
 * answers no null, and what workers declare must not move the names of applications' routes.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_HTTP_API_OPENAPI_AGGREGATES_H
#define CMD_TROUPED_HTTP_API_OPENAPI_AGGREGATES_H

#include "actors/contract/registry.h"
#include "cmd/trouped/http/router.h"

/* Statuses of a node that requires tokens, and the names of their responses; ends with NULL. */
extern const char *const td_openapi_auth_statuses[];

/* Appends members of "paths" and of "schemas", with a comma before each. */
void td_openapi_print_aggregates(const struct ac_registry *registry, const struct td_router *router,
	bool guarded, struct pr_buffer *paths, struct pr_buffer *schemas);
/* Is the application of that name one of the examples? NULL is none. */
bool td_openapi_is_example(const struct ac_registry *registry, const char *application);

#endif
