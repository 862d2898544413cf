/* Every file of tests/fixtures/flight/ssim-made and ssim-samples, against what must be found. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/ssim.h"
#include "runtime/base/date.h"
#include "tests/support/test.h"

#define LEGS_KEPT 4096u

struct seen {
	char diagnostics[512]; /* "E_DATE@12 W_SERIAL_GAP@13" */
	char first_found[FLIGHT_FOUND_MAX + 1];
	struct flight_dated_leg legs[LEGS_KEPT];
	uint32_t leg_count;
	int worst;
	struct flight_ssim *ssim;
};
static struct seen seen;

static void on_leg(void *arg, const struct flight_dated_leg *leg)
{
	struct seen *s = arg;
	if (s->leg_count < LEGS_KEPT) {
		s->legs[s->leg_count] = *leg;
	}
	s->leg_count++;
}

static void on_diagnostic(void *arg, const struct flight_diagnostic *diagnostic)
{
	struct seen *s = arg;
	size_t size = strlen(s->diagnostics);
	snprintf(s->diagnostics + size, sizeof(s->diagnostics) - size, "%s%s@%u",
		size == 0 ? "" : " ", flight_code_name(diagnostic->code), diagnostic->line);
	if (size == 0) {
		strcpy(s->first_found, diagnostic->found);
	}
	int severity = (int)flight_code_severity(diagnostic->code);
	s->worst = severity > s->worst ? severity : s->worst;
}

static void begin(int32_t horizon)
{
	free(seen.ssim);
	memset(&seen, 0, sizeof(seen));
	seen.ssim = calloc(1, sizeof(*seen.ssim));
	assert_non_null(seen.ssim);
	struct flight_sink sink = {.arg = &seen, .leg = on_leg, .diagnostic = on_diagnostic};
	flight_ssim_init(seen.ssim, &sink, horizon);
}

static void read_text(const char *text, size_t size, size_t piece)
{
	for (size_t at = 0; at < size; at += piece) {
		flight_ssim_read(seen.ssim, text + at, size - at < piece ? size - at : piece);
	}
	flight_ssim_end(seen.ssim);
}

static char *load(const char *name, size_t *size)
{
	char path[512];
	snprintf(path, sizeof(path), "tests/fixtures/flight/%s", name);
	FILE *file = fopen(path, "rb");
	if (file == NULL) {
		fail_msg("%s is missing", path);
	}
	char *text = malloc(1u << 20);
	assert_non_null(text);
	*size = fread(text, 1, 1u << 20, file);
	fclose(file);
	return text;
}

static void read_file(const char *name)
{
	size_t size;
	char *text = load(name, &size);
	begin(FLIGHT_OPEN);
	read_text(text, size, 4096);
	free(text);
}

static void then_found(const char *name, const char *diagnostics, int worst, uint32_t legs)
{
	if (strcmp(seen.diagnostics, diagnostics) != 0) {
		fail_msg("%s: found \"%s\", not \"%s\"", name, seen.diagnostics, diagnostics);
	}
	if (seen.worst != worst || seen.ssim->rejected != (worst == FLIGHT_FILE_REJECTED)) {
		fail_msg("%s: severity %d, not %d", name, seen.worst, worst);
	}
	/* What legs a rejected file had before that is nobody's business. */
	if (worst != FLIGHT_FILE_REJECTED && (seen.leg_count != legs || seen.ssim->legs != legs)) {
		fail_msg("%s: %u legs, not %u", name, seen.leg_count, legs);
	}
}

