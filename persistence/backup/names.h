/*
 * names.h - the names of a backup's files and keys, and the list of a directory's files. Private to
 * this directory.
 *
 * Part 36 is the file 000036.backup, its full copy is 000036-full.backup, and 000033-000064.backup
 * is a merged file. The key of the backup set that begins with part 36 is the file SET-000036.key,
 * where SET is ps_backup_key_id.set as 16 hexadecimal digits.
 */
#ifndef PERSISTENCE_BACKUP_NAMES_H
#define PERSISTENCE_BACKUP_NAMES_H

#include "persistence/backup/backup.h"

/* The file with the parts `from` to `number`. */
struct ps_listed {
	uint32_t from, number;
	bool is_full_copy;
	bool covered; /* a merged file has all its parts, so readers ignore it */
	uint64_t bytes;
};

/* Sorted by `from`. A merged file precedes the files that it covers. */
struct ps_listing {
	struct ps_listed *files;
	uint32_t count, cap;
	uint32_t highest; /* the number of the newest part; 0 if there is none */
};

/* Return the malloc'd path of a part's file, or of a key file. */
char *ps_names_part_path(const char *dir, const struct ps_listed *file);
char *ps_names_key_path(const char *keys, uint64_t set, uint32_t generation);
/* Returns the number of the set whose key has this file name, or 0 for any other name. */
uint32_t ps_names_key_number(const char *name, uint64_t set);

/* Adds a file to the struct ps_listing `arg`, unless its name is not that of a part. */
void ps_listing_add(void *arg, const char *name, uint64_t bytes);
/* Sorts the files, and marks the covered ones. */
void ps_listing_finish(struct ps_listing *listing);
/* Returns the file that has this part and is not covered, or NULL. If the part has a full copy too,
 * `full` says which of the two. */
const struct ps_listed *ps_listing_find(
	const struct ps_listing *listing, uint32_t number, bool full);

#endif
