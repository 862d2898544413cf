/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>

#include "cmd/troupe/import/sorter.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define SEED 41u

static const char *directory(void)
{
	const char *set = getenv("TMPDIR"); /* NOLINT(concurrency-mt-unsafe): one thread */
	return set != NULL ? set : "/tmp";
}

/* The keys are 0 to count - 1. Some values are larger than a run. */
static struct rt_bytes value_of(uint32_t key, uint8_t bytes[3000])
{
	const size_t size = key % 97 == 0 ? 3000 : key % 23;
	memset(bytes, (int)(key % 251), size);
	return rt_bytes_of(bytes, size);
}

static void then_sorted(struct tr_sorter *sorter, uint32_t count)
{
	struct rt_errinfo info;
	struct rt_bytes key, value;
	uint8_t bytes[3000];
	assert_err(tr_sorter_rewind(sorter, &info), RT_OK);
	for (uint32_t i = 0; i < count; i++) {
		assert_err(tr_sorter_next(sorter, &key, &value, &info), RT_OK);
		assert_int_equal(__builtin_bswap32((uint32_t)rt_get_le(key.data, 4)), i);
		assert_true(rt_bytes_equal(value, value_of(i, bytes)));
	}
	assert_err(tr_sorter_next(sorter, &key, &value, &info), RT_E_NOTFOUND);
}

static void entries_come_back_in_order_in_each_pass_whatever_the_size_of_runs(void **state)
{
	struct rt_random random;
	struct rt_errinfo info;
	uint32_t keys[600];
	uint8_t key[4], bytes[3000];
	(void)state;
	printf("seed %u\n", SEED);
	rt_random_seed(&random, SEED);
	for (uint32_t round = 0; round < 100; round++) {
		const uint32_t count = round < 3 ? round : rt_random_below(&random, 600);
		struct tr_sorter *sorter = tr_sorter_new(directory(), (size_t)1 << round % 17);
		for (uint32_t i = 0; i < count; i++) {
			const uint32_t other = rt_random_below(&random, i + 1);
			keys[i] = other < i ? keys[other] : i;
			keys[other] = i;
		}
		for (uint32_t i = 0; i < count; i++) {
			rt_put_le(key, __builtin_bswap32(keys[i]), 4);
			assert_err(tr_sorter_add(sorter, rt_bytes_of(key, 4),
					   value_of(keys[i], bytes), &info),
				RT_OK);
		}
		then_sorted(sorter, count);
		then_sorted(sorter, count);
		tr_sorter_free(sorter);
	}
}

static void a_directory_that_cannot_be_written_is_named(void **state)
{
	struct tr_sorter *sorter = tr_sorter_new("/dev/null/none", 1);
	const struct rt_bytes some = rt_bytes_str("some");
	struct rt_errinfo info;
	(void)state;
	assert_err(tr_sorter_add(sorter, some, some, &info), RT_OK);
	assert_err(tr_sorter_add(sorter, some, some, &info), RT_E_IO);
	assert_non_null(strstr(info.text, "/dev/null/none: Not a directory; set TMPDIR"));
	tr_sorter_free(sorter);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(entries_come_back_in_order_in_each_pass_whatever_the_size_of_runs),
		cmocka_unit_test(a_directory_that_cannot_be_written_is_named),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