static const struct {
	const char *name, *diagnostics;
	int worst;
	uint32_t legs; /* when records that are rejected are skipped */
} files[] = {
	{"ssim-made/b00-good.ssim", "", 0, 21},
	{"ssim-made/b01-no-header.ssim", "E_HEADER_MISSING@5", 2, 0},
	{"ssim-made/b02-header-title.ssim", "W_HEADER_TITLE@1", 0, 21},
	{"ssim-made/b03-no-carrier.ssim", "W_SERIAL_GAP@10 E_CARRIER_MISSING@10", 2, 0},
	{"ssim-made/b04-short-line.ssim", "E_LENGTH@12", 1, 14},
	{"ssim-made/b05-long-line.ssim", "W_TRAILING_BLANKS@12", 0, 21},
	{"ssim-made/b06-serial-gap.ssim", "W_SERIAL_GAP@13 W_SERIAL_GAP@16", 0, 21},
	{"ssim-made/b07-serial-nonnumeric.ssim", "W_SERIAL_FORMAT@13", 0, 21},
	{"ssim-made/b08-trailer-check.ssim", "W_TRAILER_CHECK@16", 0, 21},
	{"ssim-made/b09-no-trailer.ssim", "E_TRUNCATED@15", 2, 0},
	{"ssim-made/b10-trailer-carrier.ssim", "W_TRAILER_CARRIER@16", 0, 21},
	{"ssim-made/b11-trailer-C-at-end.ssim", "W_CONTINUATION_EXPECTED@20", 0, 21},
	{"ssim-made/b12-bad-month.ssim", "E_DATE@12", 1, 14},
	{"ssim-made/b13-31jun.ssim", "E_DATE@12", 1, 14},
	{"ssim-made/b14-reversed-period.ssim", "E_PERIOD@12", 1, 14},
	{"ssim-made/b15-days-8.ssim", "E_DAYS@12", 1, 14},
	{"ssim-made/b16-days-misplaced.ssim", "E_DAYS@12", 1, 14},
	{"ssim-made/b17-days-blank.ssim", "E_DAYS@12", 1, 14},
	{"ssim-made/b18-std-2400.ssim", "E_TIME@12", 1, 14},
	{"ssim-made/b19-std-1260.ssim", "E_TIME@12", 1, 14},
	{"ssim-made/b20-offset.ssim", "E_OFFSET@12", 1, 14},
	{"ssim-made/b21-offset-nosign.ssim", "E_OFFSET@12", 1, 14},
	{"ssim-made/b22-flight-alpha.ssim", "E_FLIGHT_NUMBER@12", 1, 14},
	{"ssim-made/b23-station-lower.ssim", "E_STATION@12", 1, 14},
	{"ssim-made/b24-record-type-7.ssim", "E_RECORD_TYPE@12", 1, 14},
	{"ssim-made/b25-segment-orphan.ssim", "W_ORPHAN_SEGMENT@11", 0, 21},
	{"ssim-made/b26-leg-carrier-mismatch.ssim", "W_CARRIER_MISMATCH@12", 0, 21},
	{"ssim-made/b27-leg-sequence-gap.ssim", "W_LEG_SEQUENCE@12", 0, 21},
	{"ssim-made/b28-fortnight-open-ended.ssim", "E_FREQUENCY@12", 1, 14},
	{"ssim-made/b29-time-mode-X.ssim", "E_TIME_MODE@6", 2, 0},
	{"ssim-made/b30-identical-leg-twice.ssim", "W_DUPLICATE_LEG@13", 0, 28},
	{"ssim-made/b31-overlapping-variations.ssim", "", 0, 28},
	{"ssim-made/b32-arrival-equals-departure.ssim", "E_ELAPSED@12", 1, 14},
	{"ssim-made/b33-non-ascii.ssim", "W_NON_ASCII@6", 0, 21},
	{"ssim-made/b34-tab-in-record.ssim", "E_CONTROL_CHAR@12", 1, 14},
	{"ssim-made/b35-empty.ssim", "E_EMPTY@1", 2, 0},
	{"ssim-made/b36-only-zeros.ssim", "E_HEADER_MISSING@5", 2, 0},
	{"ssim-made/b37-zero-records-counted.ssim", "", 0, 21},
	{"ssim-made/b38-eight-digit-serial.ssim", "", 0, 21},
	{"ssim-made/quirks.ssim", "W_NO_OPERATION@24", 0, 62},
	{"ssim-made/quirks-crlf.ssim", "W_NO_OPERATION@24", 0, 62},
	{"ssim-made/quirks-nozeros.ssim", "W_NO_OPERATION@16", 0, 62},
	{"ssim-samples/gna-iata_sample.ssim", "W_SERIAL_GAP@530", 0, 3070},
	{"ssim-samples/gna-iata_sample_with_duplicates.ssim",
		"W_DUPLICATE_LEG@13 W_DUPLICATE_LEG@14 W_TRAILER_CHECK@18", 0, 6},
	{"ssim-samples/ezzaze_netline_S22.ssim", "", 0, 168},
};

static void finds_what_is_wrong_and_nothing_else(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		read_file(files[i].name);
		then_found(files[i].name, files[i].diagnostics, files[i].worst, files[i].legs);
	}
}

