/*
 * files.h - the few things done to directories and small files, synchronously.
 *
 * Memory:  paths come malloc'd. Out of memory here stops the process: nothing is open yet.
 * Failure: RT_E_IO or RT_E_NOSPACE with the path in the detail.
 */
#ifndef PERSISTENCE_FILES_H
#define PERSISTENCE_FILES_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* "what path: why", from an error of libuv, which is a negative errno. */
rt_err ps_file_failed(struct rt_errinfo *info, const char *what, const char *path, int code);

char *ps_path(const char *dir, const char *name);
char *ps_concat(const char *text, const char *ending); /* malloc'd too */
bool ps_exists(const char *path);
/* With its parents; one that exists is fine. */
RT_NODISCARD rt_err ps_dir_make(const char *dir, struct rt_errinfo *info);
/* A directory of files, without subdirectories; a missing one is fine. */
RT_NODISCARD rt_err ps_dir_remove(const char *dir, struct rt_errinfo *info);
/* Renames within dir, durably. */
RT_NODISCARD rt_err ps_dir_rename(
	const char *dir, const char *from, const char *to, struct rt_errinfo *info);
/* Makes names in a directory durable. */
RT_NODISCARD rt_err ps_dir_sync(const char *dir, struct rt_errinfo *info);
/* The file is there whole, durably, or as it was before. */
RT_NODISCARD rt_err ps_file_write(
	const char *dir, const char *name, const char *text, struct rt_errinfo *info);
/* Durably too; a missing one is fine. */
RT_NODISCARD rt_err ps_file_remove(const char *dir, const char *name, struct rt_errinfo *info);
/* The files with that in their names: "000012.log 000015.log", cut to size. */
void ps_file_names(const char *dir, const char *part, char *out, size_t size);

/* All of the bytes, in an open file. read: RT_E_CORRUPT when it ends before. */
RT_NODISCARD rt_err ps_file_read_at(
	int fd, const char *path, uint64_t at, void *to, size_t size, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_file_write_at(
	int fd, const char *path, uint64_t at, struct rt_bytes bytes, struct rt_errinfo *info);
/* Its data, and what is needed to find them. */
RT_NODISCARD rt_err ps_file_sync(int fd, const char *path, struct rt_errinfo *info);

#endif
