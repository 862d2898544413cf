/* Threads: one. */
#include <string.h>

#include "runtime/base/shell.h"
#include "tests/support/test.h"

static void a_shell_reads_every_word_back(void **state)
{
	const char *const cases[][2] = {{"/var/lib/troupe", "/var/lib/troupe"}, {"", "''"},
		{"a b;$(c)", "'a b;$(c)'"}, {"it's", "'it'\\''s'"}, {"--a=b", "--a=b"},
		{"=ls", "'=ls'"}, {"~", "'~'"}, {"a\n'\\\033", "$'a\\012\\047\\134\\033'"}};
	static char large[2 * RT_SHELL_WORD_BYTES];
	struct rt_shell_word word;
	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		rt_shell_quote(cases[i][0], &word);
		assert_string_equal(word.text, cases[i][1]);
	}
	memset(large, '\'', sizeof(large) - 1);
	rt_shell_quote(large, &word);
	assert_true(strlen(word.text) < RT_SHELL_WORD_BYTES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_shell_reads_every_word_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
