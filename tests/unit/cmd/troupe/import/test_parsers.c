/* The rows and values of an import, with seeded random input. Threads: one. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "cmd/troupe/import/rows.h"
#include "cmd/troupe/import/values.h"
#include "proto/event_page.h"
#include "proto/metadata.h"
#include "proto/utf8.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define SEED       41u
#define ROWS       6u
#define CELLS      (TR_COLUMN_TIME + 1u)
#define PICK(list) (list)[rt_random_below(&generator, sizeof(list) / sizeof((list)[0]))]

static struct rt_random generator;
static FILE *scratch;

struct sample {
	char cells[ROWS][CELLS][64];
	size_t ends[ROWS]; /* of each row in the text, without its line end */
	struct pr_buffer text;
};

static void cell_make(char *out)
{
	static const char *const pieces[] = {"a", "\"", ",", ";", "\t", "|", "\n", " ", "\\", "{",
		"}", ":", "\xc3\xa9", "e\xcc\x81", "\xf0\x9f\x8e\xad", "\"\""};
	out = stpcpy(out, "<");
	for (uint32_t i = rt_random_below(&generator, 8); i > 0; i--) {
		out = stpcpy(out, PICK(pieces));
	}
	(void)stpcpy(out, ">");
}

static void csv_add_cell(struct pr_buffer *text, const char *cell)
{
	const bool quotes =
		strpbrk(cell, ",;\t|\n\\") != NULL || rt_random_below(&generator, 2) == 0;
	pr_buffer_str(text, quotes ? "\"" : "");
	for (const char *at = cell; *at != '\0'; at++) {
		pr_buffer_add(text, at, 1);
		pr_buffer_str(text, quotes && *at == '"' ? "\"" : "");
	}
	pr_buffer_str(text, quotes ? "\"" : "");
}

static void sample_make(struct sample *sample, bool json)
{
	static const char *const names[] = {"type", "id", "event", "data", "time"};
	static const char *const separators[] = {",", ";", "\t", "|"};
	static const char *const ends[] = {"\n", "\r\n", "\r", "\n\n"};
	const char *separator = PICK(separators), *end = PICK(ends);
	struct pr_buffer *text = &sample->text;
	text->size = 0;
	for (uint32_t i = 0; !json && i < CELLS; i++) {
		pr_buffer_printf(text, "%s%s", names[i], i + 1 < CELLS ? separator : end);
	}
	for (uint32_t row = 0; row < ROWS; row++) {
		pr_buffer_str(text, json ? "{\"x\": [{\"y\":\"]}\"}], " : "");
		for (uint32_t i = 0; i < CELLS; i++) {
			cell_make(sample->cells[row][i]);
			pr_buffer_str(text, i == 0 ? "" : json ? "," : separator);
			if (json) {
				pr_buffer_printf(text, "\"%s\" : ", names[i]);
				pr_buffer_json_string(text, rt_bytes_str(sample->cells[row][i]));
			} else {
				csv_add_cell(text, sample->cells[row][i]);
			}
		}
		pr_buffer_str(text, json ? "}" : "");
		sample->ends[row] = text->size;
		pr_buffer_str(text, end);
	}
}

/* Whatever a cell is, its value is valid or rejected. */
static void then_values_are_safe(struct rt_bytes cell)
{
	struct pr_buffer out = {0};
	struct pr_metadata metadata;
	struct rt_errinfo info;
	uint64_t number;
	assert_true(pr_utf8_valid(cell) && cell.data[cell.size] == '\0');
	assert_true(tr_value_time(cell, NULL, &number, &info) != RT_OK || number > 0);
	assert_true(tr_value_tags(cell, &out, &info) != RT_OK || out.size <= 16 * 66);
	if (tr_value_metadata(cell, &out, &info) == RT_OK) {
		assert_err(
			pr_metadata_parse(rt_bytes_of(out.data, out.size), &metadata, NULL), RT_OK);
	}
	pr_buffer_clear(&out);
}

/* Reads a file that is still open for writing, and returns the number of its rows. They must be those of
 * `expected`, unless that is NULL. */
static uint32_t read_rows(
	struct rt_bytes text, const struct sample *expected, uint64_t *out_problems)
{
	static struct tr_lines lines;
	struct tr_diagnostics report = {0};
	struct rt_errinfo info;
	struct tr_row row;
	uint32_t count = 0;
	const int file = dup(fileno(scratch));
	assert_int_equal(ftruncate(file, 0), 0);
	assert_int_equal(lseek(file, 0, SEEK_SET), 0);
	assert_int_equal(pwrite(file, text.data, text.size, 0), text.size);
	assert_err(tr_lines_open(&lines, file, &info), RT_OK);
	struct tr_rows *rows = tr_rows_new(&lines, &report);
	for (; tr_rows_next(rows, &row); count++) {
		for (uint32_t i = 0; i < CELLS; i++) {
			then_values_are_safe(row.cells[i]);
			if (expected != NULL) {
				assert_string_equal(
					rt_bytes_chars(row.cells[i]), expected->cells[count][i]);
			}
		}
	}
	tr_rows_free(rows);
	tr_lines_close(&lines);
	*out_problems = report.problems;
	return count;
}

