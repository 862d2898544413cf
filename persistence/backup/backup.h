/*
 * backup.h - reads and writes backups. A backup holds the committed records of all logs of one
 * cluster, in incremental parts.
 *
 * A full part has the logs from their beginning, and each later part has the records added since. A
 * full part and the parts that follow it are a backup set (`generation` in the code), which depends
 * on no other set. Parts are numbered across sets. A backup is either a directory with one file for
 * each part, or a single file with the parts of one set concatenated. A finished part never
 * changes, and an unfinished part is treated as absent. docs/backup.md describes the format.
 *
 * Threads:    one thread. A process that adds a part locks the backup; readers need no lock.
 * Durability: a part is synced when ps_backup_finish returns.
 * Failure:    every byte is covered by a checksum. RT_E_CORRUPT names the file, the part and what
 *             is damaged.
 */
#ifndef PERSISTENCE_BACKUP_BACKUP_H
#define PERSISTENCE_BACKUP_BACKUP_H

#include "persistence/store.h"

#define PS_BACKUP_CLUSTER 32u /* length of a cluster id, in characters */

/* A compressed block of consecutive records of one log. */
struct ps_backup_block {
	uint64_t at, first;
	uint32_t log, count;
	uint32_t size, plain_size, crc;
};

/* Where one shard's log ends in one part (increment) of a backup. The logs cannot all be sampled at
 * the same instant, so their ends are read three times, in passes that do not overlap. If a record
 * was committed at one pass, all the records that it depends on lie within the ends that the next
 * pass read. */
struct ps_backup_end {
	uint64_t first_asked, second_asked;
	/* The offset of the log's last record in this part, which is the log's end as sampled in
	 * the third and last round; 0 if the log is empty. */
	uint64_t offset;
	uint64_t hash; /* ps_backup_hash of the record at `offset` */
};

struct ps_backup_generation {
	uint32_t first; /* the number of the set's full part, which also names the backup set */
	/* The time of the set's full backup (its first part). It is 0 if a version before 0.12.0
	 * wrote that part, and the part was not read. */
	uint64_t time_ms;
};

/* Identifies the key of an encrypted backup set. Both fields are 0 if it is not encrypted. */
struct ps_backup_key_id {
	uint64_t set;         /* random id of the whole backup, which all its backup sets share */
	uint64_t fingerprint; /* hash of the key; tells a wrong key from a damaged block */
};

struct ps_backup_part {
	uint32_t number; /* the part's number, starting at 1 */
	/* The latest time on any leader's clock during the first of the three rounds that read the
	 * logs' ends (struct ps_backup_end). */
	uint64_t time_ms;
	uint64_t records, bytes;    /* what this part (increment) adds to the backup */
	struct ps_backup_end *ends; /* one for each log */
	struct ps_backup_block *blocks;
	uint32_t block_count, block_cap;
	struct ps_backup_generation generation;
	/* The earlier backup sets that had not expired when this part was written, oldest first. */
	struct ps_backup_generation *earlier;
	uint32_t earlier_count;
	struct ps_backup_key_id key;
	char *path;
	uint64_t at;  /* where the part starts in the file `path` */
	uint32_t crc; /* checksum of the part's header, which the next part's header repeats */
};

struct ps_backup {
	char *path;
	bool is_dir;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t log_count; /* one log for each shard, followed by the cluster's own log */
	/* The parts of one backup set. If `newest_only` is set, just the last of them. */
	struct ps_backup_part *parts;
	uint32_t part_count, part_cap;
	bool newest_only;
	/* True if the last part is followed by one that is being written or was abandoned. */
	bool unfinished;
	struct ps_backup_files *files;
};

/* Opens the backup set that has the part with number `most`, or the newest set if there are fewer
 * parts. Reads the block tables (but not the records) of its parts up to that number. Returns
 * RT_E_NOTFOUND if there is no backup, and RT_E_VERSION if a later release wrote it. */
RT_NODISCARD rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info);
/* Like ps_backup_open, but reads only the newest part of a directory. That part lists the backup
 * sets. Records cannot be read through this handle. */
