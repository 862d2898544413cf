/* Threads: one. */
#include <string.h>

#include "runtime/base/text.h"
#include "tests/support/test.h"

#define assert_bytes(bytes, text)                                      \
	do {                                                           \
		struct rt_bytes got = (bytes);                         \
		assert_int_equal(got.size, sizeof(text) - 1);          \
		assert_memory_equal(got.data, text, sizeof(text) - 1); \
	} while (0)

static void marks_and_the_end_of_dos_are_no_part_of_a_file(void **state)
{
	(void)state;
	assert_bytes(rt_text_strip_bom(rt_bytes_str("a\n")), "a\n");
	assert_bytes(rt_text_strip_bom(rt_bytes_str("\xef\xbb\xbf"
						    "a\n\x1a")),
		"a\n");
	assert_bytes(rt_text_strip_bom(rt_bytes_str("a\x1a"
						    "b\x1a\x1a")),
		"a\x1a"
		"b");
	assert_bytes(rt_text_strip_bom(rt_bytes_str("\xef\xbb\xbf")), "");
	assert_bytes(rt_text_strip_bom(rt_bytes_str("\x1a")), "");
	assert_bytes(rt_text_strip_bom(rt_bytes_str("\xef\xbb")), "\xef\xbb");
}

static void blanks_of_every_kind_are_taken_off(void **state)
{
	(void)state;
	assert_bytes(rt_text_trim(rt_bytes_str(" \t a b \r\n")), "a b");
	assert_bytes(rt_text_trim(rt_bytes_str("\xc2\xa0Z\xc3\xbcrich\xe2\x80\xaf \xef\xbb\xbf")),
		"Z\xc3\xbcrich");
	assert_bytes(rt_text_trim(rt_bytes_str("\xe3\x80\x80\xe3\x80\x81\xe3\x80\x80")),
		"\xe3\x80\x81"); /* a comma of Japanese */
	assert_bytes(rt_text_trim(rt_bytes_str(" \xc2\xa0 ")), "");
	assert_bytes(rt_text_trim(rt_bytes_str("")), "");
	/* Bytes that are no text stay: whoever reads them says so. */
	assert_bytes(rt_text_trim(rt_bytes_str(" \xa0\xa0 ")), "\xa0\xa0");
}

static size_t to_utf8(struct rt_bytes text, char *out)
{
	enum rt_text_encoding order = rt_text_encoding(text);
	size_t size = 0;
	text = rt_bytes_of(text.data + 2, text.size - 2);
	for (size_t more; (more = rt_text_utf16_next(&text, order, out + size)) > 0;) {
		size += more;
	}
	return size;
}

/* "aü€" and a plane, U+2708 and U+1F6EB. */
static void utf16_becomes_utf8(void **state)
{
	char out[32];
	static const char little[] = "\xff\xfe"
				     "a\0\xfc\0\xac\x20\x08\x27\x3d\xd8\xeb\xde";
	static const char big[] = "\xfe\xff\0a\0\xfc\x20\xac\x27\x08\xd8\x3d\xde\xeb";
	static const char utf8[] = "a\xc3\xbc\xe2\x82\xac\xe2\x9c\x88\xf0\x9f\x9b\xab";
	(void)state;
	assert_int_equal(rt_text_encoding(rt_bytes_str("a,b")), RT_TEXT_NOT_UTF16);
	size_t size = to_utf8(rt_bytes_of(little, sizeof(little) - 1), out);
	assert_bytes(rt_bytes_of(out, size), utf8);
	size = to_utf8(rt_bytes_of(big, sizeof(big) - 1), out);
	assert_bytes(rt_bytes_of(out, size), utf8);
}

static void half_a_character_waits_or_is_marked(void **state)
{
	char out[4];
	struct rt_bytes cut = rt_bytes_of("\x3d\xd8\xeb", 3);
	struct rt_bytes lone = rt_bytes_of("\x3d\xd8"
					   "a\0",
		4);
	(void)state;
	assert_int_equal(rt_text_utf16_next(&cut, RT_TEXT_UTF16_LE, out), 0);
	assert_int_equal(cut.size, 3);
	assert_int_equal(rt_text_utf16_next(&lone, RT_TEXT_UTF16_LE, out), 3);
	assert_memory_equal(out, "\xef\xbf\xbd", 3);
	assert_int_equal(rt_text_utf16_next(&lone, RT_TEXT_UTF16_LE, out), 1);
	assert_int_equal(out[0], 'a');
}

