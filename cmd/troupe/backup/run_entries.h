/*
 * run_entries.h - finds the runs' commands that a restore keeps (its cut) without the operation
 * that the run stored for them. Such a stored operation is called an entry here.
 *
 * Before a run sends a command to another shard, it stores an entry in the rows of its triggering
 * event's shard (actors/system/run_rows.h). Without that entry and the outcomes before it, a replay
 * could take another branch. The command's id pairs an entry with its command. Later versions of a
 * row repeat the entry, so an entry found after the cut may be inside it too. So there are three
 * passes over all shards: collect the entries after the cut, find their commands in the cut, and
 * drop the entries that the cut already has.
 */
#ifndef CMD_TROUPE_BACKUP_RUN_ENTRIES_H
#define CMD_TROUPE_BACKUP_RUN_ENTRIES_H

#include "cmd/troupe/backup/restore_point.h"
#include "persistence/pid_table.h"

struct tr_entries { /* a zeroed struct is empty */
	struct ps_pid_table table;
};

/* Pass 1: takes a record that lies after the restore's cut, and collects the operations of sagas'
 * runs ("entries") that it stores. `end` is the last offset that the restore keeps in the record's
 * shard. Returns true if one of these operations was not collected before. */
bool tr_entries_see_later(struct tr_entries *entries, const struct tr_stored *stored, uint64_t end);
/* Pass 2: takes a record that the restore keeps. If it is the command of a stored operation that
 * pass 1 collected, marks that operation as needed by the restore. */
void tr_entries_see_command(struct tr_entries *entries, const struct tr_stored *stored);
/* Pass 3: forgets each stored operation that pass 1 found after the cut, if a record inside the cut
 * stores it too. Start each shard at the offset that tr_entries_first_trigger returns; 0 means that
 * the shard needs no such pass. */
uint64_t tr_entries_first_trigger(const struct tr_entries *entries, uint32_t shard);
void tr_entries_see_earlier(struct tr_entries *entries, const struct tr_stored *stored);

/* Raises each shard's offset in `wanted`, so that the restore's cut grows to include the stored
 * operations of the saga commands that it already contains. Clears `entries`. */
void tr_entries_finish(struct tr_entries *entries, uint64_t *wanted);

#endif
