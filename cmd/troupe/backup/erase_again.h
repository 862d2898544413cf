/*
 * erase_again.h - repeats erasures in backed-up records that had expired or were deleted in the
 * cluster before the erasure ran. An erasure changes records through patches, but wrote none for
 * these, so the restore builds ("drafts") its own. It uses the hashed ids of the erased people (the
 * subjects) and the markers of personal fields from the meta group's log.
 *
 * No worker checks that a history still replays with these patches. So an erasure is not repeated
 * if the cluster failed to change one of its entities.
 */
#ifndef CMD_TROUPE_BACKUP_ERASE_AGAIN_H
#define CMD_TROUPE_BACKUP_ERASE_AGAIN_H

#include "actors/sweep/plan.h"
#include "cmd/troupe/backup/restore_point.h"
#include "persistence/backup/backup.h"
#include "persistence/sweep/patch.h"

struct tr_erase_again {
	/* the restore repeats only the erasures that were made after this time */
	uint64_t after_ms;
	struct ac_registry *registry;
	struct ps_pid_table modules, erasures;
	Troupe__Sweeps__Start request;
	struct ac_plan plan;
	uint64_t unfinished; /* number of incomplete erasures, which are not repeated */
	/* start time of the newest erasure that is later than `after_ms`; 0 if none is */
	uint64_t newest_ms;
	/* there is a redaction after after_ms, whose patch the restore cannot build */
	bool has_redactions;
};

void tr_erase_again_init(struct tr_erase_again *again, uint64_t after_ms, uint32_t shard_count);
void tr_erase_again_done(struct tr_erase_again *again);
/* Pass the records of the newest meta log in order, and then call tr_erase_again_prepare. */
void tr_erase_again_take_meta(struct tr_erase_again *again, const struct ps_record *record);
void tr_erase_again_prepare(struct tr_erase_again *again);

/* Reports an entity that names a subject (an erased person). `patched` is the last offset that a
 * new patch changes, or 0. */
typedef void tr_erase_again_fn(void *arg, struct rt_bytes pid, uint64_t patched);
struct tr_erase_again_shard {
	struct ps_backup *backup;
	uint32_t shard;
	struct ps_patches *patches; /* receives the new patches */
	tr_erase_again_fn *found;
	void *arg;
};
/* Builds the patches that repeat the erasures in one shard. Warns on standard error of an entity
 * that cannot be changed. */
rt_err tr_erase_again_run(struct tr_erase_again *again, const struct tr_erase_again_shard *shard,
	struct rt_errinfo *info);

/* Applies the erasures to a record that is not in the log, such as one that waits in a
 * transaction's lock, as if it followed its entity's records below next->offset. Sets *out to the
 * malloc'd result, or to empty if the record is unchanged. Adds no patch, and does not call
 * shard->found. */
rt_err tr_erase_again_next(struct tr_erase_again *again, const struct tr_erase_again_shard *shard,
	const struct tr_stored *next, struct rt_bytes *out, struct rt_errinfo *info);
/* Warns on standard error that the entity cannot be changed, and may have erased values again. */
void tr_erase_again_warn(struct rt_bytes pid, const struct rt_errinfo *why);

#endif
