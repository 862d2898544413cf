/*
 * backup.h - reads and writes backups. A backup holds the committed records of all logs of one
 * cluster, in incremental parts.
 *
 * A full part has the logs from their beginning, and each later part has the records added since. A
 * full part and the parts that follow it are a backup set (`generation` in the code), which depends
 * on no other set. Parts are numbered across sets. A backup is a directory or an S3 prefix with one
 * file for each part, or a single file with the parts of one set concatenated. A finished part
 * never changes, and an unfinished part is treated as absent. layout.h describes the format.
 *
 * A substitute is a file that ends exactly where an existing part does, so that the later parts
 * continue it as well. It is written while new parts are added. There are two kinds: a merged file
 * (merge.h), and a full copy, which begins a set once a new part has adopted it.
 *
 * All sets share one directory, so that an older `troupe restore` stops instead of silently
 * restoring the first set, and jobs for rclone and rsync keep working. The newest part lists the
 * sets that are kept, so there is no index file that changes. A bucket has no lease for its writer,
 * so no clock is needed, and a replaced machine need not wait.
 *
 * Threads:    one thread for each handle. A writer locks a local backup; in a bucket, the first
 *             writer of a number wins. Readers and writers of substitutes need no lock.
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

#define PS_BACKUP_MASTERS_MAX 16u
#define PS_BACKUP_WRAPPED     60u /* bytes of a part's key, encrypted with a master key */

/* The keys of a master key file. The first one encrypts new sets. */
struct ps_backup_masters {
	uint8_t keys[PS_BACKUP_MASTERS_MAX][32];
	uint64_t fingerprints[PS_BACKUP_MASTERS_MAX];
	uint32_t count; /* 0 if there is no such file */
};

/* The fields of a part's header that need format 3. They are all zero in the earlier formats. */
struct ps_backup_traits {
	uint32_t merged_from; /* in a merged file, the first of the parts that it replaces */
	bool is_full_copy;
	bool has_master;
	uint64_t follower; /* the random id of the continuous backup that wrote the part */
	uint8_t wrapped[PS_BACKUP_WRAPPED];
};

struct ps_backup_part {
	uint32_t number; /* the part's number, starting at 1 */
	struct ps_backup_traits traits;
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
	uint64_t at; /* where the part starts in the file `path` */
	/* The checksum that the next part's header repeats: that of this part's header or, in a
	 * substitute, that of the original. */
	uint32_t crc;
	struct ps_backup_copy *copy; /* see storage.c */
};

struct ps_backup {
	char *path;
	bool is_dir;                      /* true for a bucket too */
	struct ps_backup_masters masters; /* as passed to ps_backup_unlock */
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t log_count; /* one log for each shard, followed by the cluster's own log */
	/* The parts of one backup set. If `newest_only` is set, just the last of them. */
	struct ps_backup_part *parts;
	uint32_t part_count, part_cap;
	bool newest_only;
	/* True if the last part is followed by one that is being written or was abandoned. */
	bool unfinished;
	/* The id of the standby whose promotion has sealed the backup, as of the last listing; or 0. */
	uint64_t sealed_by;
	struct ps_backup_files *files;
};

/* Opens the backup set that has the part with number `most`, or the newest set if there are fewer
 * parts. Reads the block tables (but not the records) of its parts up to that number, or up to
 * the end of the merged file that has it. Returns RT_E_NOTFOUND if there is no backup, and RT_E_VERSION if a later release wrote it. */
rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info);
/* Like ps_backup_open, but reads only the newest part of a directory. That part lists the backup
 * sets. Records cannot be read through this handle. */
