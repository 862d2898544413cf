/*
 * keep.h - the options of `troupe backup` that manage backup sets (a full backup with its
 * increments): --keep, --full, --keys and --dry-run.
 */
#ifndef CMD_TROUPE_BACKUP_KEEP_H
#define CMD_TROUPE_BACKUP_KEEP_H

#include "cmd/troupe/options.h"
#include "persistence/backup/retention.h"
#include "proto/json.h"

/* Reads --keep, --full and --keys for the backup at the absolute `path`. Returns RT_E_INVAL if they
 * are invalid or do not suit that path, such as --keep for a backup that is a single file. */
rt_err tr_keep_read(const struct tr_options *options, const char *path, struct ps_retention *out,
	struct rt_errinfo *info);
/* Checks that another part can be added to the backup with the encryption keys in the directory of
 * --keys or, if that option is absent, without keys. */
rt_err tr_keep_check_keys(
	struct ps_backup *backup, const struct ps_retention *retention, struct rt_errinfo *info);
/* Prints the backup part that was just written and, with --keep, removes the expired sets. */
enum tr_exit tr_keep_finish(const struct tr_options *options, const struct ps_backup *backup,
	const struct ps_backup_plan *plan);
/* Prints what `troupe backup` would write and remove, and changes nothing. */
enum tr_exit tr_keep_dry_run(
	const struct tr_options *options, const char *path, const struct ps_retention *retention);

#endif
