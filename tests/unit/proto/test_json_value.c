/* Threads: one. */
#include <stdio.h>

#include "proto/json_value.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

/* A line end behind it sends the same value the slow way, through jansson. True: it is an object. */
static bool both_ways_agree(const char *json, size_t size)
{
	uint8_t *exact = memcpy(malloc(size), json, size);
	uint8_t *slow = memcpy(malloc(size + 1), json, size);
	slow[size] = '\n';
	struct rt_bytes texts[] = {rt_bytes_of(exact, size), rt_bytes_of(slow, size + 1)};
	uint64_t hashes[2];
	rt_err err = pr_json_take_object(NULL, &(struct rt_bytes){exact, size}, &hashes[0], NULL);
	assert_err(pr_json_take_object(NULL, &(struct rt_bytes){slow, size + 1}, &hashes[1], NULL),
		err);
	if (err == RT_OK) {
		assert_int_equal(hashes[0], hashes[1]);
	}
	rt_err line = pr_json_make_line(&texts[0], NULL);
	assert_err(pr_json_make_line(&texts[1], NULL), line);
	assert_true(line != RT_OK || rt_bytes_equal(texts[0], texts[1]));
	free(exact);
	free(slow);
	return err == RT_OK;
}

static void plain_text_is_judged_and_hashed_as_jansson_does(void **unused)
{
	(void)unused;
	static const char whole[] = "{\"a\":-10,\"b\": [1.50,0,true,{},[],999999999999999999],"
				    "\"c\":{\"a\":null,\"b\":false,\"\":\"z\xc3\xa9\"},\"d\":-0.0,"
				    "\"e\":\"a text of several words of eight bytes\"}";
	static const char bytes[] = "{}[]\",:.- \t\\019eabn\xc3\xa9"; /* and NUL */
	struct rt_random random;
	uint32_t good = 0;
	rt_random_seed(&random, 1);
	for (int round = 0; round < 20000; round++) {
		char text[sizeof(whole) + 2];
		uint32_t size = sizeof(whole) - 1;
		memcpy(text, whole, size);
		for (int edit = 0; edit <= round % 2; edit++) {
			uint32_t at = rt_random_below(&random, size),
				 how = rt_random_below(&random, 3);
			memmove(text + at + how, text + at + 1, size - at - 1);
			size = size + how - 1;
			if (how > 0) {
				text[at + how - 1] = bytes[rt_random_below(&random, sizeof(bytes))];
			}
		}
		good += both_ways_agree(
			text, round % 20 == 0 ? 2 + rt_random_below(&random, size - 1) : size);
	}
	assert_in_range(good, 1000, 10000);
}

static void wide_objects_pass_and_deep_ones_do_not(void **unused)
{
	(void)unused;
	char text[1000];
	for (int count = 30; count < 35; count++) {
		int size = 0;
		for (int i = 0; i < count; i++) {
			size += sprintf(text + size, "%c\"%d\":0", i == 0 ? '{' : ',', i);
		}
		text[size++] = '}';
		assert_true(both_ways_agree(text, (size_t)size));
		size = 0;
		for (int i = 0; i <= 2 * count; i++) {
			size += sprintf(text + size, "%s",
				i < count    ? "{\"a\":"
				: i == count ? "0"
					     : "}");
		}
		assert_int_equal(both_ways_agree(text, (size_t)size), count <= 32);
	}
}

static void a_large_float_may_be_written_in_plain_digits(void **unused)
{
	(void)unused;
	struct rt_bytes digits = rt_bytes_str("{\"n\":1,\"v\":100000000000000000000}");
	struct rt_bytes exponent = rt_bytes_str("{\"n\":1,\"v\":1e20}");
	uint64_t hashes[2];
	assert_err(pr_json_take_object(NULL, &digits, &hashes[0], NULL), RT_OK);
	assert_err(pr_json_take_object(NULL, &exponent, &hashes[1], NULL), RT_OK);
	assert_int_equal(hashes[0], hashes[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(plain_text_is_judged_and_hashed_as_jansson_does),
		cmocka_unit_test(wide_objects_pass_and_deep_ones_do_not),
		cmocka_unit_test(a_large_float_may_be_written_in_plain_digits),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