static void how_the_file_is_cut_into_pieces_says_nothing(void **state)
{
	(void)state;
	static const size_t pieces[] = {1, 7, 200, 201, 202, 100000};
	size_t size;
	char *text = load("ssim-made/quirks-crlf.ssim", &size);
	for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
		begin(FLIGHT_OPEN);
		read_text(text, size, pieces[i]);
		then_found("quirks-crlf", "W_NO_OPERATION@24", 0, 62);
	}
	free(text);
}

static void counts_what_the_samples_hold(void **state)
{
	(void)state;
	read_file("ssim-samples/gna-iata_sample.ssim");
	assert_int_equal(seen.ssim->leg_records, 514);
	static bool flights[10000][128]; /* by number and suffix */
	char airports[64][4];
	uint32_t flight_count = 0;
	uint32_t airport_count = 0;
	for (uint32_t i = 0; i < seen.leg_count; i++) {
		const struct flight_dated_leg *leg = &seen.legs[i];
		bool *flight = &flights[leg->number][(int)leg->suffix[0]];
		flight_count += !*flight;
		*flight = true;
		const char *const both[] = {leg->departure_airport, leg->arrival_airport};
		for (int end = 0; end < 2; end++) {
			uint32_t a = 0;
			while (a < airport_count && strcmp(airports[a], both[end]) != 0) {
				a++;
			}
			if (a == airport_count) {
				assert_in_range(airport_count, 0, 63);
				strcpy(airports[airport_count++], both[end]);
			}
		}
	}
	assert_int_equal(flight_count, 91);
	assert_int_equal(airport_count, 15);
}

/* ---- the legs of quirks.ssim ---------------------------------------------------------------- */

/* "ZZ17A/FRA/2026-06-08 2026-06-08 10:00 2026-06-08 18:30" */
static void print_leg(const struct flight_dated_leg *leg, char out[128])
{
	char days[3][RT_DATE_CHARS];
	rt_date_print(leg->day_of_origin, days[0]);
	rt_date_print(leg->departure / 1440, days[1]);
	rt_date_print(leg->arrival / 1440, days[2]);
	snprintf(out, 128, "%s%u%s/%s/%s %s %02d:%02d %s %02d:%02d", leg->carrier, leg->number,
		leg->suffix, leg->departure_airport, days[0], days[1], leg->departure / 60 % 24,
		leg->departure % 60, days[2], leg->arrival / 60 % 24, leg->arrival % 60);
}

static const char *const quirks[] = {
	"ZZ17/FRA/2026-06-01 2026-06-01 06:00 2026-06-01 14:30",
	"ZZ17/FRA/2026-06-02 2026-06-02 06:00 2026-06-02 14:30",
	"ZZ17/FRA/2026-06-03 2026-06-03 06:00 2026-06-03 14:30",
	"ZZ17/FRA/2026-06-04 2026-06-04 06:00 2026-06-04 14:30",
	"ZZ17/FRA/2026-06-05 2026-06-05 06:00 2026-06-05 14:30",
	"ZZ17/FRA/2026-06-06 2026-06-06 06:00 2026-06-06 14:30",
	"ZZ17/FRA/2026-06-07 2026-06-07 06:00 2026-06-07 14:30",
	"ZZ18/JFK/2026-06-01 2026-06-02 01:55 2026-06-02 09:40",
	"ZZ18/JFK/2026-06-03 2026-06-04 01:55 2026-06-04 09:40",
	"ZZ18/JFK/2026-06-05 2026-06-06 01:55 2026-06-06 09:40",
	"ZZ18/JFK/2026-06-07 2026-06-08 01:55 2026-06-08 09:40",
	"ZZ20/JFK/2026-06-02 2026-06-03 03:30 2026-06-03 11:10",
	"ZZ30/GUM/2026-06-03 2026-06-02 21:00 2026-06-03 04:15",
	"ZZ30/GUM/2026-06-04 2026-06-03 21:00 2026-06-04 04:15",
	"ZZ31/FRA/2026-06-05 2026-06-05 20:15 2026-06-05 22:00",
	"ZZ32/MUC/2026-06-06 2026-06-05 22:00 2026-06-05 23:05",
	"ZZ40/FRA/2026-06-01 2026-06-01 17:30 2026-06-02 01:40",
	"ZZ40/FRA/2026-06-05 2026-06-05 17:30 2026-06-06 01:40",
	"ZZ40/DEL/2026-06-01 2026-06-02 03:00 2026-06-02 04:30",
	"ZZ40/DEL/2026-06-05 2026-06-06 03:00 2026-06-06 04:30",
	"ZZ50/FRA/2026-06-01 2026-06-01 04:00 2026-06-01 06:10",
	"ZZ50/FRA/2026-06-15 2026-06-15 04:00 2026-06-15 06:10",
	"ZZ50/FRA/2026-06-29 2026-06-29 04:00 2026-06-29 06:10",
	/* here: 30 Saturdays of ZZ60 */
	"ZZ17A/FRA/2026-06-08 2026-06-08 10:00 2026-06-08 18:30",
	"ZZ70/FRA/2026-06-09 2026-06-09 07:00 2026-06-09 08:05",
	"ZZ80/FRA/2026-06-10 2026-06-10 05:05 2026-06-10 06:10",
	"ZZ8001/FRA/2026-06-11 2026-06-11 08:00 2026-06-11 09:40",
	"ZZ90/FRA/2026-06-12 2026-06-12 11:00 2026-06-12 19:30",
	"ABC1234/FRA/2026-06-01 2026-06-01 21:30 2026-06-01 23:10",
	"ABC1234/FRA/2026-06-02 2026-06-02 21:30 2026-06-02 23:10",
	"ABC1235/LHR/2026-06-02 2026-06-02 00:05 2026-06-02 01:40",
	"ABC1235/LHR/2026-06-03 2026-06-03 00:05 2026-06-03 01:40",
};
#define SATURDAYS_AT 23u
#define SATURDAYS    30u