RT_NODISCARD rt_err ps_backup_open_newest(
	const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* Closes the backup, abandoning an unfinished part. Does nothing if backup is NULL. */
void ps_backup_close(struct ps_backup *backup);
/* Returns the last part that was read or written, or NULL if there is none. */
const struct ps_backup_part *ps_backup_last(const struct ps_backup *backup);
/* Returns the number of the part (one full or incremental backup) that a file with this name holds,
 * or 0 if no part's file is named like that. */
uint32_t ps_backup_number_of(const char *name);
/* Returns true if the backup's directory has the file of any part numbered `first` to `last`. */
bool ps_backup_has_files(const struct ps_backup *backup, uint32_t first, uint32_t last);
/* Returns a record's hash as `part` stores it to identify the last record of a log. */
uint64_t ps_backup_hash(const struct ps_backup_part *part, struct rt_bytes record);

/* Reads the key of the open backup set from the directory `keys`, which may be NULL. Call it before
 * reading records. Does nothing if the set is not encrypted. Returns RT_E_INVAL if `keys` is NULL
 * or the key is wrong, and RT_E_NOTFOUND if its file is missing. */
RT_NODISCARD rt_err ps_backup_unlock(
	struct ps_backup *backup, const char *keys, struct rt_errinfo *info);

/* Passes one log's records from offset `from` on to a visitor, in order. The records are
 * borrowed. */
RT_NODISCARD rt_err ps_backup_read(struct ps_backup *backup, uint32_t log, uint64_t from,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* A range for ps_backup_read_span, which is like ps_backup_read but ends with the part whose index
 * is `last`. If out_part is not NULL, it holds the index of the visited record's part. */
struct ps_backup_span {
	uint32_t log, last;
	uint64_t from;
	uint32_t *out_part;
};
RT_NODISCARD rt_err ps_backup_read_span(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Reads all records of the part with this index, and checks them against the part's block table. */
RT_NODISCARD rt_err ps_backup_verify(
	struct ps_backup *backup, uint32_t index, struct rt_errinfo *info);

/* ---- adding a part ---- */
/* Returns true if `path` is a directory, or if it is missing and its name has no extension. */
bool ps_backup_is_dir(const char *path);
/* Opens and locks a backup in order to add a part. A missing backup is created, as ps_backup_is_dir
 * says. With `newest_only`, a directory may lack all files but the newest, because a new part needs
 * only the header and table of the previous one. Returns RT_E_FENCED if another process holds the
 * lock. */
RT_NODISCARD rt_err ps_backup_lock(
	const char *path, bool newest_only, struct ps_backup **out, struct rt_errinfo *info);
/* Says whether a new part begins a backup set, and which sets expire. retention.h computes it. */
struct ps_backup_plan {
	bool full; /* the part begins a backup set; a single-file backup has only one set */
	/* Backup sets with a lower number have expired, and the new part does not list them. */
	uint32_t oldest_kept;
	/* The directory that holds the encryption keys, or NULL. It must be set if the backup's
	 * last part is encrypted. For a full backup, a new key is created in this directory. */
	const char *keys;
};
/* Starts a new part. The first part fixes the backup's cluster id and number of logs. */
RT_NODISCARD rt_err ps_backup_begin(struct ps_backup *backup, const char *cluster,
	uint32_t log_count, const struct ps_backup_plan *plan, struct rt_errinfo *info);
/* Appends the next records of a log. `records` is an encoded protobuf message whose repeated field
 * number 1 holds the records. */
RT_NODISCARD rt_err ps_backup_add(
	struct ps_backup *backup, uint32_t log, struct rt_bytes records, struct rt_errinfo *info);
/* Completes and syncs the part. `asked` has, for each log, its last offset as sampled in the first
 * and second of three rounds (see struct ps_backup_end). After a full backup, backup->parts holds
 * only that new part. */
RT_NODISCARD rt_err ps_backup_finish(struct ps_backup *backup, uint64_t time_ms,
	const struct ps_backup_end *asked, struct rt_errinfo *info);

#endif
