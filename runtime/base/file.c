/* file.c - writes small files durably, syncs directories and removes directory trees. */
#include "runtime/base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <unistd.h>

/* Closes the file without changing errno, and returns `result`. */
static int file_close_after(int fd, int result)
{
	int saved = errno;
	close(fd);
	errno = saved;
	return result;
}

int rt_file_write_synced(const char *path, struct rt_bytes content, mode_t mode)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
	if (fd < 0) {
		return -1;
	}
	ssize_t written = TEMP_FAILURE_RETRY(pwrite(fd, content.data, content.size, 0));
	if (written >= 0 && (size_t)written < content.size) {
		errno = ENOSPC; /* A short write sets no errno, and means a full disk. */
	}
	return file_close_after(fd, written == (ssize_t)content.size ? fsync(fd) : -1);
}

int rt_dir_sync(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return fd < 0 ? -1 : file_close_after(fd, fsync(fd));
}

static int file_remove_entry(const char *path, const struct stat *file, int kind, struct FTW *place)
{
	(void)file, (void)kind, (void)place;
	return remove(path);
}

int rt_tree_remove(const char *path)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): nftw is only unsafe with FTW_CHDIR. */
	return nftw(path, file_remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}
