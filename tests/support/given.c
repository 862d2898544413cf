#include "tests/support/given.h"

static void fail_case(const char *file, int line, const char *text)
{
	print_error("%s\n", text);
	_fail(file, line);
}

__attribute__((constructor)) static void fail_cases(void)
{
	troupe_test_on_failure(fail_case);
}
