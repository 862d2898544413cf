/*
 * module_code.h - a digest of a module's code, so that a snapshot is used only with the evolve that
 * made it.
 *
 * It covers the sections that are loaded: machine code, constants, initial data and relocations. It
 * leaves out the file's name, debug information, symbol tables and the build id, and does not reach
 * into shared libraries that the module calls.
 *
 * Threads: any.
 */
#ifndef ACTORS_CONTRACT_MODULE_CODE_H
#define ACTORS_CONTRACT_MODULE_CODE_H

#include "actors/contract/registry.h"

/* Never 0. */
RT_NODISCARD rt_err ac_module_digest(const char *file, uint64_t *out, struct rt_errinfo *info);
/* The digest of the module that brought the type; 0: it is built in, or declared by a worker. */
uint64_t ac_type_code(const struct ac_type *type);
/* What the snapshots of an aggregate in the node are stored with. */
uint32_t ac_type_snapshot_version(const struct ac_type *type);

#endif
