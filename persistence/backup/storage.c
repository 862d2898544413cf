/*
 * storage.c - lists, reads, writes and removes a backup's files, locally or in a bucket.
 *
 * A restore reads each log in turn, through all parts and several times. A request for each block
 * would take hours, so a bucket is read in chunks, which a sparse temporary file keeps.
 */
#include "persistence/backup/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <unistd.h>

#include "persistence/files.h"
#include "runtime/base/file.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define LOCK        "lock"
#define SUBSTITUTE  "unfinished-substitute"
#define CHUNK_BYTES (UINT64_C(8) << 20)
/* Sync after this many bytes. Otherwise a node on the same disk could have its syncs wait for a
 * whole backup to be written out. */
#define FLUSH_BYTES (UINT64_C(2) << 20)

/* Each descriptor is -1 while it is not open. */
struct ps_storage {
	struct ps_bucket *bucket; /* NULL for a local backup */
	struct ps_upload *upload;
	int lock, write_fd, read_fd, spool_fd;
	char *read_path; /* the file that read_fd or `chunk` belongs to */
	uint8_t *chunk;
	uint64_t chunk_index, spool_bytes;
};

/* What this process holds of a part: its open file, or its chunks in the temporary file. */
struct ps_backup_copy {
	int fd;
	uint64_t spool_at;
	bool has_chunk[];
};

static void storage_close_fd(int *fd)
{
	if (*fd >= 0) {
		(void)close(*fd);
	}
	*fd = -1;
}

static const char *storage_name_of(const char *path)
{
	return strrchr(path, '/') + 1;
}

rt_err ps_storage_open(const char *path, struct ps_storage **out, struct rt_errinfo *info)
{
	struct ps_bucket *bucket = NULL;
	RT_TRY(ps_bucket_is_url(path) ? ps_bucket_open(path, &bucket, info) : RT_OK);
	*out = RT_MUST(malloc(sizeof(**out)));
	**out = (struct ps_storage){
		.bucket = bucket, .lock = -1, .write_fd = -1, .read_fd = -1, .spool_fd = -1};
	return RT_OK;
}

void ps_storage_close(struct ps_storage *storage)
{
	ps_storage_forget(storage);
	storage_close_fd(&storage->lock);
	ps_bucket_close(storage->bucket);
	free(storage->chunk);
	free(storage);
}

rt_err ps_storage_scan(
	const char *dir, ps_bucket_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	DIR *entries = opendir(dir);
	if (entries == NULL) {
		return ps_file_failed(info, "open", dir, -errno);
	}
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): nobody else has this DIR. */
	for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
		char *path = ps_path(dir, entry->d_name);
		visit(arg, entry->d_name, ps_file_size(path, ""));
		free(path);
	}
	(void)closedir(entries);
	return RT_OK;
}

rt_err ps_storage_list(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct ps_bucket *bucket = backup->files->storage->bucket;
	struct ps_listing *listing = &backup->files->listing;
	listing->count = 0;
	const rt_err err = bucket != NULL
				   ? ps_bucket_list(bucket, ps_listing_add, listing, info)
				   : ps_storage_scan(backup->path, ps_listing_add, listing, info);
	ps_listing_finish(listing);
	return err == RT_OK ? ps_seal_find(backup, info) : err;
}

rt_err ps_storage_remove(
	const struct ps_backup *backup, const struct ps_listed *file, struct rt_errinfo *info)
{
	struct ps_bucket *bucket = backup->files->storage->bucket;
	char *path = ps_names_part_path(backup->path, file);
	const rt_err err = bucket != NULL ? ps_bucket_remove(bucket, storage_name_of(path), info)
			   : unlink(path) == 0 || errno == ENOENT
				   ? RT_OK
				   : ps_file_failed(info, "remove", path, -errno);
	free(path);
	return err;
}

rt_err ps_storage_sync(const struct ps_backup *backup, struct rt_errinfo *info)
{
	return backup->files->storage->bucket != NULL ? RT_OK : ps_dir_sync(backup->path, info);
}

/* ---- reading ---- */

static rt_err storage_gone(const char *path, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_AGAIN, "%s was removed while it was being read", path);
}

static rt_err storage_open_file(const char *path, int *fd, struct rt_errinfo *info)
{
	*fd = open(path, O_RDONLY | O_CLOEXEC);
	return *fd >= 0          ? RT_OK
	       : errno == ENOENT ? storage_gone(path, info)
				 : ps_file_failed(info, "open", path, -errno);
}

static rt_err storage_download(const struct ps_storage *storage, const char *path, uint64_t at,
	struct iovec to, struct rt_errinfo *info)
{
	const rt_err err = ps_bucket_read(
		storage->bucket, storage_name_of(path), at, to.iov_base, to.iov_len, info);
	return err == RT_E_NOTFOUND ? storage_gone(path, info) : err;
}