static void dates_the_legs_of_every_quirk(void **state)
{
	(void)state;
	char got[128];
	read_file("ssim-made/quirks.ssim");
	assert_int_equal(seen.leg_count, sizeof(quirks) / sizeof(quirks[0]) + SATURDAYS);
	for (uint32_t i = 0; i < seen.leg_count; i++) {
		char saturday[128];
		const char *expected = saturday;
		if (i >= SATURDAYS_AT && i < SATURDAYS_AT + SATURDAYS) {
			char day[RT_DATE_CHARS];
			int32_t first;
			assert_true(rt_date_parse("2026-04-04", &first));
			rt_date_print(first + 7 * (int32_t)(i - SATURDAYS_AT), day);
			snprintf(saturday, sizeof(saturday), "ZZ60/FRA/%s %s 03:00 %s 09:00", day,
				day, day);
		} else {
			expected = quirks[i < SATURDAYS_AT ? i : i - SATURDAYS];
		}
		print_leg(&seen.legs[i], got);
		assert_string_equal(got, expected);
	}
}

/* ---- files of one record -------------------------------------------------------------------- */

struct edit {
	uint32_t line, column;
	const char *text;
};

/* A good file with some bytes written over. */
static void read_edited(const struct edit *edits, size_t count, int32_t horizon)
{
	size_t size;
	char *text = load("ssim-made/b00-good.ssim", &size);
	for (size_t i = 0; i < count; i++) {
		memcpy(text + (edits[i].line - 1) * (FLIGHT_RECORD_BYTES + 1) + edits[i].column - 1,
			edits[i].text, strlen(edits[i].text));
	}
	begin(horizon);
	read_text(text, size, size);
	free(text);
}
#define READ_EDITED(horizon, ...)                       \
	read_edited((const struct edit[]){__VA_ARGS__}, \
		sizeof((const struct edit[]){__VA_ARGS__}) / sizeof(struct edit), horizon)

static void periods_that_are_open_everywhere_need_a_horizon(void **state)
{
	(void)state;
	int32_t horizon;
	assert_true(rt_date_parse("2026-06-10", &horizon));
	READ_EDITED(FLIGHT_OPEN, {6, 22, "00XXX00"}, {12, 22, "00XXX00"});
	then_found("open", "E_DATE@12", 1, 14);
	READ_EDITED(horizon, {6, 22, "00XXX00"}, {12, 22, "00XXX00"});
	then_found("with a horizon", "", 0, 14 + 10);
	/* The validity of the block goes before it. */
	READ_EDITED(horizon, {6, 22, "03JUN26"}, {12, 22, "00XXX00"});
	then_found("with a validity", "", 0, 14 + 3);
	READ_EDITED(horizon, {6, 15, "00XXX00"}, {12, 15, "00XXX00"});
	then_found("without a beginning", "E_DATE@12", 1, 14);
}

