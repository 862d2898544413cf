/* traceparent, against the grammar of W3C Trace Context. */
/* Threads: one. */
#include <regex.h>
#include <string.h>

#include "proto/trace.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define GOOD "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

static void what_is_read_is_written_again(void **state)
{
	(void)state;
	struct pr_trace trace = {.maker = PR_TRACE_PROCESS};
	uint8_t text[PR_TRACE_CHARS];
	assert_int_equal(pr_trace_print(&trace, text).size, 0);
	assert_true(pr_trace_read(rt_bytes_str(" " GOOD "\r\n"), &trace));
	assert_int_equal(trace.id[0], 0x4b);
	assert_int_equal(trace.parent[7], 0xb7);
	assert_int_equal(trace.flags, PR_TRACE_SAMPLED);
	assert_true(rt_bytes_equal(pr_trace_print(&trace, text), rt_bytes_str(GOOD)));
	assert_false(pr_trace_read(rt_bytes_str(""), &trace));
	assert_false(trace.given);
	assert_int_equal(trace.flags, 0);
	assert_int_equal(trace.maker, PR_TRACE_PROCESS);
}

static bool is_valid(const regex_t *grammar, const char *text)
{
	return regexec(grammar, text, 0, NULL, 0) == 0 && strncmp(text, "ff", 2) != 0 &&
	       (strncmp(text, "00", 2) != 0 || strlen(text) == PR_TRACE_CHARS) &&
	       strspn(text + 3, "0") < 32 && strspn(text + 36, "0") < 16;
}

static void changed_ones_are_valid_as_the_grammar_says(void **state)
{
	(void)state;
	static const char marks[] = "000ff1a9-gF/:`,";
	regex_t grammar;
	struct rt_random random;
	unsigned valid = 0;
	rt_random_seed(&random, 1);
	assert_int_equal(
		regcomp(&grammar, "^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-.*)?$",
			REG_EXTENDED | REG_NOSUB),
		0);
	for (unsigned round = 0; round < 20000; round++) {
		char text[] = "f0-00000000000000000000000000000001-1000000000000000-01-more";
		for (uint64_t n = rt_random_next(&random) % 4; n > 0; n--) {
			size_t at = rt_random_next(&random) % (sizeof(text) - 1);
			text[at] = marks[rt_random_next(&random) % (sizeof(marks) - 1)];
		}
		text[sizeof(text) - 1 - rt_random_next(&random) % 7] = '\0';
		struct pr_trace trace = {0};
		uint8_t again[PR_TRACE_CHARS];
		assert_int_equal(
			pr_trace_read(rt_bytes_str(text), &trace), is_valid(&grammar, text));
		if (trace.given) {
			valid++;
			assert_memory_equal(pr_trace_print(&trace, again).data + 2, text + 2, 51);
		}
	}
	assert_in_range(valid, 2000, 18000);
	regfree(&grammar);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_read_is_written_again),
		cmocka_unit_test(changed_ones_are_valid_as_the_grammar_says),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
