/*
 * module_code.h - a digest of a module's code, so that a snapshot is only used with the evolve
 * function that produced it.
 *
 * The digest covers the sections that are loaded: machine code, constants, initial data and
 * relocations. It leaves out the file name, debug information, symbol tables and the build id. It
 * does not cover shared libraries that the module calls.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_MODULE_MODULE_CODE_H
#define ACTORS_MODULE_MODULE_CODE_H

#include <troupe/process.h>

#include "actors/catalog/registry.h"

/* Computes the digest of a module's file. The digest is never 0. Returns RT_E_IO if the file cannot
 * be read. */
rt_err ac_module_digest(const char *file, uint64_t *out, struct rt_errinfo *info);
/* Returns a hash by which a renamed process manager is recognized. It covers the aggregate types
 * and the tag that it follows, the size of the module's machine code, and the offsets of the
 * functions in that code. It omits the code's bytes, because a longer name moves the constants that
 * they refer to. Returns 0 if the module's file does not provide this information. */
uint64_t ac_module_likeness(const struct troupe_process *process);
/* Returns the digest of the module that added the type, or 0 if the type is built in or declared by
 * a worker. */
uint64_t ac_type_code(const struct ac_type *type);
/* Returns the version under which snapshots of an aggregate in the node are stored: its
 * snapshot_version combined with its module's digest. */
uint32_t ac_type_snapshot_version(const struct ac_type *type);

#endif
