/*
 * cores.h - counts the CPU cores that this process can use at a time.
 *
 * The count is the smaller of the cores that the process may run on and of the CPU quota of its
 * cgroups, rounded up: `--cpus 0.5` gives 1.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_CORES_H
#define RUNTIME_BASE_CORES_H

#include <stdint.h>

/* Returns the number of usable cores, which is at least 1. */
uint32_t rt_cores(void);
/* Returns the CPU quota of the cgroups in cores, rounded up, or UINT64_MAX if there is no quota.
 * See rt_cgroup_min_limit for the parameters. */
uint64_t rt_cores_of_cgroups(const char *groups, const char *mount);

#endif
