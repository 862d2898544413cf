/* What metadata may say, compared with jansson, and that encoded values are read back unchanged. */
/* Threads: one. */
#include <jansson.h>
#include <troupe/metadata.h>

#include "proto/metadata.h"
#include "tests/support/test.h"

static void rejects(struct rt_bytes text, rt_err code, const char *cause)
{
	struct pr_metadata metadata;
	struct rt_errinfo info = {0};
	assert_err(pr_metadata_parse(text, &metadata, &info), code);
	if (strstr(info.text, cause) == NULL) {
		fail_msg("expected \"%s\", found \"%s\"", cause, info.text);
	}
}

static void names_place_and_cause_of_each_fault(void **state)
{
	(void)state;
	static const char *const faults[][2] = {{" ", "'{' at byte 2"}, {"[]", "'{' at byte 1"},
		{"{a:1}", "double quotes at byte 2"}, {"{\"a\":\"\",}", "double quotes at byte 9"},
		{"{\"a\" \"\"}", "':' at byte 6"}, {"{\"a\":\"\"", "',' or '}' at byte 8"},
		{"{}x", "the end at byte 3"}, {"{\"\":\"\"}", "key number 1"},
		{"{\"a\":\"\",\"b c\":\"\"}", "key number 2"},
		{"{\"a\":\"\",\"a\":\"\"}", "\"a\" occurs twice"},
		{"{\"a\":null}", "\"a\" is not a string"}, {"{\"a\":\"b", "closing quote"},
		{"{\"a\":\"\n\"}", "control character"}, {"{\"a\":\"\xc3\"}", "not UTF-8"},
		{"{\"a\":\"\\u0000\"}", "escape"}, {"{\"a\":\"\\ud83d\"}", "surrogate"},
		{"{\"a\":\"\\ude00\\ude00\"}", "surrogate"}, {"{\"a\":\"\\x\"}", "escape"}};
	for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
		rejects(rt_bytes_str(faults[i][0]), RT_E_INVAL, faults[i][1]);
	}
	rejects(rt_bytes_of("{}\0", 3), RT_E_INVAL, "the end");
}

static void holds_its_limits_exactly(void **state)
{
	(void)state;
	uint8_t room[PR_METADATA_BYTES];
	struct pr_metadata metadata;
	char text[PR_METADATA_BYTES] = "";
	memset(text, 'x', PR_METADATA_KEY_MAX + 1);
	rejects(pr_metadata_encode(TROUPE_METADATA(text, ""), room), RT_E_INVAL, "key number 1");

	const char *pairs[2 * PR_METADATA_KEYS_MAX + 3] = {NULL};
	for (size_t i = 0; i < 2 * PR_METADATA_KEYS_MAX + 2; i++) {
		pairs[i] = i % 2 == 0 ? text + 1 + i : "";
	}
	rejects(pr_metadata_encode(pairs, room), RT_E_INVAL, "more than 16 keys");
	pairs[2 * PR_METADATA_KEYS_MAX] = NULL;
	assert_err(pr_metadata_parse(pr_metadata_encode(pairs, room), &metadata, NULL), RT_OK);

	memset(text, 'x', PR_METADATA_MAX - strlen("{'a':''}"));
	assert_err(pr_metadata_parse(
			   pr_metadata_encode(TROUPE_METADATA("a", text), room), &metadata, NULL),
		RT_OK);
	rejects(pr_metadata_encode(TROUPE_METADATA("ab", text), room), RT_E_TOOLARGE, "2048");
	rejects(pr_metadata_encode(TROUPE_METADATA("a"), room), RT_E_INVAL, "not a string");
}

static void reads_back_what_was_encoded(void **state)
{
	(void)state;
	static const char odd[] = "\"},\"b\":\"\\\n\x01\xc3\xa9";
	uint8_t room[PR_METADATA_BYTES];
	char text[PR_METADATA_BYTES], value[TROUPE_METADATA_SIZE];
	pr_metadata_string(pr_metadata_encode(TROUPE_METADATA("ab", odd, "a", ""), room), text);
	assert_string_equal(troupe_metadata(text, "ab", value), odd);
	assert_string_equal(troupe_metadata(text, "a", value), "");
	assert_null(troupe_metadata(text, "b", value));
	assert_null(troupe_metadata("", "a", value));
	assert_null(troupe_metadata(NULL, "a", value));
}

/* Replaces each byte of a value in turn with every other byte. */
static void agrees_with_jansson_about_values(void **state)
{
	(void)state;
	char text[] = "{\"a\":\"\\u00e9\\u20AC\\ud83d\\ude00\\u0041\\/\\t\xe2\x82\xac\"\n}";
	char value[TROUPE_METADATA_SIZE];
	for (size_t at = 4; at < sizeof(text) - 1; at++) {
		char kept = text[at];
		for (int byte = 1; byte < 256; byte++) {
			text[at] = (char)byte;
			json_t *json = json_loads(text, 0, NULL);
			const char *expected = json_string_value(json_object_get(json, "a"));
			const char *found = troupe_metadata(text, "a", value);
			assert_string_equal(found != NULL ? found : "none",
				expected != NULL ? expected : "none");
			json_decref(json);
		}
		text[at] = kept;
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_place_and_cause_of_each_fault),
		cmocka_unit_test(holds_its_limits_exactly),
		cmocka_unit_test(reads_back_what_was_encoded),
		cmocka_unit_test(agrees_with_jansson_about_values),
	};
	return cmocka_run_group_tests_name("proto/metadata", tests, NULL, NULL);
}
