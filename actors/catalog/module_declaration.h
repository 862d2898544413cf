/*
 * module_declaration.h - describes a C aggregate as a worker would declare it (proto/work.proto).
 *
 * Threads: any.
 */
#ifndef ACTORS_CATALOG_MODULE_DECLARATION_H
#define ACTORS_CATALOG_MODULE_DECLARATION_H

#include <troupe/aggregate.h>

#include "proto/work.pb-c.h"
#include "runtime/base/arena.h"

/* Returns the aggregate's name and messages, without snapshot version or digests of code. The
 * result lives in the arena, and borrows its texts from the aggregate. */
Troupe__Work__Type *ac_module_declaration(
	const struct troupe_aggregate *aggregate, struct rt_arena *arena);

#endif