static size_t storage_chunk_size(const struct ps_backup_part *part, uint64_t index)
{
	const uint64_t left = part->bytes - index * CHUNK_BYTES;
	return (size_t)(left < CHUNK_BYTES ? left : CHUNK_BYTES);
}

/* Makes read_fd the part's local file, or `chunk` this chunk of its object. */
static rt_err storage_select(struct ps_storage *storage, const struct ps_backup_part *part,
	uint64_t index, struct rt_errinfo *info)
{
	if (storage->read_path != NULL && strcmp(storage->read_path, part->path) == 0 &&
		storage->chunk_index == index) {
		return RT_OK;
	}
	free(storage->read_path);
	storage->read_path = NULL;
	storage_close_fd(&storage->read_fd);
	if (storage->bucket == NULL) {
		RT_TRY(storage_open_file(part->path, &storage->read_fd, info));
	} else {
		storage->chunk =
			storage->chunk != NULL ? storage->chunk : RT_MUST(malloc(CHUNK_BYTES));
		RT_TRY(storage_download(storage, part->path, index * CHUNK_BYTES,
			(struct iovec){storage->chunk, storage_chunk_size(part, index)}, info));
	}
	storage->read_path = RT_MUST(strdup(part->path));
	storage->chunk_index = index;
	return RT_OK;
}

/* /tmp comes last, because it is often in memory. */
static const char *storage_spool_dir(void)
{
	const char *dir = rt_text_getenv("TMPDIR");
	return dir[0] != '\0' ? dir : access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

static rt_err storage_write_spool(
	struct ps_storage *storage, uint64_t at, struct rt_bytes bytes, struct rt_errinfo *info)
{
	const char *dir = storage_spool_dir();
	if (storage->spool_fd < 0) {
		char *path = ps_path(dir, "troupe-backup-XXXXXX");
		storage->spool_fd = mkostemp(path, O_CLOEXEC);
		const int code = storage->spool_fd >= 0 && unlink(path) == 0 ? 0 : -errno;
		free(path);
		RT_TRY(code == 0 ? RT_OK : ps_file_failed(info, "write", dir, code));
	}
	return ps_file_write_at(storage->spool_fd, dir, at, bytes, info);
}

static struct ps_backup_copy *storage_copy_of(
	struct ps_storage *storage, struct ps_backup_part *part)
{
	if (part->copy == NULL) {
		part->copy =
			RT_MUST(calloc(1, sizeof(*part->copy) + part->bytes / CHUNK_BYTES + 1));
		part->copy->fd = -1;
		part->copy->spool_at = storage->spool_bytes;
		storage->spool_bytes += part->bytes;
	}
	return part->copy;
}

static rt_err storage_keep_chunk(struct ps_storage *storage, struct ps_backup_part *part,
	uint64_t index, struct rt_errinfo *info)
{
	struct ps_backup_copy *copy = storage_copy_of(storage, part);
	if (copy->has_chunk[index]) {
		return RT_OK;
	}
	RT_TRY(storage_select(storage, part, index, info));
	if (storage_write_spool(storage, copy->spool_at + index * CHUNK_BYTES,
		    rt_bytes_of(storage->chunk, storage_chunk_size(part, index)), info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_UNAVAILABLE,
			"set TMPDIR to a writable directory with space for a copy of the backup");
	}
	copy->has_chunk[index] = true;
	return RT_OK;
}

rt_err ps_storage_read(struct ps_storage *storage, struct ps_backup_part *part,
	enum ps_storage_use use, uint64_t at, struct iovec to, struct rt_errinfo *info)
{
	if (storage->bucket == NULL) {
		RT_TRY(part->copy == NULL ? storage_select(storage, part, 0, info) : RT_OK);
		return ps_file_read_at(part->copy != NULL ? part->copy->fd : storage->read_fd,
			part->path, at, to.iov_base, to.iov_len, info);
	}
	if (use == PS_READ_EXACT) {
		return storage_download(storage, part->path, at, to, info);
	}
	RT_ASSERT(at + to.iov_len <= part->bytes);
	for (size_t done = 0, size; done < to.iov_len; done += size) {
		const uint64_t index = (at + done) / CHUNK_BYTES,
			       skipped = (at + done) % CHUNK_BYTES;
		uint8_t *into = (uint8_t *)to.iov_base + done;
		size = to.iov_len - done < CHUNK_BYTES - skipped ? to.iov_len - done
								 : CHUNK_BYTES - skipped;
		if (use == PS_READ_AND_KEEP || part->copy != NULL) {
			RT_TRY(storage_keep_chunk(storage, part, index, info));
			RT_TRY(ps_file_read_at(storage->spool_fd, part->path,
				part->copy->spool_at + at + done, into, size, info));
		} else {
			RT_TRY(storage_select(storage, part, index, info));
			memcpy(into, storage->chunk + skipped, size);
		}
	}
	return RT_OK;
}

/* Keeps the file open, unless that would take more than half of the process's descriptors. */
static rt_err storage_pin_file(
	struct ps_storage *storage, struct ps_backup_part *part, struct rt_errinfo *info)
{
	struct rlimit limit = {0};
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0) {
		limit.rlim_cur = limit.rlim_max;
	}
	RT_TRY(storage_open_file(part->path, &storage_copy_of(storage, part)->fd, info));
	if ((rlim_t)part->copy->fd > limit.rlim_cur / 2) {
		ps_storage_release(part);
	}
	return RT_OK;
}

