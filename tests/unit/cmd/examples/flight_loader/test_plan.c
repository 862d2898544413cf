/* Plans of the schedules in tests/fixtures/flight, against numbers that other programs found. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/examples/flight_loader/ground_times.h"
#include "cmd/examples/flight_loader/plan.h"
#include "tests/support/test.h"

static struct ld_plan *make(const char *schedule, const char *assignment)
{
	struct ld_plan *plan = NULL;
	struct rt_errinfo info = {0};
	const struct ld_files files = {
		.schedule = schedule, .assignment = assignment, .horizon = FLIGHT_OPEN};
	if (ld_plan_make(&files, &plan, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
	return plan;
}

static void fixture_path(const char *name, char out[256])
{
	snprintf(out, 256, "tests/fixtures/flight/%s", name);
}

static struct ld_plan *make_set(const char *name)
{
	char file[64];
	char schedule[256];
	char assignment[256];
	snprintf(file, sizeof(file), "ssim/%s.ssim.gz", name);
	fixture_path(file, schedule);
	snprintf(file, sizeof(file), "assign/%s.csv.gz", name);
	fixture_path(file, assignment);
	return make(schedule, assignment);
}

/* What rotations do with their legs: none may overlap one that was there before. */
static uint32_t count_accepted(const struct ld_plan *plan, const struct ld_rotation *rotation)
{
	const struct flight_dated_leg *taken[3000];
	uint32_t count = 0;
	for (uint32_t row = rotation->first; row != LD_NONE; row = plan->rows[row].next) {
		const struct flight_dated_leg *leg = &plan->legs[plan->rows[row].leg];
		uint32_t i = 0;
		while (i < count && (leg->departure >= taken[i]->arrival ||
					    taken[i]->departure >= leg->arrival)) {
			i++;
		}
		if (i == count) {
			assert_in_range(count, 0, 2999);
			taken[count++] = leg;
		}
	}
	return count;
}

static const struct {
	const char *name;
	uint32_t records, legs, rows, rotations, accepted;
} sets[] = {
	{"us2015-ha", 227, 740, 740, 43, 737},
	{"us2015-ha-utc", 232, 740, 740, 43, 737},
	{"us2015-ha-dup", 247, 797, 797, 60, 794},
	{"us2015-day1.US-VX", 1184, 1184, 1181, 355, 1178},
	{"us2015-4d", 31673, 55105, 55043, 4099, 53904},
	{"us2015-4d-utc.F9-NK", 804, 1832, 1815, 119, 1802},
	{"us1999-11d.TW", 1881, 7615, 7498, 181, 7459},
	{"sea2015-year.UA", 7732, 19075, 18922, 478, 18894},
	{"nyc2013-h1.VX-F9", 267, 2653, 2653, 76, 2653},
};

static void real_schedules_give_the_known_numbers(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(sets) / sizeof(sets[0]); i++) {
		struct ld_plan *plan = make_set(sets[i].name);
		uint32_t accepted = 0;
		if (plan->diagnostic_count > 0) {
			fail_msg("%s: %s@%u", sets[i].name,
				flight_code_name(plan->diagnostics[0].code),
				plan->diagnostics[0].line);
		}
		assert_int_equal(plan->leg_records, sets[i].records);
		assert_int_equal(plan->leg_count, sets[i].legs);
		assert_int_equal(plan->row_count, sets[i].rows);
		assert_int_equal(plan->asked, sets[i].rows);
		assert_int_equal(ld_plan_unassigned(plan), sets[i].legs - sets[i].rows);
		assert_int_equal(plan->rotation_count, sets[i].rotations);
		assert_int_equal(plan->airplane_count, sets[i].rotations);
		assert_int_equal(plan->pair_count, sets[i].rotations);
		for (uint32_t r = 0; r < plan->rotation_count; r++) {
			accepted += count_accepted(plan, &plan->rotations[r]);
		}
		assert_int_equal(accepted, sets[i].accepted);
		ld_plan_free(plan);
	}
}

/* ---- assignments made here ------------------------------------------------------------------- */

static struct ld_plan *make_rows(const char *schedule, const char *text)
{
	char path[] = "/tmp/test-plan-XXXXXX";
	char fixture[256];
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	close(fd);
	fixture_path(schedule, fixture);
	struct ld_plan *plan = make(fixture, path);
	unlink(path);
	return plan;
}
#define HEADER "rotation,airplane,carrier,flight,suffix,dep,day,arr,std\n"

static void then_diagnostic(
	const struct ld_plan *plan, uint32_t index, const char *name, uint32_t line)
{
	assert_true(index < plan->diagnostic_count);
	assert_string_equal(flight_code_name(plan->diagnostics[index].code), name);
	assert_int_equal(plan->diagnostics[index].line, line);
}

