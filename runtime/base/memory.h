/*
 * memory.h - how much memory this process may use, and buffers that fit into it.
 *
 * The limit is the least of the machine's memory and what the control groups of the process allow
 * (containers, MemoryMax of systemd; versions 1 and 2).
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_MEMORY_H
#define RUNTIME_BASE_MEMORY_H

#include <stdint.h>

/* From here on buffers have their usual sizes; below they are smaller in proportion. */
#define RT_MEMORY_AMPLE (UINT64_C(2) << 30)

/* Bytes; looked up once. */
uint64_t rt_memory_limit(void);
/* What a buffer of usual bytes takes where so much memory is allowed. */
uint64_t rt_memory_scale(uint64_t usual, uint64_t limit);
/* The same under this process's limit. */
uint64_t rt_memory_share(uint64_t usual);

/* The least limit of the groups that a file like /proc/self/cgroup names, below a folder like
 * /sys/fs/cgroup; UINT64_MAX: none. */
uint64_t rt_memory_of_cgroups(const char *groups, const char *mount);

#endif
