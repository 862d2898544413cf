/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/shard_offsets.h"
#include "tests/support/test.h"

static const char *wrong(const char *text)
{
	struct pr_shard_offsets places;
	return pr_shard_offsets_parse(rt_bytes_str(text), 64, &places);
}

static void assert_written(const char *text, const char *expected)
{
	struct pr_shard_offsets places;
	char out[PR_SHARD_OFFSETS_BYTES + 1];
	assert_null(pr_shard_offsets_parse(rt_bytes_str(text), 64, &places));
	out[pr_shard_offsets_print(&places, out)] = '\0';
	assert_string_equal(out, expected);
}

static void a_list_is_written_in_order_of_the_shards(void **state)
{
	(void)state;
	assert_written("3:17", "3:17");
	assert_written("8:2,3:17,63:4611686018427387904", "3:17,8:2,63:4611686018427387904");
	assert_written("007:0009", "7:9");
}

static void a_feed_token_is_written_as_a_list(void **state)
{
	(void)state;
	assert_written("f1.", "");
	assert_written("f1.1f", "0:31");
	assert_written("f1...a..ff", "2:10,4:255");
	assert_written("f1....", "");
	assert_written("f2.a-0000ff..ff-abcdef", "0:10,2:255");
}

static void offset_0_says_nothing(void **state)
{
	(void)state;
	assert_written("3:0,4:1", "4:1");
	assert_written("3:0", "");
}

static void refuses_what_is_no_position(void **state)
{
	(void)state;
	static const char *const bad[] = {"", "3", "3:", ":3", "3:1,", ",3:1", "3:1 ", " 3:1",
		"3:-1", "3:1;4:1", "4294967296:1", "3:4611686018427387905", "f1.g", "f1.A", "f3.1",
		"f1", "end", "3:18446744073709551617", "f1.4000000000000001",
		"f1.40000000000000000", "f1.fffffffffffffffffff", "0x3:1"};
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		const char *why = wrong(bad[i]);
		assert_non_null(why);
		assert_non_null(strstr(why, "needs a feed's position"));
	}
}

static void refuses_a_shard_twice_or_one_that_is_not_there(void **state)
{
	(void)state;
	assert_non_null(strstr(wrong("3:1,3:2"), "twice"));
	assert_non_null(strstr(wrong("4:1,3:1,4:2"), "twice"));
	assert_non_null(strstr(wrong("64:1"), "does not exist"));
	char token[3 + 64 + 2] = "f1.";
	memset(token + 3, '.', 64);
	token[67] = '1';
	assert_non_null(strstr(wrong(token), "does not exist"));
}

static void refuses_more_than_64_shards_and_more_than_a_kibibyte(void **state)
{
	(void)state;
	struct pr_shard_offsets places;
	char text[4096];
	char out[PR_SHARD_OFFSETS_BYTES];
	size_t size = 0;
	for (unsigned i = 0; i < 64; i++) {
		size += (size_t)sprintf(text + size, "%s%u:123456789012", i > 0 ? "," : "", i);
	}
	assert_null(pr_shard_offsets_parse(rt_bytes_of(text, size), 100, &places));
	assert_int_equal(places.count, 64);
	assert_int_equal(pr_shard_offsets_print(&places, out), size);
	size += (size_t)sprintf(text + size, ",99:1");
	assert_non_null(
		strstr(pr_shard_offsets_parse(rt_bytes_of(text, size), 100, &places), "64"));
	size = 0;
	for (unsigned i = 0; i < 64; i++) {
		size += (size_t)sprintf(
			text + size, "%s%u:1234567890123456", i > 0 ? "," : "", i + 1000);
	}
	assert_non_null(
		strstr(pr_shard_offsets_parse(rt_bytes_of(text, size), 2000, &places), "1024"));
	char *dots = malloc(PR_SHARD_OFFSETS_READ_BYTES + 1);
	assert_non_null(dots);
	memset(dots, '.', PR_SHARD_OFFSETS_READ_BYTES + 1);
	memcpy(dots, "f1.", 3);
	struct rt_bytes most = rt_bytes_of(dots, PR_SHARD_OFFSETS_READ_BYTES);
	assert_null(pr_shard_offsets_parse(most, 65536, &places));
	most.size++;
	assert_non_null(strstr(pr_shard_offsets_parse(most, 65536, &places), "32768"));
	free(dots);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_list_is_written_in_order_of_the_shards),
		cmocka_unit_test(a_feed_token_is_written_as_a_list),
		cmocka_unit_test(offset_0_says_nothing),
		cmocka_unit_test(refuses_what_is_no_position),
		cmocka_unit_test(refuses_a_shard_twice_or_one_that_is_not_there),
		cmocka_unit_test(refuses_more_than_64_shards_and_more_than_a_kibibyte),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
