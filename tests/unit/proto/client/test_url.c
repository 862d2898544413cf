/* Addresses as people type them, and what a name leads to. */
/* Threads: one. */
#include <string.h>

#include "proto/client/url.h"
#include "tests/support/test.h"

static char url[PR_URL_MAX], why[PR_URL_MAX];

static bool read_it(const char *text)
{
	return pr_url_read(rt_bytes_str(text), url, why, sizeof(why));
}

static void reads_what_stands_around_an_address_as_nothing(void **state)
{
	static const char *const same[] = {"tcp://127.0.0.1:7470", "tcp://127.0.0.1:7470\r",
		" tcp://127.0.0.1:7470 \n", "\"tcp://127.0.0.1:7470\"",
		"'tcp://127.0.0.1:7470'\r\n", "TCP://127.0.0.1:7470/", "127.0.0.1:7470",
		"\xef\xbb\xbftcp://127.0.0.1:7470\xc2\xa0"};
	static const char *const others[] = {"ipc:///tmp/a b", "ws://localhost:80/x",
		"tcp://[::1]:7470", "tcp4://a:1", "inproc://x"};
	(void)state;
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		assert_true(read_it(same[i]));
		assert_string_equal(url, "tcp://127.0.0.1:7470");
	}
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
		assert_true(read_it(others[i]));
		assert_string_equal(url, others[i]);
	}
}

static void says_how_to_write_what_cannot_be_meant(void **state)
{
	static const char *const wrong[][2] = {{" ", "a URL is empty"},
		{"localhost", "is not a URL such as"}, {"http://127.0.0.1:7480", "for browsers"},
		{"HTTPS://a", "for browsers"},
		{"tcp://::1:7470", "must be in brackets: tcp://[::1]:7470"},
		{"tcp://[::1]", "the port is missing"}, {"tcp://a", "the port is missing"},
		{"tcp://a:1,tcp://b:2", "expected one address"},
		{"tcp://a:", "\"\" is not a valid port"},
		{"tcp://a:70000", "\"70000\" is not a valid port"},
		{"tcp://a:7470 # n1", "expected one address"}};
	(void)state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		assert_false(read_it(wrong[i][0]));
		assert_non_null(strstr(why, wrong[i][1]));
	}
}

static void a_number_has_no_other_addresses(void **state)
{
	static const char *const numbers[] = {"tcp://127.0.0.1:1", "tcp://[::1]:1", "tcp://*:1",
		"tcp://:1", "ipc:///tmp/a:1", "ws://localhost:1/x"};
	char others[PR_ADDRESSES_MAX][PR_URL_MAX];
	(void)state;
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
		assert_int_equal(pr_url_addresses(numbers[i], others), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_what_stands_around_an_address_as_nothing),
		cmocka_unit_test(says_how_to_write_what_cannot_be_meant),
		cmocka_unit_test(a_number_has_no_other_addresses),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
