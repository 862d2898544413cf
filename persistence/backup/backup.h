/*
 * backup.h - the files of a backup: the committed records of all logs of one cluster, in parts.
 *
 * Part 1 has the logs from their beginning, and each further one what came since. A backup is a
 * folder with a file for each part, or one file with the parts behind each other. A part that is
 * finished never changes; one that is not counts as absent. The layout: docs/backup.md.
 *
 * Threads:    one. Whoever adds a part holds a lock on the backup; readers need none.
 * Durability: a part is synced when finish returns.
 * Failure:    every byte is under a checksum. RT_E_CORRUPT names file, part and what is damaged.
 */
#ifndef PERSISTENCE_BACKUP_BACKUP_H
#define PERSISTENCE_BACKUP_BACKUP_H

#include "persistence/store.h"

#define PS_BACKUP_CLUSTER 32u /* characters of its id */

/* Records of one log that follow each other, compressed. */
struct ps_backup_block {
	uint64_t at, first;
	uint32_t log, count;
	uint32_t size, plain_size, crc;
};

/* Of one log in one part. Logs cannot be looked at in the same instant, so each was asked for its end
 * three times, and all were asked before any was asked again. What was committed at one asking has
 * all its causes within the next. */
struct ps_backup_end {
	uint64_t first_asked, second_asked;
	uint64_t offset; /* the third, and so of its last record here; 0: it is empty */
	uint64_t hash;   /* rt_hash of that record */
};

struct ps_backup_part {
	uint32_t number;            /* from 1 */
	uint64_t time_ms;           /* the latest clock of a leader at the first asking */
	uint64_t records, bytes;    /* that it adds */
	struct ps_backup_end *ends; /* of each log */
	struct ps_backup_block *blocks;
	uint32_t block_count, block_cap;
	char *path;
	uint64_t at;  /* in that file */
	uint32_t crc; /* of its head, which the next one names */
};

struct ps_backup {
	char *path;
	bool is_dir;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t log_count; /* the shards, and behind them the cluster's own */
	struct ps_backup_part *parts;
	uint32_t part_count, part_cap;
	uint32_t absent; /* so many of the first parts were not read, and are zeroes */
	bool unfinished; /* behind them is one that is being written, or was given up */
	struct ps_backup_files *files;
};

/* Reads the tables of the parts up to number `most`, not their records. RT_E_NOTFOUND: there is no
 * backup. RT_E_VERSION: of a later release. */
RT_NODISCARD rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info);
void ps_backup_close(struct ps_backup *backup); /* gives up a part that is begun; NULL is a no-op */

/* Shows the records of a log in order, from an offset on to the end of the part with the index
 * `last`. They are borrowed; *out_part is the index of their part meanwhile, unless it is NULL. */
struct ps_backup_span {
	uint32_t log, last;
	uint64_t from;
	uint32_t *out_part;
};
RT_NODISCARD rt_err ps_backup_read(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Reads all records of the part with this index, and checks that they are what its table says. */
RT_NODISCARD rt_err ps_backup_verify(
	struct ps_backup *backup, uint32_t index, struct rt_errinfo *info);

/* ---- adding a part ---- */
/* Opens a backup to add to it. Where there is none it is made: a file if the name has an ending,
 * else a folder. RT_E_FENCED: another process is at it. */
RT_NODISCARD rt_err ps_backup_lock(
	const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* Likewise for a directory from which all files but the newest may have been moved: a new part
 * needs only the head and table of the one before. Nothing but adding may be done with it.
 * RT_E_NOTFOUND: it has no part. */
RT_NODISCARD rt_err ps_backup_lock_newest(
	const char *path, struct ps_backup **out, struct rt_errinfo *info);
/* The first part decides on cluster and logs. */
RT_NODISCARD rt_err ps_backup_begin(
	struct ps_backup *backup, const char *cluster, uint32_t log_count, struct rt_errinfo *info);
/* The next records of a log: a protobuf message in which each is a field 1. */
RT_NODISCARD rt_err ps_backup_add(
	struct ps_backup *backup, uint32_t log, struct rt_bytes records, struct rt_errinfo *info);
/* asked: of each log what the first two askings said. */
RT_NODISCARD rt_err ps_backup_finish(struct ps_backup *backup, uint64_t time_ms,
	const struct ps_backup_end *asked, struct rt_errinfo *info);

#endif
