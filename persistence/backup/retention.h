/*
 * retention.h - decides when a backup begins a new backup set and which sets expire, and removes
 * their files and keys.
 *
 * A set expires when its successor is older than the retention period. The sets that remain
 * therefore have every part of that period, and the newest set never expires.
 *
 * Durability: a new part records which sets are kept before anything is removed. Files left by an
 *             interrupted removal are no longer listed, and the next removal deletes them.
 */
#ifndef PERSISTENCE_BACKUP_RETENTION_H
#define PERSISTENCE_BACKUP_RETENTION_H

#include "persistence/backup/backup.h"

#define PS_RETENTION_FOREVER     UINT64_MAX
/* A new backup set begins this many times in a retention period: weekly for 35 days. */
#define PS_RETENTION_GENERATIONS 5u

struct ps_retention {
	/* The retention period. With 0, every run makes a full backup, and all earlier backup sets
	 * expire. */
	uint64_t keep_ms;
	bool full;        /* begin a new backup set even if none is due */
	const char *keys; /* the directory of the keys; NULL for no encryption */
	const struct ps_backup_masters *masters; /* used instead of `keys` unless it is NULL */
};

/* Returns true if the next part cannot continue the set of `last`, because it gets another kind of
 * key, or another master key. */
bool ps_retention_changes_key(
	const struct ps_retention *retention, const struct ps_backup_part *last);

/* Plans the backup's next part (one full or incremental run) after `last`, which is NULL for the
 * first part. Backup sets are dated by the cluster's clock, and expire only if they are old enough
 * by the local clock too. */
struct ps_backup_plan ps_retention_plan(const struct ps_retention *retention,
	const struct ps_backup_part *last, uint64_t cluster_ms, uint64_t local_ms);
/* Returns the number of the oldest backup set that is kept, as recorded in this part (one run of
 * the backup). */
uint32_t ps_retention_oldest_kept(const struct ps_backup_part *part);

struct ps_retention_removed {
	uint32_t parts, keys;
	uint64_t bytes; /* total size of the parts */
};

/* Removes the keys and the files of the backup sets before plan->oldest_kept from a directory. The
 * caller has finished and confirmed the planned part. With `dry_run` it only counts them. */
rt_err ps_retention_remove(const struct ps_backup *backup, const struct ps_backup_plan *plan,
	bool dry_run, struct ps_retention_removed *out, struct rt_errinfo *info);

#endif
