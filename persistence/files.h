/*
 * files.h - synchronous helpers for directories and small files.
 *
 * Memory:  returned paths are malloc'd. Running out of memory here stops the process, since nothing
 *          is open yet.
 * Failure: functions return RT_E_IO or RT_E_NOSPACE, with the path in `info`.
 */
#ifndef PERSISTENCE_FILES_H
#define PERSISTENCE_FILES_H

#include <stddef.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Converts a libuv error (a negative errno) to an rt_err, and sets `info` to "what path:
 * reason". */
rt_err ps_file_failed(struct rt_errinfo *info, const char *what, const char *path, int code);

char *ps_path(const char *dir, const char *name);
char *ps_concat(const char *text, const char *ending); /* returns both strings joined, malloc'd */
bool ps_exists(const char *path);
/* Returns the size of the file whose name is `path` followed by `ending`, or 0 if it is missing. */
uint64_t ps_file_size(const char *path, const char *ending);
/* Creates a directory and its missing parents. Succeeds if the directory exists. */
rt_err ps_dir_make(const char *dir, struct rt_errinfo *info);
/* Removes a directory and its files; it must have no subdirectories. Succeeds if it is missing. */
rt_err ps_dir_remove(const char *dir, struct rt_errinfo *info);
/* Like ps_dir_remove, but leaves the directory, and the files whose names begin with `kept` unless
 * that is NULL. */
rt_err ps_dir_empty(const char *dir, const char *kept, struct rt_errinfo *info);
/* Renames an entry within `dir`, and syncs the rename to disk. */
rt_err ps_dir_rename(const char *dir, const char *from, const char *to, struct rt_errinfo *info);
/* Syncs a directory, so that the names of its entries survive a crash. */
rt_err ps_dir_sync(const char *dir, struct rt_errinfo *info);
/* Reads the small text file dir/name into out, truncated to fit. Returns false if the file cannot
 * be opened. */
bool ps_file_read_text(const char *dir, const char *name, char *out, size_t capacity);
/* Replaces a file atomically and durably: after a crash it has either the old or the new
 * content. */
rt_err ps_file_write(const char *dir, const char *name, const char *text, struct rt_errinfo *info);
/* Removes a file, and syncs the removal to disk. Succeeds if the file is missing. */
rt_err ps_file_remove(const char *dir, const char *name, struct rt_errinfo *info);
/* Lists the files in `dir` whose names contain `part`, as in "000012.log 000015.log". The text is
 * truncated to `size`. */
void ps_file_names(const char *dir, const char *part, char *out, size_t size);

/* Read or write exactly the given bytes at position `at` of an open file. Reading returns
 * RT_E_CORRUPT if the file is too short. */
rt_err ps_file_read_at(
	int fd, const char *path, uint64_t at, void *to, size_t size, struct rt_errinfo *info);
rt_err ps_file_write_at(
	int fd, const char *path, uint64_t at, struct rt_bytes bytes, struct rt_errinfo *info);
/* Syncs an open file's data, and the metadata that is needed to read it back. */
rt_err ps_file_sync(int fd, const char *path, struct rt_errinfo *info);

#endif
