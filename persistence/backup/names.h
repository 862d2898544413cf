/*
 * names.h - the names of a backup's files and keys, and scans of directories for them. Private to
 * this directory.
 *
 * Part 36 is the file 000036.backup. The key of the backup set that begins with that part is the
 * file SET-000036.key, where SET is ps_backup_key_id.set as 16 hexadecimal digits.
 */
#ifndef PERSISTENCE_BACKUP_NAMES_H
#define PERSISTENCE_BACKUP_NAMES_H

#include "persistence/backup/backup.h"

/* Return the malloc'd path of a part's file, or of a key file. */
char *ps_names_part_path(const char *dir, uint32_t number);
char *ps_names_key_path(const char *keys, uint64_t set, uint32_t generation);

/* The result of a directory scan. The caller zeroes it first. */
struct ps_names_scan {
	uint32_t files, highest;
	uint64_t bytes; /* the files' total size; counted only if the scan's `below` < UINT32_MAX */
};

/* Finds the part files, or the key files of one backup, whose number is less than `below`. If
 * `remove` is set, removes them and syncs the directory. Other files are left alone. */
RT_NODISCARD rt_err ps_names_scan_parts(const char *dir, uint32_t below, bool remove,
	struct ps_names_scan *out, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_names_scan_keys(const char *keys, uint64_t set, uint32_t below, bool remove,
	struct ps_names_scan *out, struct rt_errinfo *info);

#endif
