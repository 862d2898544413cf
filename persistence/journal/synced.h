/*
 * synced.h - the file SYNCED, which holds the number of the journal's last synced group. It
 * distinguishes a group torn by a power cut from one that was acknowledged and damaged later.
 * Private to this module.
 *
 * The file is written after every sync of the journal, so it is exact after a killed process. It is
 * synced about once a second, so after a power cut it lags by at most that much.
 *
 * Format:  two entries, each a number u64 and a checksum u64. They are written alternately, so a
 *          torn write leaves the other entry intact.
 * Threads: one thread at a time calls set. Any thread may call sync concurrently.
 * Failure: one bad entry is ignored. Two bad entries, or a missing file, give RT_E_CORRUPT with the
 *          file's name.
 */
#ifndef PERSISTENCE_JOURNAL_SYNCED_H
#define PERSISTENCE_JOURNAL_SYNCED_H

#include "persistence/journal/segment.h"

#define PS_SYNCED_NAME "SYNCED"

struct ps_synced {
	int fd;
	char *path;    /* NULL if the file is not open */
	uint64_t seed; /* seed of the checksums: a hash of the store's id */
	uint64_t number;
	unsigned turn; /* which of the file's two entries to write next */
};

/* Opens the file or, with `create`, makes a new synced one with the number 0. Call ps_synced_close
 * even after an error. */
rt_err ps_synced_open(struct ps_synced *synced, const struct ps_journal_dir *home, bool create,
	struct rt_errinfo *info);
void ps_synced_close(struct ps_synced *synced);
rt_err ps_synced_set(struct ps_synced *synced, uint64_t number, struct rt_errinfo *info);
rt_err ps_synced_sync(const struct ps_synced *synced, struct rt_errinfo *info);

#endif
