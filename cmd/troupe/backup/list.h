/*
 * list.h - output and path handling that the backup commands share.
 */
#ifndef CMD_TROUPE_BACKUP_LIST_H
#define CMD_TROUPE_BACKUP_LIST_H

#include <limits.h>

#include "cmd/troupe/options.h"
#include "persistence/backup/backup.h"
#include "proto/json.h"

/* Appends one line about a backup part, without the newline. With --json the line is an object that
 * the caller must close. */
void tr_backup_add_part(const struct tr_options *options, struct pr_buffer *line,
	const struct ps_backup *backup, const struct ps_backup_part *part);
/* Appends the shards' offsets as the JSON member "position", after a comma. */
void tr_backup_add_position(struct pr_buffer *text, const uint64_t *offsets, uint32_t shard_count);
/* Returns the exit code for `err`, and prints the error unless it is RT_OK. */
enum tr_exit tr_backup_end(rt_err err, const struct rt_errinfo *info);
/* Returns the absolute path of a backup, which is either `out` or `word` itself. Prints an error
 * and returns NULL if `word` means neither a local path nor a bucket, such as host:path. */
const char *tr_backup_path(const char *word, char out[PATH_MAX]);
/* Prints a warning on standard error if creating the path would also create its parent
 * directory. */
void tr_backup_warn_of_parents(const char *path);

#endif
