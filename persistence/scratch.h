/*
 * scratch.h - makes a store on a read-only disk readable through a temporary copy.
 *
 * Opening a store writes to it, to repair the end of the journal. So the small files are copied
 * into the system's temporary directory, and the table files, which never change, are linked.
 *
 * Limits: the copy needs as much space as the journal, a few hundred megabytes.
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
