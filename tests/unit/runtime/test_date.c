/* Threads: one. */
#include "runtime/base/date.h"
#include "tests/support/test.h"

/* Every day of the years 0 to 9999, by adding one to the day before. */
static void days_follow_each_other(void **state)
{
	(void)state;
	static const int lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
	int32_t expected = -719528; /* 0000-01-01 */
	for (int year = 0; year <= 9999; year++) {
		bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
		for (int month = 1; month <= 12; month++) {
			int length = lengths[month - 1] + (month == 2 && leap);
			for (int day = 1; day <= length; day++, expected++) {
				int32_t days;
				assert_true(
					rt_date_days((struct rt_date){year, month, day}, &days));
				assert_int_equal(days, expected);
				struct rt_date back = rt_date_of(days);
				assert_true(back.year == year && back.month == month &&
					    back.day == day);
			}
			int32_t days = 42;
			assert_false(
				rt_date_days((struct rt_date){year, month, length + 1}, &days));
			assert_int_equal(days, 42);
		}
	}
}

static void knows_weekdays(void **state)
{
	(void)state;
	assert_int_equal(rt_date_weekday(0), 4); /* 1970-01-01 was a Thursday */
	assert_int_equal(rt_date_weekday(3), 7);
	assert_int_equal(rt_date_weekday(4), 1);
	assert_int_equal(rt_date_weekday(-1), 3);
	assert_int_equal(rt_date_weekday(-4), 7);
}

static void reads_what_it_prints(void **state)
{
	(void)state;
	for (int32_t days = -719528; days < 2932897; days += 1009) {
		char text[RT_DATE_CHARS];
		int32_t back;
		rt_date_print(days, text);
		assert_true(rt_date_parse(text, &back));
		assert_int_equal(back, days);
	}
	char text[RT_DATE_CHARS];
	rt_date_print(20605, text);
	assert_string_equal(text, "2026-06-01");
}

static void refuses_what_is_no_date(void **state)
{
	(void)state;
	static const char *const bad[] = {"", "2026", "2026-1-1", "2026-02-30", "2026-13-01",
		"2026/01/01", "20260101", "2026-01-0", "2026-00-01", "-026-01-01"};
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		int32_t days = 42;
		assert_false(rt_date_parse(bad[i], &days));
		assert_int_equal(days, 42);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(days_follow_each_other),
		cmocka_unit_test(knows_weekdays),
		cmocka_unit_test(reads_what_it_prints),
		cmocka_unit_test(refuses_what_is_no_date),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
