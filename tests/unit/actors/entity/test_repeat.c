/* Command ids that come again: with the same command, with another one, for another entity. */
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define COMMAND TROUPE__KIND__KIND_COMMAND

static struct bed bed;

static int setup(void **state)
{
	(void)state;
	bed_open(&bed);
	bed_lead(&bed, 1);
	assert_int_equal(bed_ask(&bed, COMMAND, "a", "Open", "", NULL), 0);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	bed_close(&bed);
	return 0;
}

struct wanted {
	const char *account, *id, *name, *payload;
};

/* The code; what else is answered stays in *c until bed_end. */
static uint32_t order(struct bed_call *c, const struct wanted *wanted)
{
	bed_call(c, COMMAND, wanted->account, wanted->name, wanted->payload);
	bed_command_id(c, wanted->id);
	return bed_run(&bed, c);
}

static void assert_first_answer(const struct wanted *wanted, uint64_t offset)
{
	struct bed_call c;
	assert_int_equal(order(&c, wanted), TROUPE__CODE__CODE_OK);
	assert_true(c.call.out.repeated);
	assert_int_equal(c.call.out.offset, offset);
	assert_string_equal(c.text, "{\"balance\":100}");
	bed_end(&c);
}

static void assert_refused(const struct wanted *wanted)
{
	static const char begin[] = "field commandId: the command id was used before, at 20";
	struct bed_call c;
	assert_int_equal(order(&c, wanted), TROUPE__CODE__CODE_BAD_REQUEST);
	assert_memory_equal(c.text, begin, sizeof(begin) - 1);
	bed_end(&c);
}

static const struct wanted first = {"a", "pay-1", "Deposit", "{\"amount\":100}"};

/* While its record is known in memory, and when only its row on disk is. */
static void with_and_without_the_table(void (*check)(void))
{
	struct bed_call c;
	assert_int_equal(order(&c, &first), TROUPE__CODE__CODE_OK);
	assert_false(c.call.out.repeated);
	assert_int_equal(c.call.out.offset, 2);
	bed_end(&c);
	check();
	bed_index(&bed);
	bed_drop(&bed);
	bed_lead(&bed, 2);
	check();
}

static void check_same_content(void)
{
	struct wanted again = first;
	assert_first_answer(&again, 2);
	again.payload = " { \"ref\" : \"\", \"amount\" : \"100\" } ";
	assert_first_answer(&again, 2);
}

static void the_same_content_is_a_repeat_however_it_is_written(void **state)
{
	(void)state;
	with_and_without_the_table(check_same_content);
}

static void check_other_content(void)
{
	assert_refused(&(struct wanted){"a", "pay-1", "Deposit", "{\"amount\":900}"});
	assert_refused(&(struct wanted){"a", "pay-1", "WithdrawAtm", "{\"amount\":100}"});
	assert_refused(&(struct wanted){"a", "pay-1", "Nothing", "{\"amount\":100}"});
	assert_first_answer(&first, 2);
}

static void other_content_is_refused(void **state)
{
	(void)state;
	with_and_without_the_table(check_other_content);
}

static void other_content_is_refused_while_the_first_is_not_committed(void **state)
{
	(void)state;
	struct bed_call one, other;
	bed_call(&one, COMMAND, "a", "Deposit", "{\"amount\":100}");
	bed_command_id(&one, "pay-1");
	bed_call(&other, COMMAND, "a", "Deposit", "{\"amount\":900}");
	bed_command_id(&other, "pay-1");
	bed_do(&bed, bed_submit, &one);
	bed_do(&bed, bed_submit, &other);
	assert_false(bed_is_over(&other));
	bed_write(&bed);
	bed_commit(&bed, 2);
	assert_int_equal(bed_wait(&one), TROUPE__CODE__CODE_OK);
	assert_int_equal(bed_wait(&other), TROUPE__CODE__CODE_BAD_REQUEST);
	bed_end(&one);
	bed_end(&other);
}

/* Protobuf: fields in another order, a default that is sent, one that is not known here. */
static void the_same_content_is_a_repeat_in_protobuf(void **state)
{
	(void)state;
	static const uint8_t ways[][10] = {
		{4, 0x08, 100, 0x12, 0},
		{4, 0x12, 0, 0x08, 100},
		{2, 0x08, 100},
	};
	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		struct bed_call c;
		bed_call(&c, COMMAND, "a", "Deposit", "");
		bed_command_id(&c, "pay-1");
		c.call.in.json = false;
		c.call.in.payload = rt_bytes_of(ways[i] + 1, ways[i][0]);
		assert_int_equal(bed_run(&bed, &c), TROUPE__CODE__CODE_OK);
		assert_int_equal(c.call.out.repeated, i > 0);
		bed_end(&c);
	}
	assert_first_answer(&first, 2);
}

