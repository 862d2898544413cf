/* copy_mark.c - reads and replaces the marker file, which holds its own creation time or inode. A
 * copied file has different ones, which reveals a copied data directory. */
#include "sharding/repair/copy_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/files.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/region/region.h"

#define TEXT_BYTES 80u
#define NEXT       SH_COPY_MARK ".new"

/* Returns the file's creation time, or its inode if that time is unknown. The time is preferred,
 * because an overlay file system may renumber its inodes at each mount. */
static uint64_t copy_mark_identity(const char *path)
{
	struct statx status = {0};
	(void)statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &status);
	return (status.stx_mask & STATX_BTIME) != 0 && status.stx_btime.tv_sec != 0
		       ? (uint64_t)status.stx_btime.tv_sec * 1000 * RT_NS_PER_MS +
				 status.stx_btime.tv_nsec
		       : status.stx_ino;
}

static rt_err copy_mark_write(const char *dir, uint64_t copied_ms, struct rt_errinfo *info)
{
	char text[TEXT_BYTES], *path = ps_path(dir, NEXT), *mark = ps_path(dir, SH_COPY_MARK);
	(void)unlink(path);
	const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	rt_err err = fd >= 0 ? RT_OK : ps_file_failed(info, "create", path, -errno);
	if (fd >= 0) {
		snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 "\n", copy_mark_identity(path),
			copied_ms);
		err = ps_file_write_at(fd, path, 0, rt_bytes_str(text), info);
		err = err == RT_OK ? ps_file_sync(fd, path, info) : err;
		(void)close(fd);
	}
	err = err == RT_OK ? ps_dir_rename(dir, path, mark, info) : err;
	free(mark);
	free(path);
	return err;
}

rt_err sh_copy_mark_renew(
	const char *dir, struct ps_store *store, uint64_t *out_copied_ms, struct rt_errinfo *info)
{
	char text[TEXT_BYTES], *path = ps_path(dir, SH_COPY_MARK), *rest;
	bool is_copy = false;
	*out_copied_ms = 0;
	if (ps_file_read_text(dir, SH_COPY_MARK, text, sizeof(text))) {
		is_copy = strtoull(text, &rest, 10) != copy_mark_identity(path) &&
			  !sh_region_stored_has_peers(store);
		*out_copied_ms = is_copy ? rt_clock_wall_ms() : strtoull(rest, NULL, 10);
	}
	free(path);
	if (is_copy) {
		rt_log(RT_LOG_INFO, "node",
			"%s is a copy, so subscriptions and outlets wait until they are taken over "
			"or rebuilt",
			dir);
	}
	/* A full disk must not keep the node from starting. The old marker file then stays. */
	const rt_err err = copy_mark_write(dir, *out_copied_ms, info);
	return err == RT_E_NOSPACE ? RT_OK : err;
}
