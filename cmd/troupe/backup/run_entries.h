/*
 * run_entries.h - finds the stored operations of runs that a cut lacks although it has their
 * commands. Such an operation is called an entry here.
 *
 * Before a run sends a command to another shard, it stores an entry in the rows of its triggering
 * event's shard (actors/system/run_rows.h). Without that entry and the outcomes before it, a replay
 * could take another branch. The command's id pairs an entry with its command. Later versions of a
 * row repeat the entry, and only the first version counts. So there are three passes, each over all
 * shards.
 */
#ifndef CMD_TROUPE_BACKUP_RUN_ENTRIES_H
#define CMD_TROUPE_BACKUP_RUN_ENTRIES_H

#include "cmd/troupe/backup/restore_point.h"
#include "persistence/pid_table.h"

struct tr_entries { /* a zeroed struct is empty */
	struct ps_pid_table table;
};

/* Pass 1: collects the runs' stored operations (entries) in a record after the cut. `end` is the
 * cut's last offset in the record's shard. Returns true if one of them was not known yet. */
bool tr_entries_see_later(struct tr_entries *entries, const struct tr_stored *stored, uint64_t end);
/* Pass 2: if this record of the cut is the command of an entry from pass 1, the entry is needed. */
void tr_entries_see_command(struct tr_entries *entries, const struct tr_stored *stored);
/* Pass 3: drops the entries from pass 1 that the cut already has, in an earlier record. Start each
 * shard at the offset that tr_entries_first_trigger returns; 0 means that it needs no such pass. */
uint64_t tr_entries_first_trigger(const struct tr_entries *entries, uint32_t shard);
void tr_entries_see_earlier(struct tr_entries *entries, const struct tr_stored *stored);

/* Raises each shard's offset in `wanted`, so that the cut will include the stored operations that
 * it needs and lacks. Clears `entries`. */
void tr_entries_finish(struct tr_entries *entries, uint64_t *wanted);

#endif
