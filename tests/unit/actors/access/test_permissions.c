/* Threads: one. */
#include "actors/access/permissions.h"
#include "tests/support/test.h"

static void a_right_has_one_spelling(void **unused)
{
	static const char *const same[][2] = {
		{"command order/*", "command order/*"},
		{"command order", "command order/*"},
		{"command order/* *", "command order/*"},
		{"\xef\xbb\xbf COMMAND\tOrder/Eu-*\xc2\xa0"
		 "Cancel \r\n",
			"command order/Eu-* Cancel"},
		{"query order/a/b Total", "query order/a/b Total"},
		{"command order $Effect", "command order/* $Effect"},
		{"feed *", "feed */*"},
		{"view Sales", "view Sales/*"},
		{"work Order", "work order"},
		{" Status ", "status"},
		{"ADMIN", "admin"},
	};
	(void)unused;
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		char text[AC_PERMISSION_TEXT];
		struct rt_errinfo info = {0};
		assert_err(ac_permission_normalize(same[i][0], text, &info), RT_OK);
		assert_string_equal(text, same[i][1]);
	}
}

static void what_is_no_right_is_told_why(void **unused)
{
	static const char *const wrong[][2] = {
		{"", "no such permission or preset"},
		{"commands order", "no such permission or preset"},
		{"join", "no such permission or preset"},
		{"command", "lacks its target"},
		{"write order/*", "the preset write takes no target"},
		{"status order", "too many words"},
		{"feed order Placed", "too many words"},
		{"command order/* Place Cancel", "too many words"},
		{"command order/*, query", "at the end of a part only"},
		{"command order,stock", "letters, digits"},
		{"command order/", "one side of the / is empty"},
		{"command /17", "one side of the / is empty"},
		{"command order/*-eu", "at the end of a part only"},
		{"command order/a|b", "an id must not contain |"},
		{"command troupe.access/tokens", "letters, digits"},
		{"command order $Copy", "letters, digits"},
		{"work order/17", "letters, digits"},
		{"work abcdefghijklmnopqrstuvwxyz0123456", "32 bytes at most"},
	};
	(void)unused;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		char text[AC_PERMISSION_TEXT];
		struct rt_errinfo info = {0};
		assert_err(ac_permission_normalize(wrong[i][0], text, &info), RT_E_INVAL);
		if (strstr(info.text, wrong[i][1]) == NULL) {
			fail_msg("\"%s\": %s", wrong[i][0], info.text);
		}
	}
}

static void assert_role(const char *role, const char *expected)
{
	struct ac_permission rights[AC_VERBS];
	char verbs[200] = "";
	for (uint32_t i = 0, count = ac_permission_expand(role, rights); i < count; i++) {
		strcat(strcat(verbs, i > 0 ? " " : ""), ac_verb_name(rights[i].verb));
		assert_true(ac_pattern_is_all(&rights[i].parts[0]));
	}
	assert_string_equal(verbs, expected);
}

static void roles_are_what_the_manual_says(void **unused)
{
	(void)unused;
	assert_role("read", "query events feed view");
	assert_role("write", "command query events feed view");
	assert_role("operate", "projection process status cluster audit timers inlet");
	assert_role("effects", "gate effects");
	assert_role("view-node", "query events feed view status gate");
	assert_role("effect of-a-later-release", "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_right_has_one_spelling),
		cmocka_unit_test(what_is_no_right_is_told_why),
		cmocka_unit_test(roles_are_what_the_manual_says),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
