/*
 * run_entries.h - finds the journal entries that a cut lacks although it has their commands.
 *
 * A run stores an entry in the rows of its trigger's shard (actors/system/run_rows.h) before it sends
 * the command to another. Without that entry and the outcomes before it, a replay could take another
 * branch. An entry and its command are paired by the command's id. Later versions of a row repeat the
 * entry, and only the first one counts. So there are three passes, each over all shards.
 */
#ifndef CMD_TROUPE_BACKUP_RUN_ENTRIES_H
#define CMD_TROUPE_BACKUP_RUN_ENTRIES_H

#include "cmd/troupe/backup/restore_point.h"
#include "persistence/pid_table.h"

struct tr_entries { /* zeroed, it is empty */
	struct ps_pid_table table;
};

/* 1. Takes a record after the cut, which ends at the offset `end` in the record's shard. Returns true
 * if it has an entry that was not known yet. */
bool tr_entries_see_later(struct tr_entries *entries, const struct tr_stored *stored, uint64_t end);
/* 2. Takes a record of the cut that may be the command of such an entry. */
void tr_entries_see_command(struct tr_entries *entries, const struct tr_stored *stored);
/* 3. Takes a record of the cut that may have an earlier version of such an entry. These records begin
 * at the offset that tr_entries_first_trigger returns, which is 0 if the shard needs no such pass. */
uint64_t tr_entries_first_trigger(const struct tr_entries *entries, uint32_t shard);
void tr_entries_see_earlier(struct tr_entries *entries, const struct tr_stored *stored);

/* Raises each shard's offset in `wanted` to the last entry that the cut lacks, and forgets all. */
void tr_entries_finish(struct tr_entries *entries, uint64_t *wanted);

#endif
