#include "cmd/troupe/bench/compare.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define RUN(rate, p50) "{\"perSecond\":" #rate ",\"p50Us\":" #p50 ",\"callers\":4,\"failed\":0}\n"

static struct rt_errinfo info;

static json_t *side(struct rt_bytes text)
{
	json_t *results = NULL;
	assert_string_equal(tr_compare_parse(text, &results, &info) == RT_OK ? "" : info.text, "");
	return results;
}

/* Takes both. The text is to be cleared. */
static struct pr_buffer table(json_t *a, json_t *b)
{
	struct pr_buffer text = {0};
	json_t *comparison = tr_compare(a, b);
	tr_compare_table(comparison, &text);
	pr_buffer_add(&text, "", 1);
	json_decref(comparison);
	json_decref(a);
	json_decref(b);
	return text;
}

static void assert_table(const char *a, const char *b, const char *expected)
{
	struct pr_buffer text = table(side(rt_bytes_str(a)), side(rt_bytes_str(b)));
	assert_string_equal(text.data, expected);
	pr_buffer_clear(&text);
}

static void a_change_is_clear_only_beyond_the_spread(void **state)
{
	(void)state;
	assert_table(RUN(1000, 900) RUN(1300, 1000) RUN(1100, 1200),
		RUN(2100, 1100) RUN(1400, 2000) RUN(2300, 1000) RUN(9000, 3000),
		"all                   A          B      B/A\n"
		"  done/s          1,100      2,200    2.00x  better\n"
		"  p50           1.00 ms    1.55 ms    1.55x  within the spread\n"
		"\nmedians of 3 and 4 runs\n");
}

static void says_what_differs_and_shows_names_as_text(void **state)
{
	(void)state;
#define MIX(callers, p50)                                    \
	"{\"perSecond\":0,\"p50Us\":5,\"callers\":" #callers \
	",\"operations\":[{\"name\":\"A\",\"weight\":1},"    \
	"{\"name\":\"\\u001b[2J\",\"weight\":1,\"p50Us\":" #p50 "}]}"
	assert_table(MIX(4, 10), MIX(8, 2500000),
		"all                   A          B      B/A\n"
		"  done/s              0          0\n"
		"  p50              5 us       5 us    1.00x\n"
		"\\u001b[2J\n"
		"  p50             10 us     2.50 s 250000.00x\n"
		"\nmedians of 1 and 1 runs; at least three of each are needed to tell a change "
		"from noise\n"
		"the loads differ in: callers\n");
}

static void reads_results_however_they_were_saved(void **state)
{
	(void)state;
	static const char text[] = "troupe: opening 9 accounts\r\n" RUN(1, 2) "\r\n[\r\n  " RUN(
		3, 4) "," RUN(5, 6) "]";
	char wide[2 * sizeof(text)] = "\xff\xfe", marked[sizeof(text) + 3] = "\xef\xbb\xbf";
	for (size_t i = 0; text[i] != '\0'; i++) {
		marked[3 + i] = wide[2 + 2 * i] = text[i];
	}
	json_t *a = side(rt_bytes_str(marked)), *b = side(rt_bytes_of(wide, sizeof(wide)));
	assert_int_equal(json_array_size(a), 3);
	assert_true(json_equal(a, b));
	json_decref(a);
	json_decref(b);
	assert_err(
		tr_compare_parse(rt_bytes_str(RUN(1, 2) "{\"ok\":true}"), &a, &info), RT_E_INVAL);
	assert_string_equal(info.text,
		"line 2: expected a result, with perSecond and p50Us, found \"{\"ok\":true}\"");
	assert_err(tr_compare_parse(rt_bytes_str(RUN(1, 2) "{\n\"a\" 1}"), &a, &info), RT_E_INVAL);
	assert_memory_equal(info.text, "line 3: expected the JSON", 25);
	assert_err(tr_compare_parse(rt_bytes_str(" \n"), &a, &info), RT_E_INVAL);
}

static void damaged_results_are_compared_or_refused(void **state)
{
	(void)state;
	static const char text[] = MIX(4, 10) "\n" RUN(1e300, 1e-300),
			  letters[] = "{}[]\",:0-e9 \n\xff";
	struct rt_random random;
	rt_random_seed(&random, 1);
	unsigned good = 0;
	for (unsigned round = 0; round < 3000; round++) {
		char copy[sizeof(text)];
		memcpy(copy, text, sizeof(text));
		copy[rt_random_below(&random, sizeof(text) - 1)] =
			letters[rt_random_below(&random, sizeof(letters) - 1)];
		json_t *a = NULL;
		if (tr_compare_parse(rt_bytes_str(copy), &a, &info) == RT_OK) {
			struct pr_buffer shown = table(a, side(rt_bytes_str(text)));
			assert_non_null(strstr(shown.data, "medians of"));
			pr_buffer_clear(&shown);
			good++;
		}
	}
	assert_in_range(good, 100, 2900);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_change_is_clear_only_beyond_the_spread),
		cmocka_unit_test(says_what_differs_and_shows_names_as_text),
		cmocka_unit_test(reads_results_however_they_were_saved),
		cmocka_unit_test(damaged_results_are_compared_or_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
