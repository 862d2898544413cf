/*
 * unknown_names.h - the errors for a call that names an unknown type, command or query.
 *
 * The errors suggest what the caller may have meant. That reveals nothing, because every token may
 * list the types with their commands and queries.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CATALOG_UNKNOWN_NAMES_H
#define ACTORS_CATALOG_UNKNOWN_NAMES_H

#include "actors/catalog/registry.h"

/* Fails the call as ac_call_no_type does, and suggests a similar type of an application. */
void ac_unknown_type_fail(const struct ac_registry *registry, struct ac_call *call, bool sure);
/* Fails a command or query with NOT_FOUND, because `type` has none of that name. Says if the name
 * is of the other kind, or else suggests a similar name. */
void ac_unknown_name_fail(const struct ac_type *type, struct ac_call *call);

#endif
