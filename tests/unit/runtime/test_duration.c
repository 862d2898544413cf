/* Threads: one. */
#include "runtime/base/duration.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define DAY_MS UINT64_C(86400000)

static const struct rt_duration_limits millis = {
	.unit = RT_UNIT_MS, .bare = RT_UNIT_S, .min = 1, .max = 36500 * DAY_MS};
static struct rt_errinfo info;

static uint64_t parsed(const char *text, const struct rt_duration_limits *limits)
{
	uint64_t value = 0;
	if (rt_duration_parse(rt_bytes_str(text), limits, &value, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
	return value;
}

static void refused(const char *text, const struct rt_duration_limits *limits, const char *why)
{
	uint64_t value = 7;
	assert_err(rt_duration_parse(rt_bytes_str(text), limits, &value, &info), RT_E_INVAL);
	assert_int_equal(value, 7);
	if (strstr(info.text, why) == NULL) {
		fail_msg("\"%s\" lacks \"%s\"", info.text, why);
	}
}

static void reads_what_people_type(void **state)
{
	static const struct {
		const char *text;
		uint64_t ms;
	} good[] = {{"5", 5000}, {"0.1", 100}, {".5s", 500}, {"250MS", 250}, {"0.001s", 1},
		{"1.5H", 5400000}, {"1h30m", 5400000}, {"30m 1h", 5400000},
		{"1 hour 30 Min", 5400000}, {" 90\u00a0Days\r", 90 * DAY_MS}, {"2w", 14 * DAY_MS},
		{"6 Months", 180 * DAY_MS}, {"100y", 36500 * DAY_MS}, {"010s", 10000},
		{"000000000000000000000000001s", 1000}};
	(void)state;
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		assert_int_equal(parsed(good[i].text, &millis), good[i].ms);
	}
}

static void refuses_what_has_two_readings_or_none(void **state)
{
	static const char *const malformed[] = {"", "s", ".", "-5s", "+5s", "\u22125s", "1,5s",
		"1 000s", "1h30", "1:30", "5ss", "5s,", "1e3s", "0x10", "1.2.3s", "PT5S", "inf",
		"5us", "1m-5s"};
	(void)state;
	for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++) {
		refused(malformed[i], &millis, "expected a duration such as");
	}
	refused("5M", &millis, "min or months");
	refused("1h5M", &millis, "min or months");
	refused("1.500d", &millis, "thousands");
	refused("90", &rt_duration_long_ms, "with its unit");
	refused("0s", &millis, "at least 1ms");
	refused("1.5ms", &millis, "a multiple of 1ms");
}

/* Each of these is a small number modulo 2^64, in its own unit or in nanoseconds. */
static void an_overflow_does_not_wrap(void **state)
{
	(void)state;
	refused("18446744073709551617s", &millis, "at most 100y");
	refused("18446744074s", &millis, "at most 100y");
	refused("300y300y", &millis, "at most 100y");
}

static void a_bare_float_is_rounded_where_that_is_allowed(void **state)
{
	const struct rt_duration_limits timeout = {
		.unit = RT_UNIT_MS, .bare = RT_UNIT_S, .min = 1, .max = 600000, .bare_float = true};
	(void)state;
	assert_int_equal(parsed("2.3333333", &timeout), 2333);
	assert_int_equal(parsed("1e-05", &timeout), 1);
	assert_int_equal(parsed("1e2", &timeout), 100000);
	assert_int_equal(parsed("1.500s", &timeout), 1500); /* 1500s would be out of range */
	refused("2.3333333s", &timeout, "a multiple of 1ms");
	refused("1e999", &timeout, "at most 10m");
	refused("0", &timeout, "at least 1ms");
}

static void what_is_formatted_is_parsed_to_the_same(void **state)
{
	static const uint64_t factors[] = {1, 1000, 60000, 3600000, DAY_MS};
	char text[RT_DURATION_CHARS];
	uint64_t seed = 1;
	(void)state;
	for (int i = 0; i < 5000; i++) {
		const uint64_t ms = (1 + rt_random_splitmix(&seed) % 36500) * factors[i % 5];
		assert_int_equal(parsed(rt_duration_format(ms, RT_UNIT_MS, text), &millis), ms);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_what_people_type),
		cmocka_unit_test(refuses_what_has_two_readings_or_none),
		cmocka_unit_test(an_overflow_does_not_wrap),
		cmocka_unit_test(a_bare_float_is_rounded_where_that_is_allowed),
		cmocka_unit_test(what_is_formatted_is_parsed_to_the_same),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
