/* descriptors.c - computes the store's reserve of file descriptors from RLIMIT_NOFILE. */
#include "runtime/base/descriptors.h"

#include <errno.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define RESERVE_MIN 128
#define RESERVE_MAX 4096

int rt_descriptors_limit(void)
{
	struct rlimit limit = {.rlim_cur = 1024};
	(void)getrlimit(RLIMIT_NOFILE, &limit);
	return limit.rlim_cur < INT32_MAX ? (int)limit.rlim_cur : INT32_MAX;
}

int rt_descriptors_ceiling(void)
{
	int all = rt_descriptors_limit();
	int reserve = all / 8 < RESERVE_MIN ? RESERVE_MIN : all / 8;
	return all - (reserve > RESERVE_MAX ? RESERVE_MAX : reserve > all / 2 ? all / 2 : reserve);
}

bool rt_descriptors_available(int count)
{
	int fd = eventfd(0, EFD_CLOEXEC);
	if (fd >= 0) {
		close(fd);
	}
	return fd >= 0 && fd <= rt_descriptors_ceiling() - count;
}

int rt_descriptors_socket(int family, int type, int protocol)
{
	int fd = socket(family, type | SOCK_CLOEXEC, protocol);
	if (fd >= rt_descriptors_ceiling()) {
		close(fd);
		errno = EMFILE;
		return -1;
	}
	return fd;
}
