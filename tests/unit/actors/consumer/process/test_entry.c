/* Which commands of a process manager count as the same. */
/* Threads: one. */
#include <stdio.h>
#include <string.h>

#include "actors/consumer/process/entry.h"
#include "tests/support/test.h"

static Troupe__Journal__Entry *pay(const char *payload, bool json)
{
	return ac_entry_new(&(struct pr_call){.type = rt_bytes_str("purse"),
		.id = rt_bytes_str("1"),
		.name = rt_bytes_str("Pay"),
		.payload = rt_bytes_str(payload),
		.json = json});
}

static void expect(const char *one, const char *other, bool json, enum ac_likeness likeness)
{
	Troupe__Journal__Entry *a = pay(one, json), *b = pay(other, json);
	if (ac_entry_compare(a, b) != likeness || ac_entry_compare(b, a) != likeness) {
		fail_msg("%s and %s: expected %d, found %d", one, other, likeness,
			ac_entry_compare(a, b));
	}
	ac_entry_free(a);
	ac_entry_free(b);
}

static void the_spelling_of_json_does_not_matter(void **state)
{
	(void)state;
	expect("{\"a\":1,\"b\":[\"\\u00e9\",{\"x\":1,\"y\":2}]}",
		" {\"b\":[\"\xc3\xa9\",{\"y\":2,\"x\":1}], \"a\":1.0}", true, AC_ENTRY_SAME);
	expect("", "{}", true, AC_ENTRY_SAME);
}

static void further_fields_are_similar_at_any_depth(void **state)
{
	(void)state;
	expect("{\"a\":1}", "{\"a\":1,\"b\":\"EUR\"}", true, AC_ENTRY_SIMILAR);
	expect("{\"l\":[{\"a\":1}]}", "{\"l\":[{\"a\":1,\"b\":2}]}", true, AC_ENTRY_SIMILAR);
	expect("{}", "{\"fast\":false}", true, AC_ENTRY_SIMILAR);
	expect("\x08\x01", "\x08\x01\x10\x02", false, AC_ENTRY_SIMILAR);
}

static void any_other_value_is_another_command(void **state)
{
	static const char *const pairs[][2] = {{"{\"a\":1}", "{\"a\":2}"},
		{"{\"a\":1}", "{\"b\":1}"}, {"{}", "{\"a\":1}"},
		{"{\"a\":1,\"b\":2}", "{\"a\":1,\"c\":2}"}, {"{\"a\":0}", "{\"a\":false}"},
		{"{\"a\":1}", "{\"a\":\"1\"}"}, {"{\"a\":[1,2]}", "{\"a\":[2,1]}"},
		{"{\"a\":[1]}", "{\"a\":[1,1]}"},
		{"{\"l\":[{\"a\":1}]}", "{\"l\":[{\"a\":1},{\"a\":2}]}"},
		{"{\"a\":9007199254740992}", "{\"a\":9007199254740993}"},
		{"{\"a\":18446744073709551614}", "{\"a\":18446744073709551615}"}};
	(void)state;
	for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
		expect(pairs[i][0], pairs[i][1], true, AC_ENTRY_OTHER);
	}
	expect("\x08\x01", "\x08\x02", false, AC_ENTRY_OTHER);
	expect("\x08\x01", "\x08\x01\x08\x01", false, AC_ENTRY_OTHER);
}

static void the_last_of_many_fields_counts(void **state)
{
	char one[4096] = "{", other[4096];
	(void)state;
	for (int i = 0; i < 200; i++) {
		snprintf(one + strlen(one), 16, "\"f%d\":1%s", i, i < 199 ? "," : "}");
	}
	memcpy(other, one, sizeof(one));
	expect(one, other, true, AC_ENTRY_SAME);
	other[strlen(other) - 2] = '2';
	expect(one, other, true, AC_ENTRY_OTHER);
}

static void a_difference_names_the_field_and_no_value(void **state)
{
	Troupe__Journal__Entry *a = pay("{\"lines\":[{\"sku\":\"tea\"}]}", true);
	Troupe__Journal__Entry *b = pay("{\"lines\":[{\"sku\":\"gin\"}]}", true);
	char text[AC_ENTRY_TEXT];
	(void)state;
	ac_entry_describe(a, b, text);
	assert_string_equal(text, "Pay to purse/1 with another value of field lines[0].sku");
	ac_entry_free(a);
	ac_entry_free(b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_spelling_of_json_does_not_matter),
		cmocka_unit_test(further_fields_are_similar_at_any_depth),
		cmocka_unit_test(any_other_value_is_another_command),
		cmocka_unit_test(the_last_of_many_fields_counts),
		cmocka_unit_test(a_difference_names_the_field_and_no_value),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
