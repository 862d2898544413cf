/*
 * standby_apply.h - applies the files of a backup to a standby's store, one after the other.
 *
 * A file is applied up to the ends of its first round (struct ps_backup_end), which every restore
 * point from its time on includes. Its few later records wait in memory for the next file.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_BACKUP_STANDBY_APPLY_H
#define CMD_TROUPE_BACKUP_STANDBY_APPLY_H

#include "actors/entity/event_versions.h"
#include "cmd/troupe/backup/standby_dir.h"

struct tr_applying {
	/* The caller sets these three fields, and zeroes the others. */
	const char *data;
	struct tr_standby_state state;
	bool (*must_yield)(void);

	struct ps_backup *backup;
	struct ps_standby standby;
	struct ac_versions versions;
	uint32_t next; /* the number of the part to read next; 0 if it has to be worked out */
	bool next_is_full;
	struct tr_waiting_record {
		uint32_t shard;
		uint64_t offset;
		struct rt_bytes bytes; /* owned */
	} *waiting;
	size_t waiting_count, waiting_cap;
};

/* Applies the next file. Returns RT_E_AGAIN if none is due, RT_E_CLOSED if must_yield has
 * interrupted it, and RT_E_EXISTS if the standby cannot go on. It may be repeated after any other
 * error. The caller holds TR_STANDBY_STORE. */
rt_err tr_applying_step(struct tr_applying *applying, struct rt_errinfo *info);
/* Closes the store and the backup, which the next step opens again. */
void tr_applying_close(struct tr_applying *applying);

#endif
