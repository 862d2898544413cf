/*
 * build_id.h - identifies the build of the running program and of each shared object that it has
 * loaded.
 *
 * Threads: call rt_build_ids_load once, after all shared objects are loaded. After that the other
 *          functions may be called from any thread, and from a signal handler.
 */
#ifndef RUNTIME_BASE_BUILD_ID_H
#define RUNTIME_BASE_BUILD_ID_H

#include <stdint.h>

/* Records the address range, build id and file name of every loaded object. */
void rt_build_ids_load(void);
/* Returns the build id of the file that is mapped at `address`: a hash of its GNU build id, or of
 * the whole file if it has no such id. Returns 0 if no file is mapped there. */
uint64_t rt_build_id_at(const void *address);
/* Returns the name, without the directory, of the file with this build id, or NULL if no such file
 * is loaded. */
const char *rt_build_id_file_name(uint64_t build);

#endif
