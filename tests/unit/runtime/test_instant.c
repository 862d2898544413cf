/* Threads: one. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "runtime/base/instant.h"
#include "tests/support/test.h"

static uint64_t parsed(const char *text)
{
	uint64_t ms = 42;
	assert_true(rt_instant_parse(text, &ms));
	return ms;
}

static void reads_what_rfc_3339_allows(void **state)
{
	(void)state;
	assert_int_equal(parsed("1970-01-01T00:00:00Z"), 0);
	assert_int_equal(parsed("2026-11-29T12:00:00Z"), 1795953600000);
	assert_int_equal(parsed("2026-11-29t12:00:00z"), 1795953600000);
	assert_int_equal(parsed("2026-11-29 12:00:00.5Z"), 1795953600500);
	assert_int_equal(parsed("2026-11-29T12:00:00.123987Z"), 1795953600123);
	assert_int_equal(parsed("2026-11-29T13:30:00+01:30"), 1795953600000);
	assert_int_equal(parsed("2026-11-28T22:00:00-14:00"), 1795953600000);
	assert_int_equal(parsed("2024-02-29T23:59:59.999Z"), 1709251199999);
	assert_int_equal(parsed("2016-12-31T23:59:60Z"), 1483228799999);
	assert_int_equal(parsed("9999-12-31T23:59:59.999Z"), 253402300799999);
}

static void refuses_what_is_no_time(void **state)
{
	(void)state;
	static const char *const bad[] = {"", "now", "yesterday", "2026-11-29", "12:00:00Z",
		"2026-11-29T12:00:00", "2026-11-29T12:00Z", "2026-13-01T00:00:00Z",
		"2026-00-01T00:00:00Z", "2026-02-30T00:00:00Z", "2025-02-29T00:00:00Z",
		"2026-01-00T00:00:00Z", "2026-01-32T00:00:00Z", "2026-11-29T24:00:00Z",
		"2026-11-29T12:60:00Z", "2026-11-29T12:00:61Z", "2026-11-29T12:00:00.Z",
		"2026-11-29T12:00:00Z ", "2026-11-29T12:00:00+0100", "2026-11-29T12:00:00+24:00",
		"2026-11-29T12:00:00+01:60", "1969-12-31T23:59:59Z", "1970-01-01T00:30:00+01:00",
		"9999-12-31T23:59:59-01:00", "-2026-11-29T12:00:00Z", "26-11-29T12:00:00Z",
		"2026-1-29T12:00:00Z", "0000-01-01T00:00:00Z"};
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		uint64_t ms = 42;
		if (rt_instant_parse(bad[i], &ms)) {
			fail_msg("\"%s\" was read as %llu", bad[i], (unsigned long long)ms);
		}
		assert_int_equal(ms, 42);
	}
}

/* Against the C library, over all days. */
static void what_is_printed_is_read_and_is_what_the_calendar_says(void **state)
{
	(void)state;
	uint64_t step = UINT64_C(86400000) - 1763668;
	for (uint64_t ms = 0; ms <= UINT64_C(253402300799999); ms += step) {
		char ours[RT_INSTANT_CHARS];
		char theirs[64];
		time_t seconds = (time_t)(ms / 1000);
		struct tm date;
		rt_instant_print(ms, ours);
		assert_non_null(gmtime_r(&seconds, &date));
		size_t size = strftime(theirs, sizeof(theirs), "%Y-%m-%dT%H:%M:%S", &date);
		assert_memory_equal(ours, theirs, size);
		assert_int_equal(parsed(ours), ms);
	}
	char last[RT_INSTANT_CHARS];
	rt_instant_print(UINT64_MAX, last);
	assert_string_equal(last, "9999-12-31T23:59:59.999Z");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_what_rfc_3339_allows),
		cmocka_unit_test(refuses_what_is_no_time),
		cmocka_unit_test(what_is_printed_is_read_and_is_what_the_calendar_says),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
