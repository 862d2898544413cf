/* Threads: one. */
#include <string.h>

#include "cmd/cells.h"
#include "runtime/base/date.h"
#include "tests/support/test.h"

static void then_time(const char *text, int minutes)
{
	uint16_t found = 0;
	bool good = cmd_cell_time(text, &found);
	if (good != (minutes >= 0) || (good && found != minutes)) {
		fail_msg("%s: %d, %u", text, good, found);
	}
}

static void times_may_have_lost_their_zeros(void **state)
{
	(void)state;
	then_time("0700", 420);
	then_time("700", 420);
	then_time("7:00", 420);
	then_time("07:00:00", 420);
	then_time("700.0", 420);
	then_time("0", 0);
	then_time("5", 5);
	then_time("7", 7);
	then_time("2359", 1439);
	static const char *const none[] = {"", "2400", "0760", "7:5", "7:00 PM", "07:00:30",
		"07000", "-700", "0.291666667", "7.000", "7h", "24:00", "123:00"};
	for (size_t i = 0; i < sizeof(none) / sizeof(none[0]); i++) {
		then_time(none[i], -1);
	}
}

static void then_day(const char *text, const char *expected)
{
	int32_t days = 0;
	char found[RT_DATE_CHARS] = "none";
	if (cmd_cell_day(text, &days)) {
		rt_date_print(days, found);
	}
	if (strcmp(found, expected) != 0) {
		fail_msg("\"%s\" is %s, not %s", text, found, expected);
	}
}

static void a_day_that_can_only_be_one_is_read(void **state)
{
	(void)state;
	static const char *const same[] = {"2026-06-01", "2026-6-1", "2026/06/01", "2026.06.01",
		"01.06.2026", "1.6.2026", "1-Jun-26", "01-JUN-2026", "1 jun 2026", "01JUN26",
		"2026-06-01 00:00:00", "2026-06-01T00:00:00.000Z", "01.06.2026 00:00"};
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		then_day(same[i], "2026-06-01");
	}
	then_day("1-Jan-99", "1999-01-01");
}

/* The first of June or the sixth of January; a number that a spreadsheet shows as a date. */
static void a_day_that_could_be_two_is_not_read(void **state)
{
	(void)state;
	static const char *const none[] = {"", "01/06/2026", "1/13/2026", "06-01-2026", "01.06.26",
		"46174", "20260601", "2026-06-31", "2026-06-01 07:00", "2026-06/01", "2026-Jun-01",
		"June 1, 2026", "2026-06", "1 Juni 2026", "01XXX26"};
	for (size_t i = 0; i < sizeof(none) / sizeof(none[0]); i++) {
		then_day(none[i], "none");
	}
}

static void numbers_may_have_a_point_but_no_fraction(void **state)
{
	(void)state;
	uint32_t found = 0;
	assert_true(cmd_cell_whole("0101", &found) && found == 101);
	assert_true(cmd_cell_whole("101.0", &found) && found == 101);
	assert_true(cmd_cell_whole("0", &found) && found == 0);
	assert_true(cmd_cell_whole("1.01E+02", &found) && found == 101);
	assert_true(cmd_cell_whole("3.000000e+01", &found) && found == 30);
	static const char *const none[] = {"", "1.5", "1.000", "1,000", "-1", "+1", "1e3", "x",
		"1.015E+02", "1E+10", "E+1", "1E+1E+1", "1 0", "1234567890", "\xef\xbc\x91"};
	for (size_t i = 0; i < sizeof(none) / sizeof(none[0]); i++) {
		assert_false(cmd_cell_whole(none[i], &found));
	}
}

static void codes_become_capitals(void **state)
{
	(void)state;
	char code[4] = "";
	assert_true(cmd_cell_code("fra", 3, 3, code));
	assert_string_equal(code, "FRA");
	assert_false(cmd_cell_code("fr", 3, 3, code));
	assert_false(cmd_cell_code("fran", 3, 3, code));
	assert_false(cmd_cell_code("f a", 3, 3, code));
	assert_false(cmd_cell_code("f\xc3\xa4", 3, 3, code));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(times_may_have_lost_their_zeros),
		cmocka_unit_test(a_day_that_can_only_be_one_is_read),
		cmocka_unit_test(a_day_that_could_be_two_is_not_read),
		cmocka_unit_test(numbers_may_have_a_point_but_no_fraction),
		cmocka_unit_test(codes_become_capitals),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
