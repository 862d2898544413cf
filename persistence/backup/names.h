/*
 * names.h - the names of a backup's files and keys, and scans of directories for them. Private to
 * this directory.
 *
 * Part 36 is the file 000036.backup. The key of the generation that begins with it is the file
 * SET-000036.key, where SET is the backup's key set as 16 hexadecimal digits.
 */
#ifndef PERSISTENCE_BACKUP_NAMES_H
#define PERSISTENCE_BACKUP_NAMES_H

#include "persistence/backup/backup.h"

/* Both paths are malloc'd. */
char *ps_names_part_path(const char *dir, uint32_t number);
char *ps_names_key_path(const char *keys, uint64_t set, uint32_t generation);

/* What a scan has found. The caller zeroes it. */
struct ps_names_scan {
	uint32_t files, highest;
	uint64_t bytes; /* counted only if `below` is less than UINT32_MAX */
};

/* Finds the parts, or the keys of one set, whose number is less than `below`. If `remove` is set,
 * removes them and syncs the directory. Files with any other name are left alone. */
RT_NODISCARD rt_err ps_names_scan_parts(const char *dir, uint32_t below, bool remove,
	struct ps_names_scan *out, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_names_scan_keys(const char *keys, uint64_t set, uint32_t below, bool remove,
	struct ps_names_scan *out, struct rt_errinfo *info);

#endif
