/*
 * list.h - how backups, and what is wrong with them, are told.
 */
#ifndef CMD_TROUPE_BACKUP_LIST_H
#define CMD_TROUPE_BACKUP_LIST_H

#include <limits.h>

#include "cmd/troupe/options.h"
#include "persistence/backup/backup.h"
#include "proto/json.h"

/* A line on standard output about the part with this index. */
void tr_backup_print(
	const struct tr_options *options, const struct ps_backup *backup, uint32_t index);
/* Appends a feed's position, in quotes. */
void tr_backup_add_position(struct pr_buffer *text, const uint64_t *offsets, uint32_t shard_count);
/* Says what went wrong, unless err is RT_OK. */
enum tr_exit tr_backup_end(rt_err err, const struct rt_errinfo *info);
/* The absolute path of a backup, in `out` or the word itself. NULL: the word means another place,
 * which has been said on standard error. */
const char *tr_backup_path(const char *word, char out[PATH_MAX]);
/* Says on standard error if creating the path creates its parent too. */
void tr_backup_warn_of_parents(const char *path);

#endif