static void cells_are_read_as_written_and_a_cut_file_gives_only_whole_rows(void **state)
{
	struct sample sample = {0};
	uint64_t problems;
	(void)state;
	for (uint32_t round = 0; round < 2000; round++) {
		sample_make(&sample, round % 2 == 0);
		const struct pr_buffer *text = &sample.text;
		assert_int_equal(
			read_rows(rt_bytes_of(text->data, text->size), &sample, &problems), ROWS);
		assert_int_equal(problems, 0);
		const size_t begin = sample.ends[0] + 1;
		const size_t cut =
			begin + rt_random_below(&generator, (uint32_t)(text->size - begin + 1));
		const uint32_t count = read_rows(rt_bytes_of(text->data, cut), &sample, &problems);
		assert_true(count == ROWS || sample.ends[count] >= cut);
		assert_int_equal(problems, 0);
	}
	pr_buffer_clear(&sample.text);
}

static void damaged_text_gives_valid_cells_or_problems(void **state)
{
	static const char bytes[] = "\"\"\\,;{}[]:\n\r \t\0\xff\xc3u0-.TZ+";
	struct sample sample = {0};
	uint64_t problems, all = 0;
	(void)state;
	for (uint32_t round = 0; round < 4000; round++) {
		sample_make(&sample, round % 2 == 0);
		for (uint32_t i = rt_random_below(&generator, 12) + 1; i > 0; i--) {
			sample.text.data[rt_random_below(&generator, (uint32_t)sample.text.size)] =
				PICK(bytes);
		}
		(void)read_rows(rt_bytes_of(sample.text.data, sample.text.size), NULL, &problems);
		all += problems > 0;
	}
	assert_true(all > 2000);
	pr_buffer_clear(&sample.text);
}

static void times_are_read_as_the_c_library_prints_them(void **state)
{
	static const char *const patterns[] = {"%Y-%m-%dT%H:%M:%S%z", "%Y-%m-%d %H:%M:%S.0009 %z",
		"%d.%m.%Y %-H:%M:%S%z", "%Y/%-m/%-d %-I:%M:%S %p %z", "%d-%b-%Y %H:%M:%S UTC%z",
		"%-d %b %Y, %H:%M:%S,0 %z"};
	static const char bytes[] = "0123456789:-+./ TZPM";
	struct rt_errinfo info;
	char text[64];
	uint64_t ms;
	(void)state;
	for (uint32_t round = 0; round < 20000; round++) {
		const time_t seconds = 100000 + (time_t)rt_random_below(&generator, 4000000000u);
		const long offset = ((long)rt_random_below(&generator, 105) - 48) * 900;
		const time_t local = seconds + offset;
		struct tm parts;
		gmtime_r(&local, &parts);
		parts.tm_gmtoff = offset;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
		const size_t size = strftime(text, sizeof(text), PICK(patterns), &parts);
#pragma GCC diagnostic pop
		if (tr_value_time(rt_bytes_str(text), NULL, &ms, &info) != RT_OK ||
			ms != (uint64_t)seconds * 1000) {
			fail_msg("%s", text);
		}
		text[rt_random_below(&generator, (uint32_t)size)] = PICK(bytes);
		then_values_are_safe(rt_bytes_str(text));
	}
}

static void times_that_are_wrong_or_ambiguous_are_rejected(void **state)
{
	static const char *const wrong[] = {"", "2026-02-30T00:00:00Z", "2026-01-01T24:00:00Z",
		"2026-01-01 13:00 PM UTC", "2026-01-01 12:00 CET", "2026-01-01T12:00:00+1",
		"1/2/2026 1:00Z", "1969-12-31T23:59:59Z", "46023.5", "20260101120000000",
		"1,795,209,675,323", "2026-03-29 02:30", "2026-10-25 02:30", "12:00:00Z"};
	struct rt_zone zone;
	struct rt_errinfo info;
	uint64_t ms;
	(void)state;
	assert_err(rt_zone_init(&zone, "Europe/Berlin", &info), RT_OK);
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		if (tr_value_time(rt_bytes_str(wrong[i]), &zone, &ms, &info) == RT_OK) {
			fail_msg("%s: %" PRIu64, wrong[i], ms);
		}
	}
	assert_err(tr_value_time(rt_bytes_str("02.01.1970"), &zone, &ms, &info), RT_OK);
	assert_int_equal(ms, 23 * 3600 * 1000);
	rt_zone_done(&zone);
}

static void tags_may_be_json_an_array_of_postgresql_or_words(void **state)
{
	static const char *const forms[] = {
		"[\"a\", \"b,\\\"c\"]", "{a,\"b,\\\"c\"}", "a , \"b,\\\"c\""};
	struct pr_buffer out = {0};
	struct rt_errinfo info;
	struct rt_bytes tag;
	(void)state;
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		assert_err(tr_value_tags(rt_bytes_str(forms[i]), &out, &info), RT_OK);
		struct rt_bytes rest = rt_bytes_of(out.data, out.size);
		assert_true(pr_event_next_tag(&rest, &tag) && rt_bytes_is(tag, "a"));
		assert_true(pr_event_next_tag(&rest, &tag) && rt_bytes_is(tag, "b,\"c"));
		assert_false(pr_event_next_tag(&rest, &tag));
	}
	pr_buffer_clear(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cells_are_read_as_written_and_a_cut_file_gives_only_whole_rows),
		cmocka_unit_test(damaged_text_gives_valid_cells_or_problems),
		cmocka_unit_test(times_are_read_as_the_c_library_prints_them),
		cmocka_unit_test(times_that_are_wrong_or_ambiguous_are_rejected),
		cmocka_unit_test(tags_may_be_json_an_array_of_postgresql_or_words),
	};
	printf("seed %u\n", SEED);
	scratch = tmpfile();
	rt_random_seed(&generator, SEED);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
