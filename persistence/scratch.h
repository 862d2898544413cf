/*
 * scratch.h - a store on a disk that cannot be written to, made readable elsewhere.
 *
 * Opening a store writes: it mends the end of its journal. So its small files are copied to a folder
 * of the system's temporary one, and its tables, which never change, are linked to.
 *
 * Limits: takes as much room as the journal, some hundred megabytes.
 */
#ifndef PERSISTENCE_SCRATCH_H
#define PERSISTENCE_SCRATCH_H

#include <stdbool.h>

#include "runtime/base/err.h"

/* Whether dir holds a store on a disk that is mounted read-only. */
bool ps_scratch_needed(const char *dir);
/* *out: malloc'd path of a folder that opens as the store in dir. */
RT_NODISCARD rt_err ps_scratch_make(const char *dir, char **out, struct rt_errinfo *info);
void ps_scratch_remove(char *scratch); /* frees it too; NULL is a no-op */

#endif
