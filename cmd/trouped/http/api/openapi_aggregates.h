/*
 * openapi_aggregates.h - generates the part of the OpenAPI document that describes aggregates,
 * whether they run in the node or in workers: a path under /v1 for each command and query, and
 * their schemas.
 *
 * The schemas are named v1.TYPE.MESSAGE and v1.TYPE.event.EVENT. They are separate from those of
 * openapi_schemas.h, because /v1 does not respond with null, and because the declarations of
 * workers must not change the schema names of applications' routes.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_HTTP_API_OPENAPI_AGGREGATES_H
#define CMD_TROUPED_HTTP_API_OPENAPI_AGGREGATES_H

#include "actors/catalog/registry.h"
#include "cmd/trouped/http/router.h"

/* The extra HTTP statuses of a node that requires tokens, as a NULL-terminated list. They are also
 * the names of their responses in the document. */
extern const char *const td_openapi_auth_statuses[];

/* Appends the members for the document's "paths" and "schemas" objects, each preceded by a comma.
 * `guarded` is true if the node requires tokens. */
void td_openapi_print_aggregates(const struct ac_registry *registry, const struct td_router *router,
	bool guarded, struct pr_buffer *paths, struct pr_buffer *schemas);

#endif
