/* memory.c - reads the memory limit from the machine and from cgroups. */
#include "runtime/base/memory.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "runtime/base/cgroup.h"

static uint64_t memory_read(const char *dir, const char *name)
{
	char text[64];
	rt_cgroup_read(dir, name, text);
	char *end = text;
	uint64_t limit = strtoull(text, &end, 10);
	return end == text ? UINT64_MAX : limit; /* no such file, or "max" */
}

/* Returns a cgroup's limit. memory.high counts too, since the kernel throttles above it. */
static uint64_t memory_limit_of(const char *dir, int version)
{
	if (version != 2) {
		return memory_read(dir, "memory.limit_in_bytes");
	}
	uint64_t max = memory_read(dir, "memory.max"), high = memory_read(dir, "memory.high");
	return high < max ? high : max;
}

uint64_t rt_memory_of_cgroups(const char *groups, const char *mount)
{
	return rt_cgroup_min_limit(groups, mount, "memory", memory_limit_of);
}

static uint64_t found;

static void memory_find(void)
{
	long pages = sysconf(_SC_PHYS_PAGES);
	long page = sysconf(_SC_PAGESIZE);
	uint64_t machine = pages > 0 && page > 0 ? (uint64_t)pages * (uint64_t)page : UINT64_MAX;
	uint64_t groups = rt_memory_of_cgroups("/proc/self/cgroup", "/sys/fs/cgroup");
	found = groups < machine ? groups : machine;
}

uint64_t rt_memory_limit(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	(void)pthread_once(&once, memory_find);
	return found;
}

uint64_t rt_memory_scale(uint64_t usual, uint64_t limit)
{
	return limit >= RT_MEMORY_AMPLE
		       ? usual
		       : usual / 1024 * (limit / 1024) / (RT_MEMORY_AMPLE / 1024 / 1024);
}

uint64_t rt_memory_share(uint64_t usual)
{
	return rt_memory_scale(usual, rt_memory_limit());
}
