/* The kit runs commands that are sent together all or none, as a node does. */
/* Threads: one. */
#include "tests/fixtures/purse/purse.h"
#include "tests/unit/sdk/c/testkit/fails.h"

#define AMOUNT(number)      TROUPE_MESSAGE(purse__amount, .amount = (number))
#define COINS(number)       TROUPE_MESSAGE(purse__purse, .coins = (number))
#define NOTED(words)        TROUPE_MESSAGE(purse__noted, .text = (words))
#define PAYMENT(id, number) TROUPE_MESSAGE(purse__payment, .to = (id), .amount = (number))
#define MOVE(from, to, number)                                                                  \
	(const struct troupe_part[]){                                                           \
		{"purse", to, "Put", AMOUNT(number)}, {"purse", from, "Take", AMOUNT(number)}}, \
		2
#define FIRST_ID "00000000000000000000000000000001"

static struct troupe_test *t;

static void then_coins(const char *id, int32_t coins)
{
	troupe_test_entity(t, "purse", id);
	troupe_then_state(t, COINS(coins));
}

static void each_entity_shows_its_own_part(void **state)
{
	(void)state;
	troupe_when_together(t, MOVE("z", "a", 3));
	troupe_then(t, TROUPE_MESSAGE(purse__changed, .by = -3));
	troupe_then_reply(t, COINS(7));
	troupe_test_entity(t, "purse", "a");
	troupe_then(t, TROUPE_MESSAGE(purse__changed, .by = 3));
	troupe_then_reply(t, COINS(3));
	troupe_then_view(
		t, "moves", "all", NULL, "[{\"id\":\"" FIRST_ID "\",\"seen\":2,\"events\":2}]");
	troupe_then_ordered(t, "purse", "seen", "Note", NOTED(FIRST_ID " 2"));
	assert_fails(troupe_then_part_refused(t, 0, "too little"), "no part refused");
}

static void a_refusal_of_the_last_part_leaves_the_first_undone(void **state)
{
	(void)state;
	troupe_when_together(t, MOVE("z", "a", 11));
	troupe_then_part_refused(t, 1, "too little");
	troupe_then_reply(t, COINS(10));
	assert_fails(troupe_then_part_refused(t, 0, "too little"), "part 1 refused");
	then_coins("a", 0);
	troupe_then_no_orders(t);
}

static void a_route_gets_all_replies_or_the_refusing_part(void **state)
{
	(void)state;
	troupe_when_request(t, "POST", "/purses/z/to/a", "{\"amount\":4}");
	troupe_then_response(t, 200, "{\"error\":\"4 and 6\"}");
	troupe_when_request(t, "POST", "/purses/z/to/a", "{\"amount\":7}");
	troupe_then_response(t, 409, "{\"error\":\"part 1 has 6: too little\"}");
	troupe_when_request(t, "POST", "/purses/z/to/z", "{\"amount\":1}");
	troupe_then_response(t, 400, NULL);
	then_coins("a", 4);
}

static void then_paying_notes(char *to, int32_t amount, char *text)
{
	troupe_test_entity(t, "purse", "z");
	troupe_when(t, PAYMENT(to, amount));
	troupe_when_delivered(t);
	troupe_test_entity(t, "purse", "outcomes");
	troupe_then(t, NOTED(text));
}

static void a_process_manager_gets_all_replies_or_the_refusing_part(void **state)
{
	(void)state;
	then_paying_notes("a", 4, "4 and 6");
	then_paying_notes("a", 7, "part 1 has 6: too little");
	then_paying_notes("", 1,
		"part -1 has -1: part 0: field id: needs 1 to 128 bytes without whitespace, "
		"control characters or '|'; encode other text, for example as base64url");
	then_coins("a", 4);
}

static void an_order_can_be_asserted_and_given_an_outcome(void **state)
{
	(void)state;
	troupe_when(t, PAYMENT("a", 4));
	assert_fails(troupe_then_ordered_together(t, MOVE("z", "a", 5)), "and purse/z Take");
	troupe_then_ordered_together(t, MOVE("z", "a", 4));
	troupe_when_outcome(
		t, &(struct troupe_outcome){.refused = true, .refused_part = 1, .error = "no"});
	troupe_then_ordered(t, "purse", "outcomes", "Note", NOTED("part 1 has -1: no"));
}

static void what_a_node_would_reject_fails_the_test(void **state)
{
	(void)state;
	assert_fails(
		troupe_when_named(t, "Take", AMOUNT(1)), "Take of purse must not be sent alone");
	assert_fails(troupe_when_together(t, MOVE("z", "z", 1)),
		"parts 0 and 1 are for the same entity");
	assert_fails(troupe_when_together(t, MOVE("z", "a", 1) - 1), "fewer than 2");
}

static void a_test_of_one_aggregate_may_send_any_command_alone(void **state)
{
	(void)state;
	struct troupe_test *one = troupe_test_aggregate(troupe_application.aggregates[0], "a");
	troupe_when_named(one, "Take", AMOUNT(1));
	troupe_then_refused(one, "too little");
	troupe_test_free(one);
}

static int begin(void **state)
{
	(void)state;
	t = troupe_test_application(&troupe_application);
	troupe_test_entity(t, "purse", "z");
	troupe_given(t, TROUPE_MESSAGE(purse__changed, .by = 10));
	return 0;
}

static int end(void **state)
{
	(void)state;
	troupe_test_free(t);
	return 0;
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		CASE(each_entity_shows_its_own_part),
		CASE(a_refusal_of_the_last_part_leaves_the_first_undone),
		CASE(a_route_gets_all_replies_or_the_refusing_part),
		CASE(a_process_manager_gets_all_replies_or_the_refusing_part),
		CASE(an_order_can_be_asserted_and_given_an_outcome),
		CASE(what_a_node_would_reject_fails_the_test),
		CASE(a_test_of_one_aggregate_may_send_any_command_alone),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
