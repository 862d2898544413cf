/* process_usage.c - reads the process's CPU time, memory, threads and file descriptors, mostly from
 * proc(5). */
#include <fcntl.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cmd/trouped/metrics/metrics_core.h"

/* Fields of /proc/PID/stat, counted from 1. */
#define STAT_NAME     2
#define STAT_THREADS  20
#define STAT_VIRTUAL  23
#define STAT_RESIDENT 24

void td_usage_open(struct td_usage_files *files)
{
	files->stat = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
	files->descriptors = opendir("/proc/self/fd");
}

void td_usage_close(struct td_usage_files *files)
{
	if (files->stat >= 0) {
		close(files->stat);
	}
	if (files->descriptors != NULL) {
		closedir(files->descriptors);
	}
}

/* Returns a numeric field of /proc/PID/stat, or NAN. Counts from the last ')', because only the
 * process name (field 2) may contain spaces and parentheses. */
static double usage_field(const char *stat, int field)
{
	const char *at = strrchr(stat, ')');
	for (int i = STAT_NAME; at != NULL && i < field; i++) {
		at = strchr(at + 1, ' ');
	}
	return at == NULL ? (double)NAN : strtod(at, NULL);
}

/* Counts the open file descriptors. Since Linux 6.2 the size of /proc/self/fd is that count, which
 * saves listing what may be a hundred thousand entries. */
static double usage_descriptors(DIR *dir)
{
	struct stat about;
	double count = 0;
	if (fstat(dirfd(dir), &about) == 0 && about.st_size > 0) {
		return (double)about.st_size;
	}
	rewinddir(dir);
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread reads this stream. */
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
		count += entry->d_name[0] != '.';
	}
	return count;
}

struct td_usage td_usage_read(struct td_usage_files *files)
{
	char stat[1024];
	struct timespec cpu = {0};
	struct rlimit limit = {0};
	ssize_t size = pread(files->stat, stat, sizeof(stat) - 1, 0);
	stat[size > 0 ? size : 0] = '\0';
	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
	(void)getrlimit(RLIMIT_NOFILE, &limit);
	return (struct td_usage){.cpu_s = (double)cpu.tv_sec + (double)cpu.tv_nsec / 1e9,
		.resident_bytes = usage_field(stat, STAT_RESIDENT) * (double)sysconf(_SC_PAGESIZE),
		.virtual_bytes = usage_field(stat, STAT_VIRTUAL),
		.threads = usage_field(stat, STAT_THREADS),
		.descriptors = files->descriptors == NULL ? (double)NAN
							  : usage_descriptors(files->descriptors),
		.descriptors_max = (double)limit.rlim_cur};
}
