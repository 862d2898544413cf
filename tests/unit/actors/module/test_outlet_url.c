/* Threads: one. */
#include <stdio.h>
#include <string.h>

#include "actors/module/outlet_url.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define SEED 41u

static void brokers_get_the_default_port_and_lower_case(void **state)
{
	struct ac_outlet_url url;
	(void)state;
	assert_int_equal(
		ac_outlet_url_read(
			"Kafka+SSL://B1.Example, [::1],10.0.0.1:19092,/My.topic-1", &url, NULL),
		RT_OK);
	assert_int_equal(url.host_count, 3);
	assert_string_equal(url.hosts[0], "b1.example:9092");
	assert_string_equal(url.hosts[1], "[::1]:9092");
	assert_string_equal(url.hosts[2], "10.0.0.1:19092");
	assert_string_equal(url.topic, "My.topic-1");
	assert_true(url.tls);
}

static void a_webhook_has_one_host_and_no_topic(void **state)
{
	struct ac_outlet_url url;
	(void)state;
	assert_int_equal(ac_outlet_url_read("https://hooks.example/a,b?c", &url, NULL), RT_OK);
	assert_int_equal(url.host_count, 1);
	assert_string_equal(url.hosts[0], "hooks.example:443");
	assert_string_equal(url.topic, "");
}

/* Prints an accepted URL from its parts, which must then read as the same parts. */
static void a_random_url_is_rejected_or_means_what_its_parts_say(void **state)
{
	static const char *const pieces[] = {"b", "b", "B.x", ",", ",", ":", ":1", ":65536", "/",
		"/t", "[::1]", "[", "]", "@", " ", ".", "?", "\xc3\xa9",
		"a-very-long-label-of-a-host-or-a-topic-that-soon-exceeds-each-limit-0123456789"};
	struct rt_random random;
	uint32_t accepted = 0;
	(void)state;
	rt_random_seed(&random, SEED);
	for (uint32_t round = 0; round < 20000; round++) {
		char text[4096] = "kafka://", again[4096] = "kafka://";
		struct ac_outlet_url url, same;
		size_t size = strlen(text);
		for (uint32_t left = 1 + rt_random_below(&random, round % 8 == 0 ? 40 : 6);
			left > 0; left--) {
			size += (size_t)snprintf(text + size, sizeof(text) - size, "%s",
				pieces[rt_random_below(
					&random, sizeof(pieces) / sizeof(pieces[0]))]);
		}
		if (ac_outlet_url_read(text, &url, NULL) != RT_OK) {
			continue;
		}
		accepted++;
		assert_string_equal(url.topic, strchr(text + strlen("kafka://"), '/') + 1);
		size = strlen(again);
		for (uint32_t i = 0; i < url.host_count; i++) {
			size += (size_t)snprintf(
				again + size, sizeof(again) - size, "%s,", url.hosts[i]);
		}
		snprintf(again + size, sizeof(again) - size, "/%s", url.topic);
		assert_int_equal(ac_outlet_url_read(again, &same, NULL), RT_OK);
		assert_memory_equal(url.hosts, same.hosts, sizeof(url.hosts));
	}
	assert_true(accepted > 100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(brokers_get_the_default_port_and_lower_case),
		cmocka_unit_test(a_webhook_has_one_host_and_no_topic),
		cmocka_unit_test(a_random_url_is_rejected_or_means_what_its_parts_say),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
