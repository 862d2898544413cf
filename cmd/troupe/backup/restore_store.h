/*
 * restore_store.h - fills a new store with a cut of a backup (cut.h), and makes the store the first
 * node of a new cluster. The caller must still apply the sweeps in the cut.
 *
 * Threads: one thread.
 */
#ifndef CMD_TROUPE_BACKUP_RESTORE_STORE_H
#define CMD_TROUPE_BACKUP_RESTORE_STORE_H

#include "actors/entity/event_versions.h"
#include "cmd/troupe/backup/cut.h"
#include "cmd/troupe/backup/held_timers.h"
#include "cmd/troupe/backup/lost_parts.h"
#include "persistence/bulk_load.h"
#include "sharding/recover/recover.h"

struct tr_restoring {
	/* The fields from `cut` to `unfit` are the results of the restore, for the caller to
	 * read. */
	struct tr_cut cut;
	struct tr_erasures *erasures;
	struct tr_held_timers held;
	struct tr_lost_parts parts;
	struct sh_recovered recovered;
	uint64_t records;
	const char *unfit; /* after a failure: why the standby's store cannot be used, or NULL */

	struct ps_store *store;
	struct ps_bulk_load *fill;
	struct ac_versions versions;
	struct rt_arena arena;
	uint64_t *terms; /* for each log, the Raft term of its last record */
	uint64_t *needs; /* for each log, the offset of the newest sweep that changed its records */
	uint64_t *known; /* as in tr_cut */
	bool accepts_loss, undoes_erasures;
	rt_err err;
	struct rt_errinfo *info;
};

/* Prepares a restore. Only the fields `backup` and `point` of `cut` may be set. `restoring` borrows
 * those two, and `erasures`. */
void tr_restoring_init(struct tr_restoring *restoring, const struct tr_options *options,
	struct tr_cut cut, struct tr_erasures *erasures);
/* Creates, fills and closes the store in `dir`, or completes the standby's store there if the
 * restore point says so. Call it once. */
rt_err tr_restoring_fill(struct tr_restoring *restoring, const char *dir, struct rt_errinfo *info);
/* Returns true if records that the restore needs are missing, because a sweep after the restore
 * point removed them before they were backed up. */
bool tr_restoring_has_loss(const struct tr_restoring *restoring);
void tr_restoring_done(struct tr_restoring *restoring);

#endif