rt_err ps_storage_pin(
	struct ps_storage *storage, struct ps_backup_part *part, struct rt_errinfo *info)
{
	if (storage->bucket == NULL) {
		return storage_pin_file(storage, part, info);
	}
	for (uint64_t index = 0; index * CHUNK_BYTES < part->bytes; index++) {
		RT_TRY(storage_keep_chunk(storage, part, index, info));
	}
	return RT_OK;
}

void ps_storage_release(struct ps_backup_part *part)
{
	if (part->copy != NULL) {
		storage_close_fd(&part->copy->fd);
		free(part->copy);
		part->copy = NULL;
	}
}

void ps_storage_forget(struct ps_storage *storage)
{
	storage_close_fd(&storage->read_fd);
	storage_close_fd(&storage->spool_fd);
	free(storage->read_path);
	storage->read_path = NULL;
	storage->spool_bytes = 0;
}

/* ---- writing ---- */

/* Returns the malloc'd path of the directory that holds the backup's files. */
static char *storage_dir_of(const struct ps_backup *backup)
{
	const char *slash = strrchr(backup->path, '/');
	return RT_MUST(backup->is_dir  ? strdup(backup->path)
		       : slash == NULL ? strdup(".")
				       : strndup(backup->path, (size_t)(slash - backup->path) + 1));
}

/* Returns the name that the part has in a directory until it is finished. */
static const char *storage_unfinished(const struct ps_backup *backup)
{
	return ps_part_is_substitute(&backup->files->next.traits) ? SUBSTITUTE : "unfinished";
}

rt_err ps_storage_lock(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct ps_storage *storage = backup->files->storage;
	if (storage->bucket != NULL) {
		return ps_bucket_check_conditions(storage->bucket, LOCK, info);
	}
	char *dir = storage_dir_of(backup);
	rt_err err = ps_dir_make(dir, info);
	free(dir);
	RT_TRY(err);
	/* NFS locks only files that are open for writing, so a backup that is a directory is locked
	 * through a file in it. */
	char *path = backup->is_dir ? ps_path(backup->path, LOCK) : ps_concat(backup->path, "");
	storage->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (storage->lock < 0 || flock(storage->lock, LOCK_EX | LOCK_NB) != 0) {
		err = errno == EWOULDBLOCK
			      ? rt_errinfo_set(info, RT_E_FENCED,
					"%s: another troupe backup is writing there", backup->path)
			      : ps_file_failed(info, "open", path, -errno);
	}
	free(path);
	/* What a killed process has left may have data that is erased later. */
	return err == RT_OK && backup->is_dir && ps_file_size(backup->path, "/" SUBSTITUTE) > 0
		       ? ps_file_remove(backup->path, SUBSTITUTE, info)
		       : err;
}

/* Syncs what is written, and then writes and syncs the header. */
static rt_err storage_put_head(
	const struct ps_backup *backup, struct rt_bytes head, struct rt_errinfo *info)
{
	const struct ps_backup_part *part = &backup->files->next;
	const int fd = backup->files->storage->write_fd;
	RT_TRY(ps_file_sync(fd, part->path, info));
	RT_TRY(ps_file_write_at(fd, part->path, part->at, head, info));
	return ps_file_sync(fd, part->path, info);
}

rt_err ps_storage_create(struct ps_backup *backup, struct rt_bytes head, struct rt_errinfo *info)
{
	struct ps_storage *storage = backup->files->storage;
	const struct ps_backup_part *part = &backup->files->next;
	RT_ASSERT(storage->upload == NULL && storage->write_fd < 0);
	if (storage->bucket != NULL) {
		storage->upload = ps_upload_new(storage->bucket, storage_name_of(part->path));
		return ps_upload_append(storage->upload, head, info);
	}
	RT_ASSERT(storage->lock >= 0 || ps_part_is_substitute(&part->traits));
	char *path = backup->is_dir ? ps_path(backup->path, storage_unfinished(backup))
				    : ps_concat(backup->path, "");
	if (backup->is_dir) {
		(void)unlink(path); /* After a crash it may be a second link to a finished part. */
	}
	storage->write_fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	const rt_err err =
		storage->write_fd >= 0 && ftruncate(storage->write_fd, (off_t)part->at) == 0
			? storage_put_head(backup, head, info)
			: ps_file_failed(info, "write", path, -errno);
	free(path);
	return err;
}

