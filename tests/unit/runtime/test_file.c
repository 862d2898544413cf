/* Tests the helpers for small files and directory trees. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/file.h"
#include "tests/support/test.h"

static void a_written_file_has_only_the_new_content(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-file-XXXXXX";
	char path[64];
	struct stat file;
	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/file", dir);
	assert_int_equal(rt_file_write_synced(path, rt_bytes_str("longer"), 0600), 0);
	assert_int_equal(rt_file_write_synced(path, rt_bytes_str("new"), 0600), 0);
	assert_int_equal(rt_dir_sync(dir), 0);
	assert_int_equal(stat(path, &file), 0);
	assert_int_equal(file.st_size, 3);
	assert_int_equal(file.st_mode & 0777, 0600);
	assert_int_equal(rt_dir_sync(path), -1);
	assert_int_equal(errno, ENOTDIR);
	assert_int_equal(rt_file_write_synced(dir, rt_bytes_str("new"), 0600), -1);
	assert_int_equal(errno, EISDIR);
	assert_int_equal(rt_tree_remove(dir), 0);
}

static void removing_a_tree_spares_the_targets_of_links(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-file-XXXXXX";
	char target[] = "/tmp/troupe-file-XXXXXX";
	char path[64];
	assert_non_null(mkdtemp(dir));
	assert_non_null(mkdtemp(target));
	snprintf(path, sizeof(path), "%s/inner", dir);
	assert_int_equal(mkdir(path, 0700), 0);
	snprintf(path, sizeof(path), "%s/inner/link", dir);
	assert_int_equal(symlink(target, path), 0);
	snprintf(path, sizeof(path), "%s/file", target);
	assert_int_equal(rt_file_write_synced(path, rt_bytes_str(""), 0600), 0);
	assert_int_equal(rt_tree_remove(dir), 0);
	assert_int_equal(access(path, F_OK), 0);
	assert_int_equal(rt_tree_remove(dir), -1);
	assert_int_equal(errno, ENOENT);
	assert_int_equal(rt_tree_remove(target), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_written_file_has_only_the_new_content),
		cmocka_unit_test(removing_a_tree_spares_the_targets_of_links),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
