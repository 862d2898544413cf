/* file.c - opens, reads, writes and deletes cache files. */
#include "persistence/cache/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/uio.h>
#include <unistd.h>

#include "persistence/db.h"
#include "persistence/files.h"
#include "runtime/base/descriptors.h"

#define FILES_SHARE 8 /* cache files may use 1/8 of the process's file descriptors */

struct ps_cache_file {
	int fd;
	_Atomic uint32_t references;
};

static _Atomic int open_count;

struct ps_cache_name ps_cache_name_of(
	struct ps_store *store, uint32_t shard, enum ps_cache_kind kind)
{
	return (struct ps_cache_name){store, shard, kind, store->shards[shard].cache_epoch};
}

static const char *cache_path(const struct ps_cache_name *name, char out[PATH_MAX])
{
	snprintf(out, PATH_MAX, "%s/" PS_CACHE_PREFIX "%s-%u", name->store->tmp_dir,
		name->kind == PS_CACHE_STATES ? "states" : "ids", name->shard);
	return out;
}

void ps_cache_remove(const struct ps_cache_name *name)
{
	char path[PATH_MAX];
	(void)unlink(cache_path(name, path));
}

struct ps_cache_file *ps_cache_open(const struct ps_cache_name *name, bool replaces)
{
	struct ps_store *store = name->store;
	char path[PATH_MAX];
	int fd = -1;
	if (replaces) {
		ps_cache_remove(name);
	}
	uv_mutex_lock(&store->caches);
	if (name->epoch == store->shards[name->shard].cache_epoch && !ps_store_space_low(store) &&
		open_count < rt_descriptors_limit() / FILES_SHARE && rt_descriptors_available(1)) {
		fd = open(cache_path(name, path),
			O_RDWR | O_CLOEXEC | (replaces ? O_CREAT | O_EXCL : 0), 0600);
	}
	uv_mutex_unlock(&store->caches);
	if (fd < 0) {
		return NULL;
	}
	/* An update of the access time could make a shard thread wait for the file system. */
	(void)fcntl(fd, F_SETFL, O_NOATIME);
	struct ps_cache_file *file = RT_MUST(malloc(sizeof(*file)));
	*file = (struct ps_cache_file){fd, 1};
	open_count++;
	return file;
}

struct ps_cache_file *ps_cache_retain(struct ps_cache_file *file)
{
	file->references++;
	return file;
}

void ps_cache_release(struct ps_cache_file *file)
{
	if (file != NULL && --file->references == 0) {
		close(file->fd);
		open_count--;
		free(file);
	}
}

uint64_t ps_cache_size(const struct ps_cache_file *file)
{
	return (uint64_t)lseek(file->fd, 0, SEEK_END);
}

bool ps_cache_read(struct ps_cache_file *file, uint64_t at, void *to, size_t size, bool waits)
{
	return waits ? ps_file_read_at(file->fd, "", at, to, size, NULL) == RT_OK
		     : preadv2(file->fd, &(struct iovec){to, size}, 1, (off_t)at, RWF_NOWAIT) ==
			       (ssize_t)size;
}

bool ps_cache_write(struct ps_cache_file *file, uint64_t at, struct rt_bytes bytes)
{
	return ps_file_write_at(file->fd, "", at, bytes, NULL) == RT_OK;
}

rt_err ps_cache_drop(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	uv_mutex_lock(&store->caches);
	store->shards[shard].cache_epoch++;
	for (enum ps_cache_kind kind = PS_CACHE_STATES; kind < PS_CACHE_KINDS; kind++) {
		const struct ps_cache_name name = ps_cache_name_of(store, shard, kind);
		char path[PATH_MAX];
		if (unlink(cache_path(&name, path)) != 0 && errno != ENOENT) {
			err = ps_file_failed(info, "remove", path, -errno);
		}
	}
	uv_mutex_unlock(&store->caches);
	/* Sync even if no file was there, since an earlier removal may not be durable yet. */
	return err != RT_OK ? err : ps_dir_sync(store->tmp_dir, info);
}