static void what_is_not_known_here_is_content_in_any_order(void **state)
{
	(void)state;
	static const uint8_t ways[][10] = {
		{8, 0x08, 100, 0x78, 1, 0x70, 2, 0x70, 3},
		{8, 0x70, 2, 0x70, 3, 0x08, 100, 0x78, 1},
		{8, 0x08, 100, 0x78, 2, 0x70, 2, 0x70, 3},
		{8, 0x08, 100, 0x78, 1, 0x70, 3, 0x70, 2},
	};
	static const uint32_t codes[] = {
		0, 0, TROUPE__CODE__CODE_BAD_REQUEST, TROUPE__CODE__CODE_BAD_REQUEST};
	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		struct bed_call c;
		bed_call(&c, COMMAND, "a", "Deposit", "");
		bed_command_id(&c, "pay-1");
		c.call.in.json = false;
		c.call.in.payload = rt_bytes_of(ways[i] + 1, ways[i][0]);
		assert_int_equal(bed_run(&bed, &c), codes[i]);
		bed_end(&c);
	}
}

static void who_words_a_repeat_anew_says_what_it_stands_for(void **state)
{
	(void)state;
	static const struct {
		const char *payload;
		uint32_t content, code;
	} ways[] = {{"{\"amount\":100}", 5, 0}, {"{\"amount\":101}", 5, 0},
		{"{\"amount\":100}", 6, TROUPE__CODE__CODE_BAD_REQUEST}};
	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		struct bed_call c;
		bed_call(&c, COMMAND, "a", "Deposit", ways[i].payload);
		bed_command_id(&c, "pay-1");
		c.call.in.content = ways[i].content;
		assert_int_equal(bed_run(&bed, &c), ways[i].code);
		assert_int_equal(c.call.out.repeated, i == 1);
		bed_end(&c);
	}
}

/* Its record says nothing about the content. */
static void a_repeat_of_an_earlier_version_s_command_is_answered(void **state)
{
	(void)state;
	struct bed_call c;
	bed_drop(&bed);
	bed_replace(&bed, 2, 100, 100, "pay-1");
	bed_lead(&bed, 2);
	assert_int_equal(order(&c, &(struct wanted){"a", "pay-1", "Deposit", "{\"amount\":900}"}),
		TROUPE__CODE__CODE_OK);
	assert_true(c.call.out.repeated);
	bed_end(&c);
}

static void check_other_entity(void)
{
	assert_first_answer(&first, 2);
}

/* One id for a whole import. */
static void an_id_has_one_effect_on_each_entity(void **state)
{
	(void)state;
	char name[16];
	with_and_without_the_table(check_other_entity);
	for (int i = 0; i < 200; i++) {
		struct bed_call c;
		snprintf(name, sizeof(name), "i%d", i / 2);
		assert_int_equal(order(&c, &(struct wanted){name, "pay-1", "Open", ""}), 0);
		assert_int_equal(c.call.out.repeated, i % 2);
		bed_end(&c);
	}
}

/* Decided anew, it could have an effect by then. */
static void what_changed_nothing_is_known_again(void **state)
{
	(void)state;
	struct bed_call c;
	static const struct wanted nothing = {"a", "undo-1", "RevertTransfer", "{\"amount\":1}"};
	assert_int_equal(order(&c, &nothing), TROUPE__CODE__CODE_OK);
	assert_int_equal(c.call.out.events, 0);
	assert_false(c.call.out.repeated);
	bed_end(&c);
	struct bed_call deposit;
	assert_int_equal(order(&deposit, &first), TROUPE__CODE__CODE_OK);
	bed_end(&deposit);
	assert_int_equal(order(&c, &nothing), TROUPE__CODE__CODE_OK);
	assert_true(c.call.out.repeated);
	assert_int_equal(c.call.out.seq, 1);
	assert_string_equal(c.text, "{\"balance\":0}");
	bed_end(&c);
}

static void doubt_all_ids(struct bed *of, void *arg)
{
	(void)arg;
	of->shard.dedupe.complete = false;
}

static void pass_deadline(struct bed *of, void *call)
{
	(void)of;
	((struct bed_call *)call)->call.deadline_ms = 1;
}

/* A transaction would take a part that is marked as repeated for one that has taken effect. */
static void a_new_command_that_fails_after_its_lookup_is_no_repeat(void **state)
{
	(void)state;
	struct bed_call c;
	bed_do(&bed, doubt_all_ids, NULL);
	bed_hold_reads(&bed);
	const uint64_t lookups = bed.host.count.id_lookups;
	bed_call(&c, COMMAND, first.account, first.name, first.payload);
	bed_command_id(&c, first.id);
	bed_do(&bed, bed_submit, &c);
	bed_write(&bed);
	bed_do(&bed, pass_deadline, &c);
	bed_release_reads(&bed);
	assert_int_equal(bed_wait(&c), TROUPE__CODE__CODE_UNAVAILABLE);
	assert_int_equal(bed.host.count.id_lookups, lookups + 1);
	assert_false(c.call.out.repeated);
	bed_end(&c);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_same_content_is_a_repeat_however_it_is_written),
		TEST(the_same_content_is_a_repeat_in_protobuf),
		TEST(what_is_not_known_here_is_content_in_any_order),
		TEST(other_content_is_refused),
		TEST(other_content_is_refused_while_the_first_is_not_committed),
		TEST(who_words_a_repeat_anew_says_what_it_stands_for),
		TEST(a_repeat_of_an_earlier_version_s_command_is_answered),
		TEST(an_id_has_one_effect_on_each_entity),
		TEST(what_changed_nothing_is_known_again),
		TEST(a_new_command_that_fails_after_its_lookup_is_no_repeat),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
