/*
 * backup.h - reads and writes backups. A backup holds the committed records of all logs of one
 * cluster, in incremental parts.
 *
 * Part 1 has the logs from their beginning, and each later part has the records added since. A
 * backup is either a directory with one file for each part, or a single file with the parts
 * concatenated. A finished part never changes, and an unfinished part is treated as absent.
 * docs/backup.md describes the format.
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

/* Where one log ends in one part. The logs cannot all be sampled at the same instant, so their ends
 * are read in three rounds, each finished before the next starts. A record that was committed at
 * one round has all its causal dependencies within the ends of the next round. */
struct ps_backup_end {
	uint64_t first_asked, second_asked;
	/* The end at the third round, which is the log's last record in this part; 0 if the log is
	 * empty. */
	uint64_t offset;
	uint64_t hash; /* rt_hash of the record at `offset` */
};

struct ps_backup_part {
	uint32_t number; /* the part's number, starting at 1 */
	/* The latest clock reading of any leader during the first round. */
	uint64_t time_ms;
	uint64_t records, bytes;    /* what this part adds to the backup */
	struct ps_backup_end *ends; /* one for each log */
	struct ps_backup_block *blocks;
	uint32_t block_count, block_cap;
	char *path;
	uint64_t at;  /* where the part starts in the file `path` */
	uint32_t crc; /* checksum of the part's header, which the next part's header repeats */
};

struct ps_backup {
	char *path;
	bool is_dir;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t log_count; /* one log for each shard, followed by the cluster's own log */
	struct ps_backup_part *parts;
	uint32_t part_count, part_cap;
	/* This many leading parts were not read; their entries in `parts` are zeroed. */
	uint32_t absent;
	/* True if the last part is followed by one that is being written or was abandoned. */
	bool unfinished;
	struct ps_backup_files *files;
};

/* Opens a backup, and reads the block tables (but not the records) of its parts up to number
 * `most`. Returns RT_E_NOTFOUND if there is no backup, and RT_E_VERSION if a later release wrote
 * it. */
RT_NODISCARD rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info);
/* Closes the backup, abandoning an unfinished part. Does nothing if backup is NULL. */
void ps_backup_close(struct ps_backup *backup);

/* A range for ps_backup_read, which passes one log's records to a visitor in order, from offset
 * `from` to the end of the part with index `last`. The records are borrowed. If out_part is not
 * NULL, it holds the index of the current record's part during each visit. */
struct ps_backup_span {
	uint32_t log, last;
	uint64_t from;
	uint32_t *out_part;
};
RT_NODISCARD rt_err ps_backup_read(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Reads all records of the part with this index, and checks them against the part's block table. */
RT_NODISCARD rt_err ps_backup_verify(
	struct ps_backup *backup, uint32_t index, struct rt_errinfo *info);

/* ---- adding a part ---- */
/* Opens and locks a backup in order to add a part. A missing backup is created: as a single file if
 * the name has an extension, otherwise as a directory. Returns RT_E_FENCED if another process holds
 * the lock. */
RT_NODISCARD rt_err ps_backup_lock(
	const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* Like ps_backup_lock, for a directory from which all files but the newest may have been moved
 * away; a new part needs only the header and table of the previous one. The handle can only be used
 * to add a part. Returns RT_E_NOTFOUND if the directory has no part. */
RT_NODISCARD rt_err ps_backup_lock_newest(
	const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* Starts a new part. The first part fixes the backup's cluster id and number of logs. */
RT_NODISCARD rt_err ps_backup_begin(
	struct ps_backup *backup, const char *cluster, uint32_t log_count, struct rt_errinfo *info);
/* Appends the next records of a log. `records` is a protobuf message with each record as a field
 * 1. */
RT_NODISCARD rt_err ps_backup_add(
	struct ps_backup *backup, uint32_t log, struct rt_bytes records, struct rt_errinfo *info);
/* Completes and syncs the part. `asked` has, for each log, its ends at the first two rounds. */
RT_NODISCARD rt_err ps_backup_finish(struct ps_backup *backup, uint64_t time_ms,
	const struct ps_backup_end *asked, struct rt_errinfo *info);

#endif