rt_err ps_backup_open_newest(const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* Like ps_backup_open_newest, but for the part with this number. */
rt_err ps_backup_open_part(
	const char *path, uint32_t number, struct ps_backup **out, struct rt_errinfo *info);
/* For a reader that follows a directory file by file: replaces the loaded parts by the file that has
 * part `number`, whose records can be read after ps_backup_unlock. `full` prefers a full copy.
 * Returns RT_E_AGAIN if the part is not written yet, and RT_E_NOTFOUND if its file is gone. */
rt_err ps_backup_load_one(
	struct ps_backup *backup, uint32_t number, bool full, struct rt_errinfo *info);
/* Closes the backup, abandoning an unfinished part. Does nothing if backup is NULL. */
void ps_backup_close(struct ps_backup *backup);
/* Returns the last part that was read or written, or NULL if there is none. */
const struct ps_backup_part *ps_backup_last(const struct ps_backup *backup);
/* Returns the number of the part (one full or incremental backup) that a file with this name holds,
 * or 0 if no part's file is named like that. */
uint32_t ps_backup_number_of(const char *name);
/* Returns true if the backup's directory had the file of any part numbered `first` to `last` when
 * it was opened. */
bool ps_backup_has_files(const struct ps_backup *backup, uint32_t first, uint32_t last);
/* Returns a record's hash as `part` stores it to identify the last record of a log. */
uint64_t ps_backup_hash(const struct ps_backup_part *part, struct rt_bytes record);

/* Reads a master key file, which has one key on each line. `path` may be NULL. */
rt_err ps_backup_read_masters(
	const char *path, struct ps_backup_masters *out, struct rt_errinfo *info);
/* Finds the key of the open backup set in the directory `keys` or among `masters`; either may be
 * NULL. Call it before reading records. Returns RT_E_INVAL if no key or a wrong one is given, and
 * RT_E_NOTFOUND if the directory lacks its file. */
rt_err ps_backup_unlock(struct ps_backup *backup, const char *keys,
	const struct ps_backup_masters *masters, struct rt_errinfo *info);
/* Keeps the parts readable that a continuous backup may merge and remove meanwhile. Call it right
 * after ps_backup_open. It may read the tables again, which invalidates pointers to parts. */
rt_err ps_backup_pin(struct ps_backup *backup, struct rt_errinfo *info);

/* Passes one log's records from offset `from` on to a visitor, in order. The records are
 * borrowed. */
rt_err ps_backup_read(struct ps_backup *backup, uint32_t log, uint64_t from, ps_visit_fn *visit,
	void *arg, struct rt_errinfo *info);
/* A range for ps_backup_read_span, which is like ps_backup_read but ends with the part whose index
 * is `last`. If out_part is not NULL, it holds the index of the visited record's part. */
struct ps_backup_span {
	uint32_t log, last;
	uint64_t from;
	uint32_t *out_part;
};
rt_err ps_backup_read_span(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Reads all records of the part with this index, and checks them against the part's block table. */
rt_err ps_backup_verify(struct ps_backup *backup, uint32_t index, struct rt_errinfo *info);

/* ---- adding a part ---- */
/* Returns true if `path` is a directory or a bucket, or if it is missing and its name has no extension. */
bool ps_backup_is_dir(const char *path);
/* Opens and locks a backup in order to add a part. A missing backup is created, as ps_backup_is_dir
 * says. With `newest_only`, a directory may lack all files but the newest, because a new part needs
 * only the header and table of the previous one. Returns RT_E_FENCED if another process holds the
 * lock. */
rt_err ps_backup_lock(
	const char *path, bool newest_only, struct ps_backup **out, struct rt_errinfo *info);
/* Says whether a new part begins a backup set, and which sets expire. retention.h computes it. */
struct ps_backup_plan {
	bool full; /* the part begins a backup set; a single-file backup has only one set */
	/* Backup sets with a lower number have expired, and the new part does not list them. */
	uint32_t oldest_kept;
	/* The directory that holds the encryption keys, or NULL. It must be set if the backup's
	 * last part is encrypted. For a full backup, a new key is created in this directory. */
	const char *keys;
	const struct ps_backup_masters *masters; /* used instead of `keys` unless it is NULL */
	uint64_t follower;
	/* The set of a full copy, which an incremental part begins to belong to; otherwise zero. */
	struct ps_backup_generation adopts;
};
/* Starts a new part. The first part fixes the backup's cluster id and number of logs. */
rt_err ps_backup_begin(struct ps_backup *backup, const char *cluster, uint32_t log_count,
	const struct ps_backup_plan *plan, struct rt_errinfo *info);
/* Starts a full copy that substitutes for the last part of an unlocked backup. Finish it with that
 * part's time and ends. Only the writer of that part and of all later ones may adopt it. */
rt_err ps_backup_begin_full_copy(struct ps_backup *backup, struct rt_errinfo *info);
/* Appends the next records of a log. `records` is an encoded protobuf message whose repeated field
 * number 1 holds the records. */
rt_err ps_backup_add(
	struct ps_backup *backup, uint32_t log, struct rt_bytes records, struct rt_errinfo *info);
/* Completes and syncs the part. `asked` has, for each log, its last offset as sampled in the first
 * and second of three rounds (see struct ps_backup_end). After a full backup, backup->parts holds
 * only that new part. Returns RT_E_FENCED if another writer has taken the part's number. */
rt_err ps_backup_finish(struct ps_backup *backup, uint64_t time_ms,
	const struct ps_backup_end *asked, struct rt_errinfo *info);
/* Lists the files again. Returns RT_E_FENCED if another writer is ahead of this handle's last part:
 * a writer that was paused can reuse the number of a removed file, and must then neither remove
 * anything nor report success. With `whole`, returns RT_E_CORRUPT if the set lacks a file. */
rt_err ps_backup_confirm(struct ps_backup *backup, bool whole, struct rt_errinfo *info);
/* Abandons an unfinished part, and reads the newest one again. Keeps the lock. */
rt_err ps_backup_refresh(struct ps_backup *backup, struct rt_errinfo *info);

/* Makes every writer of a directory fail from now on, by taking the next part's name for a small
 * file, the seal. It needs no lock, and may be repeated. Returns RT_E_EXISTS if another standby has
 * sealed the backup. */
rt_err ps_backup_seal(struct ps_backup *backup, uint64_t standby, struct rt_errinfo *info);
/* Lists the files again, to update sealed_by. */
rt_err ps_backup_find_seal(struct ps_backup *backup, struct rt_errinfo *info);
/* Returns RT_E_EXISTS, with advice for a writer, if the last listing has found a seal. */
rt_err ps_backup_check_unsealed(const struct ps_backup *backup, struct rt_errinfo *info);

#endif
