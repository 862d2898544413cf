/* cores.c - reads the CPU quota of cgroups, versions 1 and 2. */
#include "runtime/base/cores.h"

#include <stdlib.h>
#include <uv.h>

#include "runtime/base/cgroup.h"

/* Returns the quota of one cgroup in cores. The kernel gives microseconds of CPU time and the
 * length of the period: "50000 100000", or "max 100000" without a quota. */
static uint64_t cores_limit_of(const char *dir, int version)
{
	char quota[64], period[64] = "";
	rt_cgroup_read(dir, version == 2 ? "cpu.max" : "cpu.cfs_quota_us", quota);
	char *rest = quota;
	long long used = strtoll(quota, &rest, 10);
	if (version == 1) {
		rt_cgroup_read(dir, "cpu.cfs_period_us", period);
		rest = period;
	}
	long long each = strtoll(rest, NULL, 10);
	return used <= 0 || each <= 0 ? UINT64_MAX : (uint64_t)((used + each - 1) / each);
}

uint64_t rt_cores_of_cgroups(const char *groups, const char *mount)
{
	return rt_cgroup_min_limit(groups, mount, "cpu", cores_limit_of);
}

uint32_t rt_cores(void)
{
	uint32_t cores = uv_available_parallelism();
	uint64_t allowed = rt_cores_of_cgroups("/proc/self/cgroup", "/sys/fs/cgroup");
	return allowed < cores ? (uint32_t)allowed : cores;
}
