/*
 * memory.h - finds how much memory this process may use, and scales buffer sizes to fit.
 *
 * The limit is the smaller of the machine's memory and the limits of the process's cgroups, version
 * 1 or 2 (set by containers or by systemd's MemoryMax).
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_MEMORY_H
#define RUNTIME_BASE_MEMORY_H

#include <stdint.h>

/* With at least this much memory, buffers have their usual sizes. With less they shrink in
 * proportion. */
#define RT_MEMORY_AMPLE (UINT64_C(2) << 30)

/* Returns the process's memory limit in bytes. The limit is read once and cached. */
uint64_t rt_memory_limit(void);
/* Returns the size that a buffer of normally `usual` bytes gets under a memory limit of `limit`
 * bytes. */
uint64_t rt_memory_scale(uint64_t usual, uint64_t limit);
/* Scales a buffer's default size, `usual` bytes, to this process's memory limit. The size shrinks
 * in proportion if the limit is below RT_MEMORY_AMPLE. */
uint64_t rt_memory_share(uint64_t usual);

/* Returns the smallest memory limit, in bytes, of the process's cgroups, or UINT64_MAX if there is
 * none. `groups` is a file like /proc/self/cgroup, and `mount` a directory like /sys/fs/cgroup. */
uint64_t rt_memory_of_cgroups(const char *groups, const char *mount);

#endif