static void times_of_utc_blocks_are_taken_as_they_are(void **state)
{
	(void)state;
	char got[128];
	READ_EDITED(FLIGHT_OPEN, {6, 2, "U"}, {11, 48, "?????"}, {11, 66, "     "});
	then_found("utc", "", 0, 21);
	print_leg(&seen.legs[0], got);
	assert_string_equal(got, "ZZ1/FRA/2026-06-01 2026-06-01 08:00 2026-06-01 08:40");
}

static void says_where_and_what(void **state)
{
	(void)state;
	READ_EDITED(FLIGHT_OPEN, {12, 15, "31JUN26"});
	assert_string_equal(seen.first_found, "31JUN26");
	READ_EDITED(FLIGHT_OPEN, {12, 90, "\x01"});
	assert_string_equal(seen.first_found, "?");
}

static void a_carrier_without_trailer_ends_it_all(void **state)
{
	(void)state;
	size_t size;
	char *text = load("ssim-made/b00-good.ssim", &size);
	memcpy(text + 12 * 201, text + 5 * 201,
		200); /* the carrier once more, before the trailer */
	begin(FLIGHT_OPEN);
	read_text(text, size, size);
	free(text);
	then_found("two carriers", "W_SERIAL_GAP@13 E_TRUNCATED@13", 2, 0);
}

static void serial_numbers_begin_again_after_the_last(void **state)
{
	(void)state;
	READ_EDITED(FLIGHT_OPEN, {1, 195, "999997"}, {6, 195, "999998"}, {11, 195, "999999"},
		{12, 195, "000002"}, {13, 195, "000003"}, {16, 195, "000004"}, {16, 188, "000003"});
	then_found("999999", "", 0, 21);
}

/* ---- floods --------------------------------------------------------------------------------- */

static void a_line_without_end_takes_no_memory(void **state)
{
	(void)state;
	static const char fill[] = {'0', ' ', '1', '\0', '\r'};
	static char piece[65536];
	for (size_t f = 0; f < sizeof(fill); f++) {
		memset(piece, fill[f], sizeof(piece));
		begin(FLIGHT_OPEN);
		for (int i = 0; i < 1000; i++) {
			flight_ssim_read(seen.ssim, piece, sizeof(piece));
		}
		assert_false(flight_ssim_end(seen.ssim));
		assert_int_equal(seen.ssim->line, 1);
	}
}

static void too_many_legs_are_refused(void **state)
{
	(void)state;
	size_t size;
	char *text = load("ssim-made/b00-good.ssim", &size);
	memcpy(text + 10 * 201 + 14, "01JAN7031DEC69", 14);
	begin(FLIGHT_OPEN);
	flight_ssim_read(seen.ssim, text, 10 * 201);
	while (flight_ssim_read(seen.ssim, text + 10 * 201, 201)) {
		assert_in_range(seen.ssim->legs, 0, FLIGHT_SSIM_LEGS_MAX);
		seen.diagnostics[0] = '\0';
	}
	free(text);
	assert_non_null(strstr(seen.diagnostics, "E_TOO_MANY"));
	assert_int_equal(seen.ssim->legs, FLIGHT_SSIM_LEGS_MAX);
}

static int free_last(void **state)
{
	(void)state;
	free(seen.ssim);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_what_is_wrong_and_nothing_else),
		cmocka_unit_test(how_the_file_is_cut_into_pieces_says_nothing),
		cmocka_unit_test(counts_what_the_samples_hold),
		cmocka_unit_test(dates_the_legs_of_every_quirk),
		cmocka_unit_test(periods_that_are_open_everywhere_need_a_horizon),
		cmocka_unit_test(times_of_utc_blocks_are_taken_as_they_are),
		cmocka_unit_test(says_where_and_what),
		cmocka_unit_test(a_carrier_without_trailer_ends_it_all),
		cmocka_unit_test(serial_numbers_begin_again_after_the_last),
		cmocka_unit_test(a_line_without_end_takes_no_memory),
		cmocka_unit_test(too_many_legs_are_refused),
	};
	return cmocka_run_group_tests(tests, NULL, free_last);
}
