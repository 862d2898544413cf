/* cgroup.c - finds the process's cgroups and walks up through their ancestors. */
#include "runtime/base/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

void rt_cgroup_read(const char *dir, const char *file, char out[64])
{
	char path[PATH_MAX];
	out[0] = '\0';
	if (snprintf(path, sizeof(path), "%s/%s", dir, file) >= (int)sizeof(path)) {
		return;
	}
	FILE *in = fopen(path, "re");
	if (in == NULL || fgets(out, 64, in) == NULL) {
		out[0] = '\0';
	}
	if (in != NULL) {
		fclose(in);
	}
}

static uint64_t cgroup_min_of_ancestors(
	const char *mount, const char *group, int version, rt_cgroup_limit *limit)
{
	char dir[PATH_MAX];
	uint64_t least = UINT64_MAX;
	size_t top = strlen(mount);
	if (snprintf(dir, sizeof(dir), "%s%s", mount, group) >= (int)sizeof(dir)) {
		return UINT64_MAX;
	}
	for (char *slash = dir + strlen(dir); slash != NULL && slash >= dir + top;
		slash = strrchr(dir, '/')) {
		*slash = '\0';
		uint64_t here = limit(dir, version);
		least = here < least ? here : least;
	}
	return least;
}

/* Returns true if a line such as "4:cpu,cpuacct:/a" lists the controller. */
static bool has_controller(const char *line, const char *controller)
{
	size_t size = strlen(controller);
	for (const char *at = strstr(line, controller); at != NULL;
		at = strstr(at + 1, controller)) {
		if ((at[-1] == ':' || at[-1] == ',') && (at[size] == ':' || at[size] == ',')) {
			return true;
		}
	}
	return false;
}

uint64_t rt_cgroup_min_limit(
	const char *groups, const char *mount, const char *controller, rt_cgroup_limit *limit)
{
	char line[PATH_MAX];
	char own[PATH_MAX];
	uint64_t least = UINT64_MAX;
	FILE *in = fopen(groups, "re");
	while (in != NULL && fgets(line, sizeof(line), in) != NULL) {
		uint64_t found = UINT64_MAX;
		line[strcspn(line, "\n")] = '\0';
		const char *path = strchr(line, '/');
		if (path != NULL && strncmp(line, "0::", 3) == 0) {
			found = cgroup_min_of_ancestors(mount, path, 2, limit);
		} else if (path != NULL && has_controller(line, controller) &&
			   snprintf(own, sizeof(own), "%s/%s", mount, controller) <
				   (int)sizeof(own)) {
			found = cgroup_min_of_ancestors(own, path, 1, limit);
		}
		least = found < least ? found : least;
	}
	if (in != NULL) {
		fclose(in);
	}
	return least;
}