static void a_leg_is_taken_once_and_the_first_one_first(void **state)
{
	(void)state;
	/* Two records for the same legs: lines 12 and 13. */
	struct ld_plan *plan = make_rows("ssim-made/b31-overlapping-variations.ssim",
		HEADER "R,,ZZ,2,,LHR,2026-06-01,FRA,1000\r\n"
		       "S,P,ZZ,0002,,LHR,2026-06-01,FRA,1000\r\n"
		       "\n"
		       "R,P,ZZ,2,,LHR,2026-06-01,FRA,1000\n"
		       "R,Q,ZZ,1,,FRA,2026-06-07,LHR,0800");
	assert_int_equal(plan->row_count, 3);
	assert_int_equal(plan->legs[plan->rows[0].leg].line, 12);
	assert_int_equal(plan->legs[plan->rows[1].leg].line, 13);
	assert_int_equal(plan->unmatched, 1);
	assert_int_equal(ld_plan_unassigned(plan), 28 - 3);
	assert_int_equal(plan->diagnostic_count, 1);
	then_diagnostic(plan, 0, "W_UNMATCHED", 5);
	assert_true(ld_plan_good(plan, false));
	assert_int_equal(plan->rotation_count, 2);
	assert_int_equal(plan->rotations[0].first, 0);
	assert_int_equal(plan->rows[0].next, 2);
	assert_int_equal(plan->rows[2].next, LD_NONE);
	/* An airplane comes into being with a leg. */
	assert_int_equal(plan->airplane_count, 2);
	assert_string_equal(plan->airplanes[0].registration, "P");
	assert_int_equal(plan->pairs[plan->airplanes[0].first].rotation, 1);
	assert_string_equal(plan->airplanes[1].registration, "Q");
	assert_int_equal(plan->pairs[plan->airplanes[1].first].rotation, 0);
	ld_plan_free(plan);
}

static void columns_are_found_by_name_and_fields_may_be_quoted(void **state)
{
	(void)state;
	struct ld_plan *plan = make_rows("ssim-made/b00-good.ssim",
		"\xef\xbb\xbfstd,remark,arr,day,dep,suffix,flight,carrier,airplane,rotation\n"
		"0800,\"a, b\",LHR,2026-06-01,FRA,,1,ZZ,,\"the \"\"first\"\", of all\"\n");
	assert_int_equal(plan->row_count, 1);
	assert_string_equal(plan->rotations[0].label, "the \"first\", of all");
	ld_plan_free(plan);
}

static void comments_and_other_quotes_do_not_become_part_of_a_name(void **state)
{
	(void)state;
	struct ld_plan *plan = make_rows("ssim-made/b00-good.ssim",
		"carrier,flight,suffix,dep,day,arr,std,airplane,rotation\n"
		"# June\n"
		"; by Ann\n"
		"ZZ,1,,FRA,2026-06-01,LHR,0800,,Rotation #1\n"
		"ZZ,1,,FRA,2026-06-02,LHR,0800,,\"'R' # 2\"\n"
		"ZZ,1,,FRA,2026-06-03,LHR,0800,,R # the third\n"
		"ZZ,1,,FRA,2026-06-04,LHR,0800,,\u201cR\u201d\n"
		"ZZ,1,,FRA,2026-06-05,LHR,0800,,'t Gooi\n");
	assert_int_equal(plan->row_count, 3);
	assert_string_equal(plan->rotations[2].label, "'t Gooi");
	assert_string_equal(plan->rotations[0].label, "Rotation #1");
	assert_string_equal(plan->rotations[1].label, "'R' # 2");
	then_diagnostic(plan, 0, "E_ASSIGNMENT_ROW", 6);
	then_diagnostic(plan, 1, "E_ASSIGNMENT_ROW", 7);
	ld_plan_free(plan);
}

static void minima_that_contradict_each_other_are_refused(void **state)
{
	static const char text[] = "code,min_ground_minutes\nFRA,30\nFRA,30\nLIS,20\nfra,50\n";
	char path[] = "/tmp/test-plan-XXXXXX";
	struct ld_minima *minima = NULL;
	struct rt_errinfo info = {0};
	(void)state;
	int fd = mkstemp(path);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	close(fd);
	const rt_err err = ld_minima_read(LD_AIRPORTS, path, &minima, &info);
	unlink(path);
	assert_err(err, RT_E_INVAL);
	assert_string_equal(info.text, "line 5, column code: expected a name that no earlier row "
				       "lists with different minutes, found \"fra\"");
}

