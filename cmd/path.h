/*
 * path.h - checks the paths at which troupe and trouped create files.
 *
 * The kernel treats s3://bucket/shop, host:/backup, an unexpanded home directory and $HOME/data as
 * relative paths. A user who types one of them means another place, and must not get a local
 * directory of that name.
 */
#ifndef CMD_PATH_H
#define CMD_PATH_H

#include <limits.h>

#include "runtime/base/err.h"

/* Returns RT_E_INVAL if the user probably meant something other than the literal local path; info
 * then says what, and how to write it. remote_advice, which may be NULL, is added to that message
 * if the path names another machine or a service. */
rt_err cmd_path_check(const char *path, const char *remote_advice, struct rt_errinfo *info);

/* Prepends the working directory to a relative path. Links are not resolved, and the path need not
 * exist. Returns `out`, or `path` itself if no absolute path can be built. */
const char *cmd_path_absolute(const char *path, char out[PATH_MAX]);

/* Returns true, with a message in *out_warning, if the parent of a path that is about to be created
 * is missing too. That is only a warning: scripts rely on parents being created, but the cause may
 * be a typing error or a disk that is not mounted. */
bool cmd_path_lacks_parent(const char *path, struct rt_errinfo *out_warning);

#endif
