/* Generations in files: full disks, and the process is killed at each step of making, building,
 * sealing and swapping them, and what it leaves is opened, is whole and goes on. The calls that
 * change files are counted here, in front of the C library's; a kill takes nothing from the
 * system's cache, so none of them waits for the disk. SQLite only: PostgreSQL has transactions
 * for it. */
/* Threads: one. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/support/viewbed.h"

static long steps_left = -1; /* calls until the kill; negative: never */

static bool disk_full;

static bool no_space(void)
{
	if (disk_full) {
		errno = ENOSPC;
	}
	return disk_full;
}

static void step(void)
{
	if (steps_left > 0 && --steps_left == 0) {
		(void)syscall(SYS_kill, getpid(), SIGKILL);
	}
}

int rename(const char *from, const char *to)
{
	step();
	return (int)syscall(SYS_rename, from, to);
}
/* Calls that change nothing are no steps: a kill before the next step leaves the same files. */
int unlink(const char *path)
{
	if (access(path, F_OK) == 0) {
		step();
	}
	return (int)syscall(SYS_unlink, path);
}
int fsync(int file)
{
	(void)file;
	return 0;
}
int fdatasync(int file)
{
	(void)file;
	return 0;
}
ssize_t write(int file, const void *data, size_t size)
{
	step();
	return no_space() ? -1 : syscall(SYS_write, file, data, size);
}
/* To save time, only the floors of the first pages (page_checksums.h) are steps. */
static ssize_t write_at(int file, const void *data, size_t size, off_t at)
{
	if (size != 4 || at < 12) {
		step();
	}
	return no_space() ? -1 : syscall(SYS_pwrite64, file, data, size, at);
}
ssize_t pwrite(int file, const void *data, size_t size, off_t at)
{
	return write_at(file, data, size, at);
}
ssize_t pwrite64(int file, const void *data, size_t size, off64_t at)
{
	return write_at(file, data, size, at);
}
int ftruncate(int file, off_t size)
{
	step();
	return (int)syscall(SYS_ftruncate, file, size);
}
int ftruncate64(int file, off64_t size)
{
	step();
	return (int)syscall(SYS_ftruncate, file, size);
}

/* ---- the script: no assertion, as it runs in a child; false: a call failed ---- */
static bool commit(struct ps_view *view, uint32_t shard, uint64_t from, uint64_t to)
{
	if (ps_view_begin(view, NULL) != RT_OK) {
		return false;
	}
	for (uint64_t i = from; i < to; i++) {
		(void)bed_add(view, (int64_t)i % 7, 1);
	}
	ps_view_advance(view, shard, to, 0);
	return ps_view_commit(view, NULL) == RT_OK;
}

static bool fill(struct ps_view *view, uint64_t upto)
{
	uint64_t offsets[BED_SHARDS];
	if (ps_view_offsets(view, offsets, NULL) != RT_OK) {
		return false;
	}
	return offsets[2] >= upto || commit(view, 2, offsets[2], upto);
}

static bool live(struct viewbed *bed, uint64_t upto)
{
	struct ps_view *view = NULL;
	bool mine[BED_SHARDS];
	bool fine = ps_view_open(&bed->options, &view, NULL, NULL) == RT_OK &&
		    ps_view_share(view, 10000, mine, NULL, NULL) == RT_OK && fill(view, upto) &&
		    fill(view, upto + 1);
	ps_view_close(view);
	return fine;
}

static bool rebuild(struct viewbed *bed, uint64_t upto)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	bool fine = ps_view_build(&bed->options, &view, &info) == RT_OK && fill(view, upto) &&
		    ps_view_seal(view, &info) == RT_OK && fill(view, upto + 1) &&
		    ps_view_swap(view, &info) == RT_OK && fill(view, upto + 2);
	ps_view_close(view);
	return fine;
}

static bool script(struct viewbed *bed)
{
	struct ps_view *view = NULL;
	if (!live(bed, 3) || !rebuild(bed, 5) || !live(bed, 9) ||
		ps_view_swap_back(&bed->options, NULL) != RT_OK ||
		ps_view_swap_back(&bed->options, NULL) != RT_OK || !rebuild(bed, 11) ||
		ps_view_build(&bed->options, &view, NULL) != RT_OK || !fill(view, 3)) {
		return false;
	}
	ps_view_close(view); /* seals */
	return rebuild(bed, 20);
}

