/* sectors.c - opens and probes files with O_DIRECT. */
#include "persistence/repair/sectors.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "persistence/files.h"

#define ALIGNMENT 4096

int ps_sectors_open(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_DIRECT);
	if (fd < 0 && errno == EINVAL) { /* The file system has no direct reads. */
		fd = open(path, O_RDONLY | O_CLOEXEC);
		(void)posix_fadvise(fd, 0, 0, fd < 0 ? POSIX_FADV_NORMAL : POSIX_FADV_DONTNEED);
	}
	return fd;
}

rt_err ps_sectors_probe(const char *path, struct rt_errinfo *info)
{
	_Alignas(ALIGNMENT) uint8_t page[ALIGNMENT];
	const int fd = ps_sectors_open(path);
	if (fd < 0) {
		return RT_E_AGAIN;
	}
	const ssize_t got = TEMP_FAILURE_RETRY(pread(fd, page, sizeof(page), 0));
	const int code = got < 0 ? errno : 0;
	close(fd);
	if (code != 0) {
		(void)ps_file_failed(info, "read", path, -code);
	}
	return got > 0 ? RT_OK : code == EIO ? RT_E_IO : RT_E_AGAIN;
}
