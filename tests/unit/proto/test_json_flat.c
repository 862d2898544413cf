/* The fast path for flat JSON objects, compared with jansson. */
#include <stdlib.h>
#include <string.h>

#include "proto/json_flat.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

static const char *const usual[] = {
	"{\"amount\":1,\"ref\":\"rr\"}",
	" {\r\n\t\"a\" : -0 , \"b\": true, \"c\": false,\"\":null, \"e\":\"\" }\n",
	"{\"a\":-999999999999999999,\"b\":\"{[, :]}\",\"c\":100}",
};

/* Returns true if the fast path has accepted the text. */
static bool agrees_with_jansson(const char *text, size_t size)
{
	char *exact = malloc(size + (size == 0)); /* lets the sanitizer see a read past the end */
	memcpy(exact, text, size);
	json_t *ours = pr_json_flat_load(rt_bytes_of(exact, size));
	json_t *theirs = json_loadb(exact, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
	const bool accepted = ours != NULL;
	if (accepted && !json_equal(ours, theirs)) {
		fail_msg("jansson reads this differently: %.*s", (int)size, text);
	}
	json_decref(ours);
	json_decref(theirs);
	free(exact);
	return accepted;
}

static void accepts_the_usual_commands(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(usual) / sizeof(usual[0]); i++) {
		assert_true(agrees_with_jansson(usual[i], strlen(usual[i])));
	}
}

static void never_reads_a_text_differently_from_jansson(void **state)
{
	(void)state;
	static const char bytes[] = "{}[]\",:\\ \t\n\f-+.eE0019abcu\x7f\x80\xc3\x1f";
	struct rt_random random;
	rt_random_seed(&random, 38);
	uint32_t accepted = 0;
	for (int round = 0; round < 200000; round++) {
		char text[128];
		size_t size = (size_t)(stpcpy(text, usual[round % 3]) - text);
		for (uint32_t edits = 1 + rt_random_below(&random, 2); edits > 0; edits--) {
			/* Replaces, inserts or deletes one byte; the new byte may be NUL. */
			const size_t at = rt_random_below(&random, (uint32_t)size);
			const uint32_t kind = rt_random_below(&random, 3);
			const size_t removed = kind != 1, added = kind != 2;
			memmove(text + at + added, text + at + removed, size - at - removed);
			memset(text + at, bytes[rt_random_below(&random, sizeof(bytes))], added);
			size = size + added - removed;
		}
		accepted += agrees_with_jansson(text, round % 16 == 0 ? size / 2 : size);
	}
	assert_in_range(accepted, 10000, 150000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(accepts_the_usual_commands),
		cmocka_unit_test(never_reads_a_text_differently_from_jansson),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