rt_err ps_storage_append(struct ps_backup *backup, struct rt_bytes bytes, struct rt_errinfo *info)
{
	const struct ps_storage *storage = backup->files->storage;
	struct ps_backup_part *part = &backup->files->next;
	const uint64_t at = part->at + part->bytes;
	part->bytes += bytes.size;
	if (storage->upload != NULL) {
		return ps_upload_append(storage->upload, bytes, info);
	}
	RT_TRY(ps_file_write_at(storage->write_fd, part->path, at, bytes, info));
	if ((at + bytes.size) / FLUSH_BYTES > at / FLUSH_BYTES) {
		RT_TRY(ps_file_sync(storage->write_fd, part->path, info));
		(void)posix_fadvise(storage->write_fd, (off_t)(at - at % FLUSH_BYTES),
			(off_t)FLUSH_BYTES, POSIX_FADV_DONTNEED);
	}
	return RT_OK;
}

/* Renames a file unless the name is taken. NFS lacks the flag for that, and FAT lacks links too. */
static rt_err storage_rename_new(
	const char *dir, const char *from, const char *to, struct rt_errinfo *info)
{
	if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) {
		return ps_dir_sync(dir, info);
	}
	if (errno != EINVAL && errno != ENOSYS && errno != EEXIST && errno != EOPNOTSUPP &&
		errno != EPERM) {
		return ps_file_failed(info, "rename to", to, -errno);
	}
	if (link(from, to) == 0) {
		return ps_file_remove(dir, storage_name_of(from), info);
	}
	return ps_exists(to) ? RT_E_EXISTS : ps_dir_rename(dir, from, to, info);
}

rt_err ps_storage_put_new(const struct ps_backup *backup, const struct ps_listed *file,
	struct rt_bytes content, struct rt_errinfo *info)
{
	struct ps_bucket *bucket = backup->files->storage->bucket;
	char *path = ps_names_part_path(backup->path, file);
	rt_err err;
	if (bucket != NULL) {
		struct ps_upload *upload = ps_upload_new(bucket, storage_name_of(path));
		err = ps_upload_append(upload, content, info);
		err = err == RT_OK ? ps_upload_finish(upload, content, info) : err;
		ps_upload_free(upload);
	} else {
		char *fresh = RT_MUST(rt_text_format("%s/unfinished-%016" PRIx64, backup->path,
			rt_hash(content.data, content.size)));
		err = rt_file_write_synced(fresh, content, 0644) == 0
			      ? storage_rename_new(backup->path, fresh, path, info)
			      : ps_file_failed(info, "write", fresh, -errno);
		(void)unlink(fresh);
		free(fresh);
	}
	free(path);
	return err;
}

static rt_err storage_explain_taken(rt_err err, const char *path, struct rt_errinfo *info)
{
	return err != RT_E_EXISTS ? err
				  : rt_errinfo_set(info, RT_E_FENCED,
					    "%s: another troupe backup has written this file "
					    "first, or a promotion",
					    path);
}

rt_err ps_storage_publish(struct ps_backup *backup, struct rt_bytes head, struct rt_errinfo *info)
{
	struct ps_storage *storage = backup->files->storage;
	const char *path = backup->files->next.path;
	if (storage->upload != NULL) {
		return storage_explain_taken(
			ps_upload_finish(storage->upload, head, info), path, info);
	}
	RT_TRY(storage_put_head(backup, head, info));
	char *dir = storage_dir_of(backup);
	char *unfinished = ps_path(dir, storage_unfinished(backup));
	const rt_err err =
		!backup->is_dir ? ps_dir_sync(dir, info)
		: ps_part_is_substitute(&backup->files->next.traits)
			? ps_dir_rename(dir, unfinished, path, info)
			: storage_explain_taken(
				  storage_rename_new(dir, unfinished, path, info), path, info);
	free(unfinished);
	free(dir);
	if (err == RT_OK) {
		storage_close_fd(&storage->write_fd);
	}
	return err;
}

void ps_storage_abandon(struct ps_backup *backup)
{
	struct ps_storage *storage = backup->files->storage;
	ps_upload_free(storage->upload);
	storage->upload = NULL;
	if (storage->write_fd >= 0 && backup->files->next.path != NULL) {
		/* A failure is harmless, because readers ignore an unfinished part. */
		const bool gone =
			backup->is_dir
				? ps_file_remove(backup->path, storage_unfinished(backup), NULL) ==
					  RT_OK
				: ftruncate(storage->write_fd, (off_t)backup->files->next.at) == 0;
		RT_MAYBE(gone);
	}
	storage_close_fd(&storage->write_fd);
}
