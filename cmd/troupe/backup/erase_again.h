/*
 * erase_again.h - repeats erasures in records that the cluster no longer had when it erased, because they
 * had expired or were deleted. No patch exists for these, so the restore drafts patches itself, from the
 * hashes of the subjects and the marks that the meta group's log has.
 *
 * No worker tries these patches out. So an erasure is not repeated if the cluster could not change one of
 * its entities.
 */
#ifndef CMD_TROUPE_BACKUP_ERASE_AGAIN_H
#define CMD_TROUPE_BACKUP_ERASE_AGAIN_H

#include "actors/sweep/plan.h"
#include "cmd/troupe/backup/restore_point.h"
#include "persistence/backup/backup.h"
#include "persistence/sweep/patch.h"

struct tr_erase_again {
	uint64_t after_ms; /* only later erasures count */
	struct ac_registry *registry;
	struct ps_pid_table modules, erasures;
	Troupe__Sweeps__Start request;
	struct ac_plan plan;
	uint64_t unfinished; /* erasures that are not repeated */
	uint64_t newest_ms;  /* when the last of those erasures began, or 0 */
	bool has_redactions; /* they cannot be drafted */
};

void tr_erase_again_init(struct tr_erase_again *again, uint64_t after_ms, uint32_t shard_count);
void tr_erase_again_done(struct tr_erase_again *again);
/* Pass the records of the newest meta log in order, and then call tr_erase_again_prepare. */
void tr_erase_again_take_meta(struct tr_erase_again *again, const struct ps_record *record);
void tr_erase_again_prepare(struct tr_erase_again *again);

/* What was found of an entity that names a subject. `patched` is the last offset that a new patch
 * changes, or 0. */
typedef void tr_erase_again_fn(void *arg, struct rt_bytes pid, uint64_t patched);
struct tr_erase_again_shard {
	struct ps_backup *backup;
	uint32_t shard;
	struct ps_patches *patches; /* gets the new ones */
	tr_erase_again_fn *found;
	void *arg;
};
/* An entity that cannot be changed is named on standard error. */
RT_NODISCARD rt_err tr_erase_again_run(struct tr_erase_again *again,
	const struct tr_erase_again_shard *shard, struct rt_errinfo *info);

/* Erases in a record that is not in the log, and follows its entity's records below next->offset.
 * Sets *out to the malloc'd result, or to nothing if the record stays as it is. It adds no patch,
 * and does not call `found`. */
RT_NODISCARD rt_err tr_erase_again_next(struct tr_erase_again *again,
	const struct tr_erase_again_shard *shard, const struct tr_stored *next,
	struct rt_bytes *out, struct rt_errinfo *info);
/* Names an entity that cannot be changed on standard error. */
void tr_erase_again_warn(struct rt_bytes pid, const struct rt_errinfo *why);

#endif
