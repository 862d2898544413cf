/*
 * scrub.h - the steps of a scrub, which looks for damage in data that is not otherwise read. The
 * thread that runs the steps is in sharding/repair/scrub.h.
 *
 * Merges, checkpoints and wipes continue meanwhile. So a file counts as damaged only if it fails
 * twice, and is still live afterwards. Findings go to ps_health_note_read, with the file's path.
 *
 * Threads: any thread that may block.
 */
#ifndef PERSISTENCE_REPAIR_SCRUB_H
#define PERSISTENCE_REPAIR_SCRUB_H

#include "persistence/store.h"

/* A table file, or a segment of the journal. */
struct ps_scrub_file {
	uint64_t number, size;
	uint64_t used;  /* for a segment, the offset at which its groups end; 0 for a table */
	uint32_t shard; /* for a table of a single shard's log; otherwise PS_NO_SHARD */
};

/* Throttles a scrub. `rest` is called before each read, with no lock held; false stops the
 * scrub. */
struct ps_scrub_pace {
	bool (*rest)(void *arg);
	void *arg;
};

/* Permanently lowers the priority of the calling thread. */
void ps_scrub_enter(void);

/* Returns a malloc'd array of the live files: journal segments, then tables sorted by number. */
struct ps_scrub_file *ps_scrub_list(struct ps_store *store, size_t *out_count);
/* Verifies all checksums of a file, bypassing the block cache and the page cache. `pace` may be
 * NULL. Returns RT_OK also if the store has dropped the file, RT_E_CORRUPT for damage, and
 * RT_E_CLOSED if `pace` stopped the scrub. After any other error the file is unchecked. */
rt_err ps_scrub_read(struct ps_store *store, const struct ps_scrub_file *file,
	const struct ps_scrub_pace *pace, struct rt_errinfo *info);
/* If the store has blob files, reads all snapshots to verify those files' checksums. Returns the
 * same codes as ps_scrub_read. Reads nothing if the store is known to be damaged. */
rt_err ps_scrub_read_blobs(
	struct ps_store *store, const struct ps_scrub_pace *pace, struct rt_errinfo *info);
/* Tests the disk by reading one page in the data directory `dir`, bypassing the page cache. Returns
 * RT_E_IO if the read fails, and another error if the read cannot be attempted. */
rt_err ps_scrub_probe(const char *dir, struct rt_errinfo *info);
/* Diagnoses an open of the store that has failed with RT_E_IO. Returns RT_E_CORRUPT if the file
 * named in `info` has a bad sector, and otherwise RT_E_IO. */
rt_err ps_scrub_blame_sector(const char *dir, struct rt_errinfo *info);
/* Looks for live files that are missing or truncated, and verifies the file in which a read failed
 * most recently. Returns false if any of these files is damaged. */
bool ps_scrub_check_sizes(struct ps_store *store);

/* Hashes committed records from `from` to `upto`, but at most about a megabyte of them. Returns
 * RT_E_NOTFOUND if the first record is not committed on this replica, and RT_E_AGAIN if a sweep or
 * a wipe makes the hash unfit for a comparison. */
rt_err ps_scrub_hash(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t upto,
	struct ps_log_hash *out);
/* Reports as damaged the file whose record at `offset` differs from the other replicas, and
 * describes it in `info`. Returns false if no file has the record, or if the difference cannot be
 * recorded durably (ps_scrub_note_outvoted). */
bool ps_scrub_report_record(
	struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_errinfo *info);

/* Durably records, for the next start, that a record differed from the other replicas, so that
 * readers of the log may have read wrong data. */
rt_err ps_scrub_note_outvoted(struct ps_store *store, struct rt_errinfo *info);
/* If a scrub has found a record that differed from the other replicas, sets *out_ms to the Unix
 * time before which views may have been built from that record. Otherwise sets it to 0. Call it at
 * startup, before any view reads the store in `dir`. */
rt_err ps_scrub_date_outvoted(const char *dir, uint64_t *out_ms, struct rt_errinfo *info);

#endif
