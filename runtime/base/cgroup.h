/*
 * cgroup.h - what the control groups of a process allow it (containers, limits of systemd).
 *
 * A group is limited by those above it too. Within a container the path may be the one outside of
 * it; then the container's own group is the topmost that can be seen.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_CGROUP_H
#define RUNTIME_BASE_CGROUP_H

#include <stdint.h>

/* What one group allows; version 2: one tree for all controllers. UINT64_MAX: all. */
typedef uint64_t rt_cgroup_limit(const char *dir, int version);

/* The least limit of the groups that a file like /proc/self/cgroup names, below a folder like
 * /sys/fs/cgroup; controller: "memory", "cpu". UINT64_MAX: none. */
uint64_t rt_cgroup_min_limit(
	const char *groups, const char *mount, const char *controller, rt_cgroup_limit *limit);

/* The first line of folder/file; "": there is none. */
void rt_cgroup_read(const char *dir, const char *file, char out[64]);

#endif
