/* Files whose records do not stand in lines as usual. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/ssim.h"
#include "tests/support/test.h"

struct seen {
	char said[256]; /* code@line ... */
};

static void on_leg(void *arg, const struct flight_dated_leg *leg)
{
	(void)arg;
	(void)leg;
}

static void on_diagnostic(void *arg, const struct flight_diagnostic *diagnostic)
{
	struct seen *seen = arg;
	size_t size = strlen(seen->said);
	snprintf(seen->said + size, sizeof(seen->said) - size, "%s@%u ",
		flight_code_name(diagnostic->code), diagnostic->line);
}

/* The records of the fixture one after the other, each with this behind it. */
static char *join(const char *behind, size_t *out_size)
{
	static char text[32 * 256];
	FILE *file = fopen("tests/fixtures/saved/two-days.ssim", "r");
	char record[256];
	assert_non_null(file);
	*out_size = 0;
	while (fgets(record, sizeof(record), file) != NULL) {
		memcpy(text + *out_size, record, FLIGHT_RECORD_BYTES);
		strcpy(text + *out_size + FLIGHT_RECORD_BYTES, behind);
		*out_size += FLIGHT_RECORD_BYTES + strlen(behind);
	}
	fclose(file);
	return text;
}

static void then_read(const char *text, size_t size, uint32_t legs, const char *said)
{
	for (size_t piece = 1; piece <= size; piece += piece < 400 ? 57 : size / 2) {
		struct seen seen = {0};
		const struct flight_sink sink = {
			.arg = &seen, .leg = on_leg, .diagnostic = on_diagnostic};
		struct flight_ssim *ssim = calloc(1, sizeof(*ssim));
		assert_non_null(ssim);
		flight_ssim_init(ssim, &sink, FLIGHT_OPEN);
		bool more = true;
		for (size_t at = 0; at < size && more; at += piece) {
			more = flight_ssim_read(
				ssim, text + at, size - at < piece ? size - at : piece);
		}
		flight_ssim_end(ssim);
		assert_int_equal(ssim->legs, legs);
		assert_string_equal(seen.said, said);
		free(ssim);
	}
}

static void reads_records_without_lines(void **state)
{
	(void)state;
	size_t size;
	char *text = join("", &size);
	then_read(text, size, 12, "");
	then_read(text, size - 1, 12, "E_LENGTH@24 ");
	text = join("\r", &size);
	then_read(text, size, 12, "");
	then_read(text, size - 1, 12, "");
	text = join("\r\n", &size);
	then_read(text, size, 12, "");
	text = join("\n   \n\n", &size);
	then_read(text, size, 12, "");
}

static void a_file_that_is_rejected_says_nothing_more(void **state)
{
	(void)state;
	size_t size;
	char *text = join("", &size);
	memcpy(text + (size_t)11 * 200, text + (size_t)5 * 200, 200); /* the carrier once more */
	memcpy(text + (size_t)13 * 200, "\nnothing\n", 9);
	then_read(text, size, 2, "W_SERIAL_GAP@12 E_TRUNCATED@12 ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_records_without_lines),
		cmocka_unit_test(a_file_that_is_rejected_says_nothing_more),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
