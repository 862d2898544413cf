/*
 * erasures.h - repeats erasures and redactions on the records that are restored, whatever the
 * restore point is. It also finds the entities that were deleted after that point.
 *
 * It uses the patches in the newest backup, so it needs neither the application nor a node.
 */
#ifndef CMD_TROUPE_BACKUP_ERASURES_H
#define CMD_TROUPE_BACKUP_ERASURES_H

#include "cmd/troupe/backup/erase_again.h"
#include "cmd/troupe/backup/restore_point.h"
#include "cmd/troupe/options.h"
#include "persistence/pid_table.h"
#include "persistence/sweep/patch.h"
#include "proto/json.h"

struct tr_erasures {
	struct ps_patches *patches; /* one set for each shard */
	uint32_t shard_count;
	struct ps_pid_table entities;
	/* The erased or deleted entities that are known only by the hash of their id
	 * (removal_log.h). */
	struct ps_pid_table logged;
	struct tr_erase_again again;
	struct ps_backup *newest; /* NULL unless a newer backup than the chosen one exists */
	struct pr_buffer record;  /* buffer for the bytes of the record that was patched last */
};

/* Reads from the backup the erasures and redactions (patches) that the restore must apply. If newer
 * backups are damaged, warns on standard error and continues. Prints an error and returns false if
 * they are only unavailable, because another attempt would then undo no erasure. */
bool tr_erasures_read(struct tr_erasures *erasures, const struct tr_options *options,
	struct ps_backup *backup, const struct tr_point *point);
void tr_erasures_done(struct tr_erasures *erasures);

/* Applies the patches to a record. The record's new bytes are valid until the next call. */
rt_err tr_erasures_apply(
	struct tr_erasures *erasures, struct tr_stored *stored, struct rt_errinfo *info);
/* Like tr_erasures_apply, for a record that the restored log does not contain, such as the end of a
 * transaction that is open at the restore point. The record is treated as following its entity's
 * records below next->offset. */
rt_err tr_erasures_apply_next(struct tr_erasures *erasures, struct ps_backup *backup,
	const uint64_t *ends, struct tr_stored *next, struct rt_errinfo *info);
/* Counts the entities that a standby's store already has as restored, for the report. */
rt_err tr_erasures_note_stored(
	struct tr_erasures *erasures, struct ps_store *store, struct rt_errinfo *info);
/* Appends how many entities were erased again, and which deleted entities the restore brings back,
 * as text or JSON members. `ends` has the last restored offset of each shard. */
void tr_erasures_report(
	const struct tr_erasures *erasures, const uint64_t *ends, bool json, struct pr_buffer *out);
/* Returns true if anything is known to be erased or deleted. Restoring records does not change the
 * result. */
bool tr_erasures_exist(const struct tr_erasures *erasures);
/* Returns true if the entity has been erased or deleted at some time. */
bool tr_erasures_concern(const struct tr_erasures *erasures, struct rt_bytes pid);
/* Returns true if the entity was erased or deleted, and has a restored tombstone at or after
 * `offset`. */
bool tr_erasures_end_after(
	const struct tr_erasures *erasures, struct rt_bytes pid, uint64_t offset);
/* Returns true if an erasure of the entity comes later in the log than the records that are
 * restored. `ends` has the last restored offset of each shard. */
bool tr_erasures_come_later(
	const struct tr_erasures *erasures, struct rt_bytes pid, const uint64_t *ends);
/* Returns true if any erasure or redaction follows the restored records, which end at the offsets
 * `ends`, whether or not its entities were restored. */
bool tr_erasures_any_comes_later(const struct tr_erasures *erasures, const uint64_t *ends);
/* Adds to `out`, as keys, the types of the restored entities whose erasure comes after the restored
 * records. `ends` has the last restored offset of each shard. */
void tr_erasures_list_later_types(
	const struct tr_erasures *erasures, const uint64_t *ends, struct ps_pid_table *out);

#endif
