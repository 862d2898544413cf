/*
 * scratch.h - makes a store on a read-only disk readable through a temporary copy.
 *
 * Opening a store writes to it, to repair the end of the journal. So the small files are copied
 * into the system's temporary directory, and the table files, which never change, are linked.
 *
 * Limits: the copy needs as much space as the journal, a few hundred megabytes.
 */
#ifndef PERSISTENCE_REPAIR_SCRATCH_H
#define PERSISTENCE_REPAIR_SCRATCH_H

#include "runtime/base/err.h"

/* Returns true if `dir` holds a store on a disk that is mounted read-only. */
bool ps_scratch_needed(const char *dir);
/* Creates the copy. *out is the malloc'd path of a directory that opens like the store in `dir`. */
rt_err ps_scratch_make(const char *dir, char **out, struct rt_errinfo *info);
/* Deletes the copy and frees its path. Does nothing if scratch is NULL. */
void ps_scratch_remove(char *scratch);

#endif
