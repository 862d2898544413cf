/*
 * cut.h - computes a consistent cut of a backup: the records of a restore point, and all records
 * that they depend on.
 *
 * A cut is a prefix of each shard's log. With each record it includes the records named in its
 * depends_on and in its field `together`. With each command of a process manager it includes the
 * run's stored operation for that command (run_entries.h), and the earlier commands for the same
 * event, since the process manager may have seen their outcomes. These rules only ever extend the
 * cut, so a wrong depends_on adds records and loses none.
 *
 * Undeclared causes, as when a client sends a command after receiving a response, are included only
 * because the restore point goes by the nodes' clocks. That holds as far as those clocks agree.
 */
#ifndef CMD_TROUPE_BACKUP_CUT_H
#define CMD_TROUPE_BACKUP_CUT_H

#include "cmd/troupe/backup/process_rewind.h"
#include "cmd/troupe/backup/restore_point.h"

struct tr_cut {
	/* The caller sets these five fields. */
	struct ps_backup *backup;
	struct tr_point *point;
	/* Called once for each record of the cut. The records of one shard come in log order. */
	rt_err (*take)(void *arg, const struct tr_stored *stored, struct rt_errinfo *info);
	void *arg;
	/* NULL, or for each shard the offset up to which the caller has the records already. `take`
	 * does not get those. No offset may exceed point->least. */
	const uint64_t *known;

	uint64_t *ends; /* for each shard, the last offset in the cut */
	/* The number of records after the restore point that the cut includes anyway, because other
	 * records depend on them. */
	uint64_t causes;
	uint32_t part; /* index of the first backup part that contains the whole cut */
	/* Commands of process managers that the restore drops although it keeps the event that
	 * triggered them. Only the backup parts up to `part` are searched. */
	struct tr_orders orders;
};

rt_err tr_cut_make(struct tr_cut *cut, struct rt_errinfo *info);
void tr_cut_done(struct tr_cut *cut);

#endif
