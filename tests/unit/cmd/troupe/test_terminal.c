#include <jansson.h>

#include "cmd/troupe/terminal.h"
#include "proto/utf8.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

/* What the filter makes of a text that is written `step` bytes at a time. The caller frees it. */
static char *filtered(struct rt_bytes text, size_t step)
{
	char *out = NULL;
	size_t size = 0;
	FILE *memory = open_memstream(&out, &size), *filter = tr_terminal_open(memory);
	for (size_t at = 0; at < text.size; at += step) {
		fwrite(text.data + at, 1, text.size - at < step ? text.size - at : step, filter);
		assert_int_equal(fflush(filter), 0);
	}
	assert_true(fclose(filter) == 0 && fclose(memory) == 0);
	assert_int_equal(strlen(out), size);
	return out;
}

static void escapes_the_same_wherever_a_write_ends(void **state)
{
	static const char text[] = "é€😀\033[2J\0\x7f\xc2\x9b\xe2\x80\xae\xe2\x80!\x9b\xc0\x9b\r\n";
	(void)state;
	for (size_t step = 1; step < sizeof(text); step++) {
		char *out = filtered(rt_bytes_of(text, sizeof(text) - 1), step);
		assert_string_equal(out, "é€😀\\u001b[2J\\ufffd\\u007f\\u009b\\u202e\\ufffd\\ufffd!"
					 "\\ufffd\\ufffd\\ufffd \n");
		free(out);
	}
}

static void json_keeps_its_value(void **state)
{
	static const char text[] =
		"{\t\"a\\\"\\\\\":\r\n\t[\"\x7f\xc2\x9b\\\\\xe2\x80\xae\",\t1]}\r\n";
	(void)state;
	char *out = filtered(rt_bytes_str(text), 1);
	json_t *before = json_loads(text, 0, NULL), *after = json_loads(out, 0, NULL);
	assert_true(before != NULL && json_equal(before, after));
	assert_null(strpbrk(out, "\t\r\x7f\xc2\xe2"));
	json_decref(before);
	json_decref(after);
	free(out);
}

static void any_bytes_become_text_without_controls(void **state)
{
	uint64_t seed = 1, noise[4096];
	(void)state;
	for (size_t i = 0; i < sizeof(noise) / sizeof(noise[0]); i++) {
		noise[i] = rt_random_splitmix(&seed);
	}
	char *out = filtered(rt_bytes_of(noise, sizeof(noise)), 7);
	assert_true(pr_utf8_valid(rt_bytes_str(out)));
	for (const uint8_t *at = (const uint8_t *)out; *at != '\0'; at++) {
		assert_true((*at >= ' ' || *at == '\n') && *at != 0x7f &&
			    (*at != 0xc2 || at[1] >= 0xa0));
	}
	free(out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(escapes_the_same_wherever_a_write_ends),
		cmocka_unit_test(json_keeps_its_value),
		cmocka_unit_test(any_bytes_become_text_without_controls),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