static void rows_that_say_nothing_are_rejected(void **state)
{
	(void)state;
	static const char *const bad[] = {"R,,ZZ,1,,FRA,2026-06-01,LHR",
		",,ZZ,1,,FRA,2026-06-01,LHR,0800", "R,,ZZZZ,1,,FRA,2026-06-01,LHR,0800",
		"R,,ZZ,,,FRA,2026-06-01,LHR,0800", "R,,ZZ,70000,,FRA,2026-06-01,LHR,0800",
		"R,,ZZ,1,AB,FRA,2026-06-01,LHR,0800", "R,,ZZ,1,,FR,2026-06-01,LHR,0800",
		"R,,ZZ,1,,FRA,2026-06-31,LHR,0800", "R,,ZZ,1,,FRA,01/06/2026,LHR,0800",
		"R,,ZZ,1,,FRA,2026-06-01,LHR,0860", "R,,ZZ,1,,FRA,2026-06-01,LHR,2400",
		"\"R,,ZZ,1,,FRA,2026-06-01,LHR,0800", "\"R\"x,,ZZ,1,,FRA,2026-06-01,LHR,0800",
		"R,P|1,ZZ,1,,FRA,2026-06-01,LHR,0800", "R,P 1,ZZ,1,,FRA,2026-06-01,LHR,0800",
		"#R,,ZZ,1,,FRA,2026-06-01,LHR,0800", "; R,,ZZ,1,,FRA,2026-06-01,LHR,0800",
		"'R',,ZZ,1,,FRA,2026-06-01,LHR,0800", "R\xff,,ZZ,1,,FRA,2026-06-01,LHR,0800"};
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		char text[256];
		snprintf(text, sizeof(text), HEADER "%s\nR,,ZZ,1,,FRA,2026-06-02,LHR,0800\n",
			bad[i]);
		struct ld_plan *plan = make_rows("ssim-made/b00-good.ssim", text);
		then_diagnostic(plan, 0, "E_ASSIGNMENT_ROW", 2);
		assert_false(ld_plan_good(plan, false));
		assert_true(ld_plan_good(plan, true));
		ld_plan_free(plan);
	}
	struct ld_plan *plan = make_rows("ssim-made/b00-good.ssim", "rotation,airplane\nR,P\n");
	then_diagnostic(plan, 0, "E_ASSIGNMENT_HEADER", 1);
	assert_false(ld_plan_good(plan, true));
	ld_plan_free(plan);
}

static void says_which_file_cannot_be_read(void **state)
{
	(void)state;
	char good[256];
	struct ld_plan *plan = NULL;
	struct rt_errinfo info = {0};
	fixture_path("ssim-made/b00-good.ssim", good);
	struct ld_files files = {.schedule = "/none", .horizon = FLIGHT_OPEN};
	assert_err(ld_plan_make(&files, &plan, &info), RT_E_IO);
	assert_string_equal(info.text, "/none: No such file or directory");
	files = (struct ld_files){.schedule = good, .assignment = "/no", .horizon = FLIGHT_OPEN};
	assert_err(ld_plan_make(&files, &plan, &info), RT_E_IO);
	assert_string_equal(info.text, "/no: No such file or directory");
	assert_null(plan);
}

/* A file that was cut off while it was copied. */
static void half_of_a_compressed_file_is_no_schedule(void **state)
{
	(void)state;
	char whole[256];
	char path[] = "/tmp/test-plan-XXXXXX";
	static char bytes[2000];
	fixture_path("ssim/us2015-ha.ssim.gz", whole);
	FILE *from = fopen(whole, "rb");
	int fd = mkstemp(path);
	assert_true(from != NULL && fd >= 0);
	assert_int_equal(fread(bytes, 1, sizeof(bytes), from), sizeof(bytes));
	assert_int_equal(write(fd, bytes, sizeof(bytes)), sizeof(bytes));
	fclose(from);
	close(fd);
	struct ld_plan *plan = NULL;
	struct rt_errinfo info = {0};
	const struct ld_files files = {.schedule = path, .horizon = FLIGHT_OPEN};
	rt_err err = ld_plan_make(&files, &plan, &info);
	unlink(path);
	assert_err(err, RT_E_CORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(real_schedules_give_the_known_numbers),
		cmocka_unit_test(a_leg_is_taken_once_and_the_first_one_first),
		cmocka_unit_test(columns_are_found_by_name_and_fields_may_be_quoted),
		cmocka_unit_test(comments_and_other_quotes_do_not_become_part_of_a_name),
		cmocka_unit_test(minima_that_contradict_each_other_are_refused),
		cmocka_unit_test(rows_that_say_nothing_are_rejected),
		cmocka_unit_test(says_which_file_cannot_be_read),
		cmocka_unit_test(half_of_a_compressed_file_is_no_schedule),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
