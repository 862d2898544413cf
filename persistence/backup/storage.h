/*
 * storage.h - the bytes of a backup's parts, in a directory, a single file or a bucket. Private to
 * this directory.
 */
#ifndef PERSISTENCE_BACKUP_STORAGE_H
#define PERSISTENCE_BACKUP_STORAGE_H

#include <sys/uio.h>

#include "persistence/backup/layout.h"
#include "persistence/bucket/bucket.h"

rt_err ps_storage_open(const char *path, struct ps_storage **out, struct rt_errinfo *info);
void ps_storage_close(struct ps_storage *storage);
/* Visits the entries of a local directory. */
rt_err ps_storage_scan(
	const char *dir, ps_bucket_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Fills backup->files->listing. */
rt_err ps_storage_list(struct ps_backup *backup, struct rt_errinfo *info);
/* Succeeds if the file is missing. Call ps_storage_sync after the last removal. */
rt_err ps_storage_remove(
	const struct ps_backup *backup, const struct ps_listed *file, struct rt_errinfo *info);
rt_err ps_storage_sync(const struct ps_backup *backup, struct rt_errinfo *info);

/* ---- reading; each function returns RT_E_AGAIN if the part's file is gone ---- */
/* How a bucket is read. */
enum ps_storage_use {
	PS_READ_EXACT,   /* fetch only these bytes */
	PS_READ_ONCE,    /* read ahead */
	PS_READ_AND_KEEP /* read ahead, and keep the bytes in a temporary file */
};
rt_err ps_storage_read(struct ps_storage *storage, struct ps_backup_part *part,
	enum ps_storage_use use, uint64_t at, struct iovec to, struct rt_errinfo *info);
/* Keeps a part readable even if its file is removed. */
rt_err ps_storage_pin(
	struct ps_storage *storage, struct ps_backup_part *part, struct rt_errinfo *info);
void ps_storage_release(struct ps_backup_part *part);
/* Drops what has been read. Call it once all loaded parts are released. */
void ps_storage_forget(struct ps_storage *storage);

/* ---- writing backup->files->next ---- */
/* Locks a local backup, or checks that the bucket refuses a second writer of a name. */
rt_err ps_storage_lock(struct ps_backup *backup, struct rt_errinfo *info);
rt_err ps_storage_create(struct ps_backup *backup, struct rt_bytes head, struct rt_errinfo *info);
rt_err ps_storage_append(struct ps_backup *backup, struct rt_bytes bytes, struct rt_errinfo *info);
/* Replaces the header, and makes the part visible and durable. */
rt_err ps_storage_publish(struct ps_backup *backup, struct rt_bytes head, struct rt_errinfo *info);
/* Ends the writing, and removes the part unless it is published. */
void ps_storage_abandon(struct ps_backup *backup);
/* Writes a small file into a directory at once. Returns RT_E_EXISTS if its name is taken. */
rt_err ps_storage_put_new(const struct ps_backup *backup, const struct ps_listed *file,
	struct rt_bytes content, struct rt_errinfo *info);

#endif
