/*
 * path.h - checks the paths at which the programs create files.
 *
 * To the kernel s3://bucket/shop is a relative path, and so are host:/backup, ~ann/data and
 * $HOME/data. Whoever types one of them means another place, and must not get a local directory.
 */
#ifndef CMD_PATH_H
#define CMD_PATH_H

#include <limits.h>

#include "runtime/base/err.h"

/* RT_E_INVAL: the word means something else than the path that it would be; info says what, and how
 * to write it. remote_advice is added if that is another machine or a service, and may be NULL. */
RT_NODISCARD rt_err cmd_path_check(
	const char *path, const char *remote_advice, struct rt_errinfo *info);

/* Prepends the working directory to a relative path. Links are not resolved, and the path need not
 * exist. Returns out, or path itself if the result cannot be had. */
const char *cmd_path_absolute(const char *path, char out[PATH_MAX]);

/* Whether the parent of a path that is about to be created is missing too; then *out_warning says so.
 * Scripts rely on parents being created, but it may be a typing error or a disk that is not mounted. */
bool cmd_path_lacks_parent(const char *path, struct rt_errinfo *out_warning);

#endif
