/*
 * cgroup.h - reads the resource limits of the process's cgroups (set by containers or systemd).
 *
 * The limits of a cgroup's ancestors apply too. Inside a container, /proc/self/cgroup may show the
 * host's path; the container's own cgroup is then the topmost one that is visible.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_CGROUP_H
#define RUNTIME_BASE_CGROUP_H

#include <stdint.h>

/* Returns the limit of the one cgroup in `dir`, or UINT64_MAX if it has none. `version` is the
 * cgroup version, 1 or 2; version 2 has one tree for all controllers. */
typedef uint64_t rt_cgroup_limit(const char *dir, int version);

/* Returns the smallest limit of the process's cgroups and their ancestors, or UINT64_MAX if none
 * has a limit. `groups` is a file like /proc/self/cgroup, `mount` a directory like /sys/fs/cgroup,
 * and `controller` is "memory" or "cpu". */
uint64_t rt_cgroup_min_limit(
	const char *groups, const char *mount, const char *controller, rt_cgroup_limit *limit);

/* Reads the first line of dir/file into `out`, which becomes "" if the file cannot be read. */
void rt_cgroup_read(const char *dir, const char *file, char out[64]);

#endif
