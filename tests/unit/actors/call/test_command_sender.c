/* Records without a sender: those of earlier releases, of the node, and of callers without a token.
 * tests/integration/command_ids.py has the rest. */
/* Threads: one. */
#include "actors/call/command_sender.h"
#include "tests/support/test.h"

#define PROCESS_ID "0123456789abcdef"

struct command {
	const char *id, *by, *cause;
	uint32_t content;
};

static enum ac_sender_match compare(struct command first, struct command second, bool marked)
{
	const struct ps_record record = {.command_id = rt_bytes_str(first.id),
		.by = rt_bytes_str(first.by),
		.depends_on = rt_bytes_str(first.cause),
		.content = first.content};
	struct pr_call in = {.command_id = rt_bytes_str(second.id),
		.by = rt_bytes_str(second.by),
		.depends_on = rt_bytes_str(second.cause)};
	if (marked) {
		ac_sender_mark(&in, 7);
	}
	return ac_sender_compare(&in, second.content, &record);
}

static void a_retry_across_an_upgrade_is_a_repeat_with_any_token(void **state)
{
	(void)state;
	static const char *const ids[] = {"a", "timer:mine", "timer:1:2", "schedule:x", PROCESS_ID};
	for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
		for (uint32_t content = 8; content <= 9; content++) {
			const struct command first = {ids[i], "shop", "0:5", content};
			const struct command second = {ids[i], "shop-2", "0:5", content};
			assert_int_equal(compare(first, second, true), AC_SENDER_REPEAT);
		}
	}
}

static void a_record_of_format_1_is_a_repeat(void **state)
{
	(void)state;
	const struct command first = {PROCESS_ID, "", "", 0};
	assert_int_equal(compare(first, (struct command){PROCESS_ID, "", "0:5", 1}, false),
		AC_SENDER_REPEAT);
	assert_int_equal(compare(first, (struct command){PROCESS_ID, "shop", "", 8}, true),
		AC_SENDER_REPEAT);
}

static void other_content_is_an_error_only_for_the_same_token(void **state)
{
	(void)state;
	const struct command first = {"a", "shop", "", 8};
	assert_int_equal(
		compare(first, (struct command){"a", "shop", "", 10}, true), AC_SENDER_REUSED);
	assert_int_equal(
		compare(first, (struct command){"a", "mall", "", 10}, true), AC_SENDER_OTHER);
	assert_int_equal(
		compare(first, (struct command){"a", "mall", "", 11}, true), AC_SENDER_OTHER);
}

static void an_id_that_was_taken_before_the_upgrade_stops_no_process_manager(void **state)
{
	(void)state;
	const struct command order = {PROCESS_ID, "shop", "0:5", 1};
	assert_int_equal(compare((struct command){PROCESS_ID, "shop", "", 8}, order, false),
		AC_SENDER_OTHER);
	assert_int_equal(compare((struct command){PROCESS_ID, "shop", "", 1}, order, false),
		AC_SENDER_OTHER);
	assert_int_equal(compare((struct command){PROCESS_ID, "worker", "0:5", 1}, order, false),
		AC_SENDER_REPEAT);
}

static void the_token_that_caused_a_command_of_the_node_does_not_get_its_reply(void **state)
{
	(void)state;
	static const struct command derived[] = {{PROCESS_ID, "shop", "0:5", 1},
		{"schedule:0123456789abcdef:5000", "shop", "", 1}, {"timer:0:5:0", "shop", "", 8}};
	for (size_t i = 0; i < sizeof(derived) / sizeof(derived[0]); i++) {
		assert_int_equal(compare(derived[i], derived[i], true), AC_SENDER_OTHER);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_retry_across_an_upgrade_is_a_repeat_with_any_token),
		cmocka_unit_test(a_record_of_format_1_is_a_repeat),
		cmocka_unit_test(other_content_is_an_error_only_for_the_same_token),
		cmocka_unit_test(an_id_that_was_taken_before_the_upgrade_stops_no_process_manager),
		cmocka_unit_test(
			the_token_that_caused_a_command_of_the_node_does_not_get_its_reply),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
