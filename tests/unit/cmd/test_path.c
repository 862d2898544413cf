/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/path.h"
#include "tests/support/test.h"

static struct rt_errinfo info;

static void refuses_a_word_that_means_another_place(void **state)
{
	static const char *const words[][2] = {{"s3://bucket/shop", "use rclone"},
		{"GS://bucket", "use rclone"}, {"s3:/bucket", "use rclone"},
		{"backups/s3://bucket", "use rclone"}, {"https://host/dav", "use rclone"},
		{"ann@host:shop", "use rclone"}, {"host:/backup", "use rclone"},
		{"10.0.0.15:22/shop", "use rclone"}, {"node-01:backup", "use rclone"},
		{"host::module", "use rclone"}, {"[::1]:shop", "use rclone"},
		{"remote:", "use rclone"}, {":s3:bucket", "use rclone"},
		{"arn:aws:s3:::bucket", "use rclone"}, {"file:///backup", "leave out file://"},
		{"C:\\backup", "Windows"}, {"d:/backup", "Windows"},
		{"\\\\server\\share", "Windows"}, {".\\backup", "Windows"}, {"~", "with a ~"},
		{"~/shop", "with a ~"}, {"~ann/shop", "with a ~"}, {"$HOME/shop", "variable"},
		{"/tmp/${NAME}/x", "variable"}, {"/tmp/shop-$(date +%F)", "variable"},
		{"/tmp/`date`", "variable"}, {"%USERPROFILE%/shop", "variable"},
		{"/tmp/{{ name }}", "variable"}, {"\"/backup\"", "quote"},
		{"\u201c/backup\u201d", "quote"}, {" /backup", "whitespace"},
		{"\u00a0/backup", "whitespace"}, {"-", "standard input"}, {"-h", "option"}};
	(void)state;
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		if (cmd_path_check(words[i][0], "use rclone", &info) != RT_E_INVAL ||
			strstr(info.text, words[i][1]) == NULL) {
			fail_msg("%s: %s", words[i][0], info.text);
		}
	}
}

static void accepts_local_paths_with_the_same_characters(void **state)
{
	static const char *const paths[] = {"shop", "./s3:/bucket", "/backup/host:7470",
		"shop-2026-11-29T12:00:00+01:00", "shop_12:30.backup", "ann@host", "/backup/shop~",
		"/mnt/c$/shop", "/backup//shop", "my%20big%20shop", "/backup/ann's shop", "a-b"};
	char top[] = "/tmp/troupe-path-XXXXXX", path[80];
	(void)state;
	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
		assert_string_equal(
			cmd_path_check(paths[i], NULL, &info) == RT_OK ? "" : info.text, "");
	}
	assert_non_null(mkdtemp(top));
	snprintf(path, sizeof(path), "%s/$odd", top);
	assert_int_equal(mkdir(path, 0700), 0);
	const rt_err err = cmd_path_check(path, NULL, &info);
	assert_true(rmdir(path) == 0 && rmdir(top) == 0);
	assert_err(err, RT_OK);
}

static void names_the_absolute_path_and_the_first_missing_parent(void **state)
{
	char out[PATH_MAX];
	(void)state;
	assert_int_equal(chdir("/"), 0);
	assert_string_equal(cmd_path_absolute(".//a", out), "/a");
	assert_int_equal(chdir("/proc"), 0);
	assert_string_equal(cmd_path_absolute("./a/b", out), "/proc/a/b");
	assert_string_equal(cmd_path_absolute(".", out), "/proc");
	assert_false(cmd_path_lacks_parent("self/new/", &info));
	assert_false(cmd_path_lacks_parent("/", &info));
	assert_true(cmd_path_lacks_parent("slef/a/b", &info));
	assert_non_null(strstr(info.text, "/proc/slef does not exist"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(refuses_a_word_that_means_another_place),
		cmocka_unit_test(accepts_local_paths_with_the_same_characters),
		cmocka_unit_test(names_the_absolute_path_and_the_first_missing_parent),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
