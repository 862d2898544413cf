/* Where a sender goes on after it was killed. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "sdk/c/queue/bookmark.h"
#include "tests/support/test.h"

#define WINDOW 3000u

static char folder[] = "/tmp/troupe-bookmark-XXXXXX";
static char path[64];

static int make_folder(void **state)
{
	(void)state;
	if (mkdtemp(folder) == NULL) {
		return -1;
	}
	snprintf(path, sizeof(path), "%s/state", folder);
	return 0;
}

static int remove_folder(void **state)
{
	(void)state;
	unlink(path);
	return rmdir(folder);
}

static int remove_file(void **state)
{
	(void)state;
	unlink(path);
	return 0;
}

static void put(struct pr_bookmark *b, const char *position, uint64_t now_ms)
{
	assert_err(pr_bookmark_put(b, position, strlen(position), now_ms), RT_OK);
}

static void goes_on_at_the_newest_and_repeats_the_window(void **state)
{
	(void)state;
	struct pr_bookmark b;
	char position[32];
	assert_err(pr_bookmark_open(&b, path, WINDOW, 0, NULL), RT_OK);
	assert_null(pr_bookmark_newest(&b));
	assert_null(pr_bookmark_before(&b));
	for (uint64_t now = 0; now <= 20000; now += 7) {
		snprintf(position, sizeof(position), "p%d", (int)now);
		put(&b, position, now);
		uint64_t before = strtoull(pr_bookmark_before(&b) + 1, NULL, 10);
		assert_true(before == 0 || before + WINDOW <= now);
		assert_true(
			before + WINDOW + WINDOW / 4 >= now); /* not much earlier than need be */
		assert_true(b.count <= PR_BOOKMARK_MARKS);
	}
	pr_bookmark_close(&b);
	assert_err(pr_bookmark_open(&b, path, WINDOW, 9999999, NULL), RT_OK);
	assert_string_equal(pr_bookmark_newest(&b), "p19999");
	/* However long it was away: what was on its way when it died may be lost. */
	uint64_t before = strtoull(pr_bookmark_before(&b) + 1, NULL, 10);
	assert_true(before + WINDOW <= 19999 && before + WINDOW + WINDOW / 4 >= 19999);
	pr_bookmark_close(&b);
}

/* A sender that lives 50 ms and is away for 10 s, again and again: what was sent is announced by
 * each of them until they were there for a whole window. */
static void only_the_time_that_a_process_was_there_counts(void **state)
{
	(void)state;
	struct pr_bookmark b;
	char position[32];
	for (uint64_t now = 0, ran = 0; ran < 10000; ran += 50, now += 10050) {
		assert_err(pr_bookmark_open(&b, path, WINDOW, now, NULL), RT_OK);
		const char *before = pr_bookmark_before(&b);
		uint64_t from = before != NULL ? strtoull(before + 1, NULL, 10) : 0;
		assert_true(from == 0 || (from + WINDOW <= ran && from + 2 * WINDOW >= ran));
		snprintf(position, sizeof(position), "p%d", (int)ran);
		put(&b, position, now + 50);
		pr_bookmark_close(&b);
	}
}

static void the_beginning_is_a_position(void **state)
{
	(void)state;
	struct pr_bookmark b;
	assert_err(pr_bookmark_open(&b, path, WINDOW, 0, NULL), RT_OK);
	put(&b, "", 5);
	pr_bookmark_close(&b);
	assert_err(pr_bookmark_open(&b, path, WINDOW, 0, NULL), RT_OK);
	assert_string_equal(pr_bookmark_newest(&b), "");
	pr_bookmark_close(&b);
}

static void a_file_of_something_else_is_refused(void **state)
{
	(void)state;
	static const char *const texts[] = {"", "hello\n", "troupe-queue 1\n",
		"troupe-queue 2\n5 x\n", "troupe-queue 1\nx y\n", "troupe-queue 1\n5 x",
		"troupe-queue 1\n5\n"};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		struct pr_bookmark b;
		struct rt_errinfo info = {0};
		FILE *file = fopen(path, "w");
		assert_non_null(file);
		fputs(texts[i], file);
		fclose(file);
		assert_err(pr_bookmark_open(&b, path, WINDOW, 0, &info), RT_E_CORRUPT);
		assert_non_null(strstr(info.text, path));
	}
}

static void a_file_that_cannot_be_written_is_an_error(void **state)
{
	(void)state;
	struct pr_bookmark b;
	assert_err(pr_bookmark_open(&b, "/nonexistent/state", WINDOW, 0, NULL), RT_OK);
	assert_err(pr_bookmark_put(&b, "x", 1, 1), RT_E_IO);
	pr_bookmark_close(&b);
}

static void without_a_file_it_is_kept_in_memory(void **state)
{
	(void)state;
	struct pr_bookmark b;
	assert_err(pr_bookmark_open(&b, NULL, WINDOW, 0, NULL), RT_OK);
	put(&b, "x", 1);
	assert_string_equal(pr_bookmark_newest(&b), "x");
	pr_bookmark_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			goes_on_at_the_newest_and_repeats_the_window, remove_file),
		cmocka_unit_test_teardown(
			only_the_time_that_a_process_was_there_counts, remove_file),
		cmocka_unit_test_teardown(the_beginning_is_a_position, remove_file),
		cmocka_unit_test_teardown(a_file_of_something_else_is_refused, remove_file),
		cmocka_unit_test(a_file_that_cannot_be_written_is_an_error),
		cmocka_unit_test(without_a_file_it_is_kept_in_memory),
	};
	return cmocka_run_group_tests_name(
		"sdk/c/queue/bookmark", tests, make_folder, remove_folder);
}
