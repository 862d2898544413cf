/* Names and files of zones; test_rule.c has the times that follow from them. */
/* Threads: one. */
#include <stdio.h>

#include "runtime/base/instant.h"
#include "runtime/base/random.h"
#include "runtime/calendar/zone.h"
#include "tests/support/test.h"

#define ZONES       "tests/fixtures/zones"
#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

struct file {
	uint8_t data[4096];
	size_t size;
};

static struct file berlin(const char *folder)
{
	char path[128];
	struct file file;
	snprintf(path, sizeof(path), "%s/Europe/Berlin", folder);
	FILE *stream = fopen(path, "rb");
	assert_non_null(stream);
	file.size = fread(file.data, 1, sizeof(file.data), stream);
	fclose(stream);
	return file;
}

static int64_t instant_s(const char *text)
{
	uint64_t ms = 0;
	assert_true(rt_instant_parse(text, &ms));
	return (int64_t)(ms / 1000);
}

static void expect_name(const char *folder, const char *name, rt_err expected, const char *says)
{
	struct rt_zone zone;
	struct rt_errinfo info = {0};
	setenv("TZDIR", folder, 1);
	const rt_err err = rt_zone_init(&zone, name, &info);
	if (err != expected || strstr(err == RT_OK ? zone.name : info.text, says) == NULL) {
		fail_msg("\"%s\": %s: %s", name, rt_err_name(err), info.text);
	}
	rt_zone_done(&zone);
}

static void a_name_is_found_in_any_letter_case(void **state)
{
	(void)state;
	expect_name(ZONES, "aUSTRALIA/lord_howe", RT_OK, "Australia/Lord_Howe");
	expect_name(ZONES "/none", "utc", RT_OK, "UTC");
	expect_name(ZONES "/none", "Europe/Berlin", RT_E_NOTFOUND, "tzdata");
	expect_name(ZONES, "Europe", RT_E_NOTFOUND, "no such zone");
	expect_name(ZONES, "Europe/Ber", RT_E_NOTFOUND, "no such zone");
	expect_name(ZONES, "Europe/Berlin/Mitte", RT_E_NOTFOUND, "no such zone");
}

/* Each of these is the path of a good file. */
static void no_name_leads_out_of_the_folder(void **state)
{
	(void)state;
	expect_name(ZONES "/fat", "../Europe/Dublin", RT_E_INVAL, "../Europe/Dublin");
	expect_name(ZONES "/fat", "Europe/../../Europe/Dublin", RT_E_INVAL, "a name such as");
	expect_name(ZONES, "/Europe/Dublin", RT_E_INVAL, "a name such as");
	expect_name(ZONES, "Europe//Dublin", RT_E_INVAL, "a name such as");
}

static void zones_that_would_mislead_are_refused(void **state)
{
	(void)state;
	expect_name(ZONES, "Right/Europe/Berlin", RT_E_INVAL, "leap seconds");
	expect_name(ZONES, "Leaps", RT_E_VERSION, "leap seconds");
	expect_name(ZONES, "localtime", RT_E_INVAL, "the same on all nodes");
}

static void the_last_line_is_read_in_all_forms_of_posix(void **state)
{
	static const struct {
		const char *line, *begin, *end;
		int32_t offset_s;
	} periods[] = {
		{"AAA0BBB,J60/0,J59/0", "2028-03-01T00:00:00Z", "2029-02-27T23:00:00Z", 3600},
		{"AAA0BBB,59/0,365/0", "2028-02-29T00:00:00Z", "2028-12-30T23:00:00Z", 3600},
		{"<+00>+0<+0230>-2:30:15,M2.5.2/1:02:03,M12.5.5/-167", "2028-02-29T01:02:03Z",
			"2028-12-21T22:29:45Z", 9015},
		{"AAA0BBB,M12.5.0/167,M6.1.0", "2029-01-06T23:00:00Z", "2029-06-03T01:00:00Z",
			3600},
		/* Summer time all year. */
		{"EST5EDT,0/0,J365/25", "2028-01-01T05:00:00Z", "2029-01-01T05:00:00Z", -14400},
		{"XXX3EDT4,0/0,J365/23", "2028-01-01T03:00:00Z", "2029-01-01T03:00:00Z", -14400},
	};
	static const char *const bad[] = {"", "CET", "C-1", "<CET-1", "CET-25", "CET-1:60",
		"CET-1CEST", "CET-1CEST,M3.5.0", "CET-1CEST,M13.5.0,M10.5.0",
		"CET-1CEST,M3.6.0,M10.5.0", "CET-1CEST,M3.5.7,M10.5.0", "CET-1CEST,J0,J9",
		"CET-1CEST,1,366", "CET-1CEST,1,9/168", "CET-1CEST,1,9 "};
	struct rt_posix_tz seasons;
	(void)state;
	for (size_t i = 0; i < COUNT(periods); i++) {
		const int64_t begin_s = instant_s(periods[i].begin),
			      end_s = instant_s(periods[i].end);
		assert_true(rt_posix_tz_read(rt_bytes_str(periods[i].line), &seasons));
		for (int last = 0; last < 2; last++) {
			const struct rt_period period =
				rt_posix_tz_at(&seasons, last ? end_s - 1 : begin_s);
			assert_int_equal(period.begin_s, begin_s);
			assert_int_equal(period.end_s, end_s);
			assert_int_equal(period.offset_s, periods[i].offset_s);
		}
	}
	for (size_t i = 0; i < COUNT(bad); i++) {
		assert_false(rt_posix_tz_read(rt_bytes_str(bad[i]), &seasons));
	}
}

