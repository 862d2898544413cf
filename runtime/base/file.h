/*
 * file.h - writes small files durably, syncs directories and removes directory trees.
 *
 * Threads:  any.
 * Blocking: all functions wait for the disk.
 * Failure:  each function returns 0, or -1 with errno set, like the system calls that it makes.
 */
#ifndef RUNTIME_BASE_FILE_H
#define RUNTIME_BASE_FILE_H

#include <sys/types.h>

#include "runtime/base/bytes.h"

/* Creates or truncates a file, writes `content` and syncs the file. `mode` holds the permissions of
 * a new file. To replace a file atomically, write a temporary file with this function, rename it,
 * and call rt_dir_sync. */
int rt_file_write_synced(const char *path, struct rt_bytes content, mode_t mode);
/* Syncs a directory, so that the names of its entries survive a crash. */
int rt_dir_sync(const char *dir);
/* Removes a file, or a directory with all that it contains. Does not follow symbolic links. Stops
 * at the first error; errno is ENOENT if `path` does not exist. */
int rt_tree_remove(const char *path);

#endif
