/* Threads: one. */
#include "runtime/base/suggest.h"
#include "tests/support/test.h"

static const char *const words[] = {
	"send", "query", "events", "state", "feed", "types", "describe", "status", "verify", NULL};

static void finds_a_slip_of_the_finger(void **state)
{
	(void)state;
	assert_string_equal(rt_suggest("sned", words), "send");
	assert_string_equal(rt_suggest("evnets", words), "events");
	assert_string_equal(rt_suggest("Query", words), "query");
	assert_string_equal(rt_suggest("descibe", words), "describe");
	assert_string_equal(rt_suggest("stat", words), "state");
	assert_string_equal(rt_suggest("verfiy", words), "verify");
}

static void is_silent_about_something_else(void **state)
{
	(void)state;
	assert_null(rt_suggest("bananas", words));
	assert_null(rt_suggest("x", words));
	assert_null(rt_suggest("", words));
	char endless[200];
	for (size_t i = 0; i < sizeof(endless) - 1; i++) {
		endless[i] = 'a';
	}
	endless[sizeof(endless) - 1] = '\0';
	assert_null(rt_suggest(endless, words));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_a_slip_of_the_finger),
		cmocka_unit_test(is_silent_about_something_else),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
