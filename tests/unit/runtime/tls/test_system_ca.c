/* Where the machine's CA certificates are looked for. */
/* Threads: one. */
#include <stdlib.h>

#include "runtime/tls/system_ca.h"
#include "tests/support/test.h"

static void the_default_of_the_library_comes_first(void **state)
{
	(void)state;
	setenv("SSL_CERT_FILE", "/dev/zero", 1);
	assert_string_equal(rt_system_ca_file("/dev/null"), "/dev/null");
	assert_null(rt_system_ca_file(NULL));
}

static void a_default_of_another_distribution_is_replaced(void **state)
{
	(void)state;
	setenv("SSL_CERT_FILE", "/dev/zero", 1);
	assert_string_equal(rt_system_ca_file("/no/such/ca.crt"), "/dev/zero");
	setenv("SSL_CERT_FILE", "/no/such/file", 1);
	assert_string_not_equal(rt_system_ca_file("/no/such/ca.crt"), "/no/such/file");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_default_of_the_library_comes_first),
		cmocka_unit_test(a_default_of_another_distribution_is_replaced),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
