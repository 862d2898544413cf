/*
 * never_alone.h - the commands of a type that may only be sent as part of a transaction
 * (never_alone in work.proto).
 *
 * Threads: any thread may read. ac_registry_add_never_alone runs before the shard threads start.
 */
#ifndef ACTORS_CATALOG_NEVER_ALONE_H
#define ACTORS_CATALOG_NEVER_ALONE_H

#include "actors/catalog/declared.h"

bool ac_type_is_never_alone(const struct ac_type *type, struct rt_bytes command);
/* Points out->never_alone at the type's list of commands that may only be sent as part of a
 * transaction. `out` borrows the list. */
void ac_type_declare_never_alone(const struct ac_type *type, Troupe__Work__Type *out);

/* Validates the table that a module exports, and adds it to the module's aggregates. */
rt_err ac_registry_add_never_alone(struct ac_registry *registry,
	const struct troupe_never_alone *table, struct rt_errinfo *info);
/* Checks that type->never_alone names only commands of the type. */
rt_err ac_never_alone_check(const Troupe__Work__Type *type, struct rt_errinfo *info);

#endif