/* ---- */
static void whole(struct viewbed *bed)
{
	char text[64];
	uint64_t offsets[BED_SHARDS];
	struct rt_errinfo info = {0};
	if (viewbed_query(bed, "SELECT coalesce(sum(sum), 0) AS n FROM item", text, sizeof(text),
		    offsets, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
	assert_int_equal(strtoull(text, NULL, 10), offsets[2]);
}

/* True: the script came to its end before that step. */
static bool killed_at(struct viewbed *bed, long at)
{
	int status = 0;
	(void)fflush(NULL);
	pid_t pid = fork();
	if (pid == 0) {
		steps_left = at;
		_exit(script(bed) ? 0 : 1);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	if (WIFEXITED(status)) {
		assert_int_equal(WEXITSTATUS(status), 0);
		return false;
	}
	assert_int_equal(WTERMSIG(status), SIGKILL);
	return true;
}

static void every_step_leaves_what_can_go_on(void **state)
{
	struct viewbed *bed = *state;
	char base[sizeof(bed->url)];
	long at = 1;
	snprintf(base, sizeof(base), "%s", bed->url);
	for (;; at++) {
		snprintf(bed->url, sizeof(bed->url), "%.200s/%ld", base, at);
		bool killed = killed_at(bed, at);
		/* Whatever the reader finds is whole once somebody has opened the view. */
		ps_view_close(viewbed_alone(bed));
		whole(bed);
		if (!rebuild(bed, 30) || !live(bed, 40)) {
			fail_msg("stuck after the kill at step %ld", at);
		}
		whole(bed);
		if (!killed) {
			break;
		}
	}
	print_message("%ld steps\n", at);
	assert_true(at > 100);
}

static void commit_on_a_full_disk(struct ps_view *view)
{
	struct rt_errinfo info = {0};
	uint64_t offsets[BED_SHARDS];
	viewbed_begin(view);
	for (int64_t i = 0; i < 3000; i++) {
		assert_true(bed_add(view, i, 1));
	}
	ps_view_advance(view, 2, 3000, 0);
	disk_full = true;
	rt_err err = ps_view_commit(view, &info);
	disk_full = false;
	assert_err(err, RT_E_NOSPACE);
	assert_non_null(strstr(info.text, "full"));
	assert_err(ps_view_offsets(view, offsets, NULL), RT_OK);
	assert_int_equal(offsets[2], 0);
	viewbed_begin(view);
	for (int64_t i = 0; i < 3000; i++) {
		assert_true(bed_add(view, i, 1));
	}
	ps_view_advance(view, 2, 3000, 0);
	viewbed_commit(view);
}

static void a_full_disk_takes_nothing_and_can_be_freed(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	commit_on_a_full_disk(view);
	whole(bed);
	ps_view_close(view);
}

static void a_build_on_a_full_disk_is_told(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	struct ps_view *view = NULL;
	disk_full = true;
	rt_err err = ps_view_build(&bed->options, &view, &info);
	disk_full = false;
	assert_err(err, RT_E_NOSPACE);
	view = viewbed_build(bed);
	assert_true(commit(view, 2, 0, 5));
	disk_full = true;
	err = ps_view_seal(view, &info);
	disk_full = false;
	assert_err(err, RT_E_NOSPACE);
	/* The build must be restarted. */
	assert_err(ps_view_begin(view, &info), RT_E_IO);
	assert_non_null(strstr(info.text, "must be restarted"));
	ps_view_close(view);
	assert_true(rebuild(bed, 7));
	whole(bed);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(every_step_leaves_what_can_go_on, viewbed_setup),
	cmocka_unit_test_setup(a_full_disk_takes_nothing_and_can_be_freed, viewbed_setup),
	cmocka_unit_test_setup(a_build_on_a_full_disk_is_told, viewbed_setup),
};

int main(void)
{
	return viewbed_run_sqlite(tests, 3);
}
