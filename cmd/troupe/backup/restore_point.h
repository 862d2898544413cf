/*
 * restore_point.h - decides which records of a backup belong to the point in time that --at names.
 *
 * Each shard includes all records up to the offset `least`. It includes further records up to
 * `most`, but stops at the first record that is later than `time_ms`.
 */
#ifndef CMD_TROUPE_BACKUP_RESTORE_POINT_H
#define CMD_TROUPE_BACKUP_RESTORE_POINT_H

#include "persistence/backup/backup.h"
#include "persistence/record.h"

/* One record of a backup. */
struct tr_stored {
	uint32_t shard;
	uint64_t offset;
	struct rt_bytes bytes;
	struct ps_record record;
};

struct tr_term {
	uint64_t number;
	uint32_t mark;
};

struct tr_point {
	/* Offsets, one for each shard. Records up to `least` belong to the restore point. So do
	 * those up to `most`, until one is newer than time_ms. */
	uint64_t *least, *most;
	/* For each shard, the feed position's history mark, which tells apart logs that have
	 * diverged after a restore (proto/position.h); 0 if the position has none. */
	uint32_t *marks;
	/* For each shard with an entry in `marks`, the Raft term of the last record that was
	 * checked against that mark. */
	struct tr_term *terms;
	uint64_t time_ms;
	/* for --only: the entity's last event to restore, if --at named a sequence number;
	 * otherwise 0 */
	uint64_t seq;
	/* The restore continues a standby's store. That applies the patches up to `least` as a
	 * replica does, so only the later ones are looked for. */
	bool has_standby;
};

/* Parses the value of --at. NULL selects the time of the last backup. Returns RT_E_INVAL, with the
 * reason in info, if the value is not a point within this backup. */
rt_err tr_point_read(
	struct ps_backup *backup, const char *at, struct tr_point *out, struct rt_errinfo *info);
void tr_point_done(struct tr_point *point);
/* Decodes stored->bytes into stored->record. Returns RT_E_CORRUPT if the bytes are not a record. */
rt_err tr_stored_decode(struct tr_stored *stored, struct rt_errinfo *info);
/* Sets *out to whether the record belongs to the restore point. Call it for the records of each
 * shard in order, starting with the first. Returns RT_E_INVAL if --at was a position from a
 * different history than this backup's. */
rt_err tr_point_includes(
	struct tr_point *point, const struct tr_stored *stored, bool *out, struct rt_errinfo *info);

/* Returns RT_E_EXISTS if a standby's store has another record at the place of this one from the backup. That
 * reveals another history even if the standby's last file has been merged or has expired. */
rt_err tr_stored_compare(struct ps_store *store, struct tr_stored stored, struct rt_errinfo *info);

#endif
