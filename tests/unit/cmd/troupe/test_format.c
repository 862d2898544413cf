/* Sizes as troupe prints them. */
#include "cmd/troupe/format.h"
#include "tests/support/test.h"

static void a_size_gets_the_unit_that_keeps_it_below_1024(void **state)
{
	(void)state;
	assert_string_equal(tr_format_bytes(0).text, "0 B");
	assert_string_equal(tr_format_bytes(1023).text, "1023 B");
	assert_string_equal(tr_format_bytes(1536).text, "1.5 KiB");
	assert_string_equal(tr_format_bytes((1 << 20) - 1).text, "1.0 MiB");
	assert_string_equal(tr_format_bytes(UINT64_MAX).text, "16.0 EiB");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_size_gets_the_unit_that_keeps_it_below_1024),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
