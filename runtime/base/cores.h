/*
 * cores.h - how many threads of this process can run at a time.
 *
 * The least of the cores that it may run on and of the time that its control groups allow it,
 * rounded up: with half a core (--cpus 0.5) one.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_CORES_H
#define RUNTIME_BASE_CORES_H

#include <stdint.h>

uint32_t rt_cores(void); /* at least 1 */
/* What the groups allow; see rt_cgroup_min_limit. UINT64_MAX: all. */
uint64_t rt_cores_of_cgroups(const char *groups, const char *mount);

#endif
