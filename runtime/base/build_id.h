/*
 * build_id.h - which build the program and each of its shared objects is.
 *
 * Threads: rt_build_ids_load once, when all are loaded; the rest afterwards, also in a signal handler.
 */
#ifndef RUNTIME_BASE_BUILD_ID_H
#define RUNTIME_BASE_BUILD_ID_H

#include <stdint.h>

void rt_build_ids_load(void);
/* Of the file that is mapped at this address: a hash of its build id, or without one of all its
 * bytes. 0: no file is. */
uint64_t rt_build_id_at(const void *address);
/* The name of its file, without the folder. NULL: that build is not loaded. */
const char *rt_build_id_file_name(uint64_t build);

#endif
