/*
 * synced.h - the file SYNCED: the number of the last group of the journal that was synced. It tells
 * a group that a power cut left half-written from one that was acknowledged and damaged later.
 * Private to this module.
 *
 * It is written after every sync of the journal, so it survives a killed process exactly; and
 * synced about once a second, so after a power cut it is at most that much behind.
 *
 * Format:  two slots of number u64 and check u64, written in turn: a torn write leaves the other.
 * Threads: set by one at a time; sync by any, beside it.
 * Failure: one bad slot is ignored; two, or no file, are RT_E_CORRUPT with the file's name.
 */
#ifndef PERSISTENCE_SYNCED_H
#define PERSISTENCE_SYNCED_H

#include "persistence/segment.h"

#define PS_SYNCED_NAME "SYNCED"

struct ps_synced {
	int fd;
	char *path;    /* NULL: not open */
	uint64_t seed; /* of the checks: a hash of the store's id */
	uint64_t number;
	unsigned turn; /* the slot to write next */
};

/* create: a new file, synced, that says 0. Call close in any case. */
RT_NODISCARD rt_err ps_synced_open(struct ps_synced *synced, const struct ps_journal_dir *home,
	bool create, struct rt_errinfo *info);
void ps_synced_close(struct ps_synced *synced);
RT_NODISCARD rt_err ps_synced_set(
	struct ps_synced *synced, uint64_t number, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_synced_sync(const struct ps_synced *synced, struct rt_errinfo *info);

#endif