static void a_file_that_is_cut_anywhere_is_refused(void **state)
{
	const struct file file = berlin(ZONES "/fat");
	struct rt_tzif tzif;
	(void)state;
	for (size_t size = 0; size < file.size; size++) {
		assert_err(rt_tzif_read(rt_bytes_of(file.data, size), &tzif, NULL), RT_E_CORRUPT);
	}
	assert_err(rt_tzif_read(rt_bytes_of(file.data, file.size), &tzif, NULL), RT_OK);
}

static void a_file_that_contradicts_itself_is_refused(void **state)
{
	struct file file = berlin(ZONES);
	const struct rt_bytes bytes = rt_bytes_of(file.data, file.size);
	const uint8_t *line = bytes.data + bytes.size - strlen("CET-1CEST,M3.5.0,M10.5.0/3\n");
	struct rt_tzif tzif;
	struct rt_errinfo info;
	(void)state;
	assert_err(rt_tzif_read(bytes, &tzif, &info), RT_OK);
	const struct {
		const uint8_t *at;
		uint8_t value;
		const char *says;
	} faults[] = {
		{bytes.data, 'X', "header"},
		{bytes.data + 4, 0, "version 1"},
		{tzif.times - 12, 0xff, "shorter"},
		{tzif.times + 8 * 30 + 3, 1, "order"},
		{tzif.type_indexes + 30, 200, "a missing local time type"},
		{tzif.types + 1, 2, "out of range"},
		{line + 4, '2', "contradicts"},
		{line + 11, '0', "not a POSIX TZ rule"},
		{line, '\n', "after its last transition"},
	};
	for (size_t i = 0; i < COUNT(faults); i++) {
		uint8_t *at = file.data + (faults[i].at - bytes.data);
		const uint8_t before = *at;
		*at = faults[i].value;
		assert_int_not_equal(rt_tzif_read(bytes, &tzif, &info), RT_OK);
		assert_non_null(strstr(info.text, faults[i].says));
		*at = before;
	}
}

/* In memory of its exact size, so that a sanitizer sees a read beyond it. */
static void whatever_file_is_accepted_has_periods_that_go_forward(void **state)
{
	const struct file file = berlin(ZONES);
	uint8_t *copy = malloc(file.size);
	struct rt_random random;
	size_t accepted = 0;
	(void)state;
	rt_random_seed(&random, 1);
	for (size_t i = 0; i < 10000; i++) {
		struct rt_tzif tzif;
		memcpy(copy, file.data, file.size);
		for (size_t k = 0; k <= i % 3; k++) {
			copy[rt_random_below(&random, (uint32_t)file.size)] ^=
				(uint8_t)(1u << rt_random_below(&random, 8));
		}
		if (rt_tzif_read(rt_bytes_of(copy, file.size), &tzif, NULL) != RT_OK) {
			continue;
		}
		for (int64_t time_s = 0; time_s < 1000000000;) {
			const struct rt_period period = rt_tzif_at(&tzif, time_s);
			assert_true(period.begin_s <= time_s && time_s < period.end_s);
			assert_true(abs(period.offset_s) <= RT_OFFSET_MAX_S);
			time_s = period.end_s;
		}
		accepted++;
	}
	free(copy);
	assert_in_range(accepted, 500, 5000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_name_is_found_in_any_letter_case),
		cmocka_unit_test(no_name_leads_out_of_the_folder),
		cmocka_unit_test(zones_that_would_mislead_are_refused),
		cmocka_unit_test(the_last_line_is_read_in_all_forms_of_posix),
		cmocka_unit_test(a_file_that_is_cut_anywhere_is_refused),
		cmocka_unit_test(a_file_that_contradicts_itself_is_refused),
		cmocka_unit_test(whatever_file_is_accepted_has_periods_that_go_forward),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