static void truncation_cuts_no_character(void **state)
{
	const struct rt_bytes text = rt_bytes_str("a\xe2\x82\xacz");
	(void)state;
	assert_bytes(rt_text_truncate(text, 0), "");
	assert_bytes(rt_text_truncate(text, 3), "a");
	assert_bytes(rt_text_truncate(text, 4), "a\xe2\x82\xac");
	assert_bytes(rt_text_truncate(text, 5), "a\xe2\x82\xacz");
}

static void slices_are_compared_copied_and_printed(void **state)
{
	const struct rt_bytes none = {0}, text = rt_bytes_str("ab\xf0");
	char hex[7];
	(void)state;
	assert_true(rt_bytes_is(none, "") && !rt_bytes_is(text, "ab"));
	assert_true(rt_bytes_has_prefix(text, "ab") && rt_bytes_has_prefix(none, ""));
	assert_false(rt_bytes_has_prefix(text, "b") || rt_bytes_has_prefix(none, "a"));
	struct rt_bytes copy = rt_bytes_dup(none);
	assert_string_equal(copy.data, "");
	rt_bytes_free(copy);
	copy = rt_bytes_dup(text);
	assert_string_equal(copy.data, "ab\xf0");
	rt_bytes_free(copy);
	*rt_put_hex(hex, text) = '\0';
	assert_string_equal(hex, "6162f0");
}

static void a_prefix_sorts_first(void **state)
{
	(void)state;
	assert_true(rt_bytes_compare(rt_bytes_str("ab"), rt_bytes_str("abc")) < 0);
	assert_true(rt_bytes_compare(rt_bytes_str("\xf0"), rt_bytes_str("abc")) > 0);
	assert_int_equal(rt_bytes_compare((struct rt_bytes){0}, rt_bytes_str("")), 0);
}

static void formatted_text_may_have_any_length(void **state)
{
	(void)state;
	char *text = rt_text_format("%s%5000d", "n", 7);
	assert_int_equal(strlen(text), 5001);
	free(text);
}

static void splits_a_list_and_keeps_empty_items(void **state)
{
	(void)state;
	const char *list = "a,, b,";
	static const char *const items[] = {"a", "", " b", ""};
	struct rt_bytes item;
	for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
		assert_true(rt_text_next_item(&list, &item));
		assert_true(rt_bytes_is(item, items[i]));
	}
	assert_false(rt_text_next_item(&list, &item));
}

static void matches_a_prefix_in_either_case(void **state)
{
	(void)state;
	assert_true(rt_text_begins(rt_bytes_str("BEARER x"), "bearer"));
	assert_false(rt_text_begins(rt_bytes_of("bearer", 5), "bearer"));
}

static void writes_decimal_numbers(void **state)
{
	(void)state;
	char text[24];
	*rt_put_decimal(rt_put_decimal(text, 0), 10) = '\0';
	assert_string_equal(text, "010");
	*rt_put_decimal(text, UINT64_MAX) = '\0';
	assert_string_equal(text, "18446744073709551615");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(splits_a_list_and_keeps_empty_items),
		cmocka_unit_test(matches_a_prefix_in_either_case),
		cmocka_unit_test(writes_decimal_numbers),
		cmocka_unit_test(marks_and_the_end_of_dos_are_no_part_of_a_file),
		cmocka_unit_test(blanks_of_every_kind_are_taken_off),
		cmocka_unit_test(truncation_cuts_no_character),
		cmocka_unit_test(slices_are_compared_copied_and_printed),
		cmocka_unit_test(a_prefix_sorts_first),
		cmocka_unit_test(formatted_text_may_have_any_length),
		cmocka_unit_test(utf16_becomes_utf8),
		cmocka_unit_test(half_a_character_waits_or_is_marked),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
