/*
 * cut.h - the records of a moment, and all that they rest on.
 *
 * A cut has a beginning of each shard's log. With a record it has what that names in depends_on, and
 * with an order of a process manager the earlier ones for the same event, whose outcomes it may have
 * been told. It only ever grows by that: a wrong depends_on adds records, and loses none.
 *
 * Causes that nobody has named, as when a client sends after it was answered, are there because the
 * moment goes by the clocks of the nodes, and so as far as these agree.
 */
#ifndef CMD_TROUPE_BACKUP_CUT_H
#define CMD_TROUPE_BACKUP_CUT_H

#include "cmd/troupe/backup/process_rewind.h"
#include "cmd/troupe/backup/restore_point.h"

struct tr_cut {
	/* The caller's. */
	struct ps_backup *backup;
	struct tr_point *point;
	/* Gets each record once, those of a shard in their order. */
	rt_err (*take)(void *arg, const struct tr_stored *stored, struct rt_errinfo *info);
	void *arg;

	uint64_t *ends;  /* of each shard */
	uint64_t causes; /* records that are there only since others rest on them */
	uint32_t part;   /* index of the first one that has all of it */
	struct tr_orders
		orders; /* in that part or before, and not in the cut, for events that are */
};

RT_NODISCARD rt_err tr_cut_make(struct tr_cut *cut, struct rt_errinfo *info);
void tr_cut_done(struct tr_cut *cut);

#endif
