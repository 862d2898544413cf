/*
 * standby_dir.h - the files of a standby, in DATA/standby: a store, its description, and locks.
 *
 * A standby is a restore that has copied and indexed its records ahead of time. Its store has only
 * records that every later restore point includes, and no meta log. A promotion, or a restore from
 * the standby, completes a clone of that store, so an interruption leaves the standby as it was.
 */
#ifndef CMD_TROUPE_BACKUP_STANDBY_DIR_H
#define CMD_TROUPE_BACKUP_STANDBY_DIR_H

#include <limits.h>

#include "persistence/backup/backup.h"
#include "persistence/standby.h"
#include "proto/json.h"

struct tr_standby_state {
	char backup[PATH_MAX], keys[PATH_MAX], master_key[PATH_MAX]; /* absolute, or empty */
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint64_t id, delay_ms;
	/* The last part that was applied, or 0, with its checksum and its time. */
	uint64_t number, crc, time_ms;
	uint64_t records;
	uint64_t caught_up_ms; /* when it last had all that it should have */
	bool sweeping;
	struct rt_errinfo error; /* empty unless the last attempt has failed */
};

bool tr_standby_exists(const char *data);
rt_err tr_standby_read(const char *data, struct tr_standby_state *out, struct rt_errinfo *info);
rt_err tr_standby_write(
	const char *data, const struct tr_standby_state *state, struct rt_errinfo *info);
/* Appends the state as a JSON object without its closing brace. */
void tr_standby_print(const struct tr_standby_state *state, struct pr_buffer *out);
/* Returns RT_E_EXISTS if the loaded parts show that this is not the backup that the standby follows. */
rt_err tr_standby_check(const struct tr_standby_state *state, const struct ps_backup *backup,
	struct rt_errinfo *info);
rt_err tr_standby_remove(const char *data, struct rt_errinfo *info);

/* The bytes of the lock file. */
enum tr_standby_lock {
	TR_STANDBY_FOLLOWER, /* held by `restore --follow` while it runs */
	TR_STANDBY_QUEUE,    /* held while waiting for the next; the follower then gives that up */
	TR_STANDBY_STORE     /* held while the store or its description is in use */
};
/* Opens the lock file. Closing it releases the locks. */
rt_err tr_standby_open_locks(const char *data, int *out_fd, struct rt_errinfo *info);
bool tr_standby_try_lock(int fd, enum tr_standby_lock lock);
bool tr_standby_is_locked(int fd, enum tr_standby_lock lock); /* by another process */
/* Waits for TR_STANDBY_STORE. */
rt_err tr_standby_take_store(int fd, struct rt_errinfo *info);
void tr_standby_leave_store(int fd);

/* Returns the id for the seal. Only a promotion chooses it, so that copies of a standby differ. */
rt_err tr_standby_identify(const char *data, uint64_t *out_id, struct rt_errinfo *info);

#define TR_STANDBY_SEALED                                                                   \
	" is sealed by an unfinished promotion, so nothing is backed up to it. Repeat the " \
	"promotion, or delete the backup's last file"

#endif
