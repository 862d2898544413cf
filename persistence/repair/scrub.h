/*
 * scrub.h - the steps of a scrub, which looks for damage in data that nobody has asked for.
 * sharding/repair/scrub.h has the thread that takes them.
 *
 * Merges, checkpoints and wipes go on meanwhile. So a file counts as damaged only if it fails twice,
 * and the store still has it afterwards. Findings go to ps_health_note_read, with the file's path.
 *
 * Threads: any thread that may block.
 */
#ifndef PERSISTENCE_REPAIR_SCRUB_H
#define PERSISTENCE_REPAIR_SCRUB_H

#include "persistence/store.h"

/* A table file, or a segment of the journal. */
struct ps_scrub_file {
	uint64_t number, size;
	uint64_t used;  /* of a segment: where its groups end. 0 for a table */
	uint32_t shard; /* of a table of one log; otherwise PS_NO_SHARD */
};

/* `rest` is called before each read, without a lock. It returns false to end the scrub. */
struct ps_scrub_pace {
	bool (*rest)(void *arg);
	void *arg;
};

/* Permanently lowers the priority of the calling thread. */
void ps_scrub_enter(void);

/* Returns the live files, malloc'd: the segments, and then the tables by their numbers. */
struct ps_scrub_file *ps_scrub_list(struct ps_store *store, size_t *out_count);
/* Verifies all checksums of a file, past the block cache and the page cache. `pace` may be NULL.
 * Returns RT_OK also if the store has dropped the file, RT_E_CORRUPT for a finding, and RT_E_CLOSED
 * if `pace` has ended it. After any other error the file is unchecked. */
RT_NODISCARD rt_err ps_scrub_read(struct ps_store *store, const struct ps_scrub_file *file,
	const struct ps_scrub_pace *pace, struct rt_errinfo *info);
/* Reads all snapshots if some are in blob files, whose checksums that verifies. Returns like
 * ps_scrub_read, and reads nothing of a store that is known to be damaged. */
RT_NODISCARD rt_err ps_scrub_read_blobs(
	struct ps_store *store, const struct ps_scrub_pace *pace, struct rt_errinfo *info);
/* Reads one page of the data directory `dir` from the disk itself. Returns RT_E_IO if that fails, and
 * another error if it cannot be tried. */
RT_NODISCARD rt_err ps_scrub_probe(const char *dir, struct rt_errinfo *info);
/* For an open that has failed with RT_E_IO and `info`. Returns RT_E_CORRUPT if the file that it names has a
 * bad sector, and otherwise RT_E_IO. */
RT_NODISCARD rt_err ps_scrub_blame_sector(const char *dir, struct rt_errinfo *info);
/* Looks for live files that are missing or cut, and reads the one in which a read has failed last. Returns
 * false if any is damaged. */
bool ps_scrub_check_sizes(struct ps_store *store);

/* Hashes committed records from `from` to `upto`, but no more than about a megabyte of them. Returns
 * RT_E_NOTFOUND if the first is not committed here, and RT_E_AGAIN if a sweep or a wipe keeps the
 * hash from being compared. */
RT_NODISCARD rt_err ps_scrub_hash(struct ps_store *store, uint32_t shard, uint64_t from,
	uint64_t upto, struct ps_log_hash *out);
/* Returns the offset up to which ps_scrub_hash can read. */
uint64_t ps_scrub_committed(struct ps_store *store, uint32_t shard);
/* Reports the file with a record that differs from the other replicas, and describes it in `info`.
 * Returns false if no file has the record, or ps_scrub_note_outvoted fails. */
bool ps_scrub_report_record(
	struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_errinfo *info);

/* Durably notes, for the next start, that readers of the log may have got a wrong record. */
RT_NODISCARD rt_err ps_scrub_note_outvoted(struct ps_store *store, struct rt_errinfo *info);
/* Call it at the start, before any view reads the store in `dir`. Views that were created before
 * *out_ms, in Unix milliseconds, may reflect a wrong record. It is 0 if there has been none. */
RT_NODISCARD rt_err ps_scrub_date_outvoted(
	const char *dir, uint64_t *out_ms, struct rt_errinfo *info);

#endif
