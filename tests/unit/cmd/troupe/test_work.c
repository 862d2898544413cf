/* The parts of `troupe work` that read what a node sends: turns, addresses, the link. */
#include <stdio.h>
#include <sys/socket.h>
#include <troupe/client.h>
#include <unistd.h>

#include "cmd/examples/account/account.h"
#include "cmd/troupe/work/addresses.h"
#include "cmd/troupe/work/turns.h"
#include "proto/client/link.h"
#include "proto/work.pb-c.h"
#include "runtime/base/log.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define BUDGET_BYTES (64u * 1024u)

static struct ac_registry *registry;
static struct tr_turns turns;
static struct tr_buffer message;
static Troupe__Work__Results *results;

static int begin(void **state)
{
	(void)state;
	registry = ac_registry_new();
	tr_turns_init(&turns, registry, BUDGET_BYTES);
	message.size = 0;
	return ac_registry_add(registry, &account_aggregate, NULL) != RT_OK;
}

static int end(void **state)
{
	(void)state;
	tr_turns_done(&turns);
	ac_registry_free(registry);
	return turns.states.count != 0 || turns.states.bytes != 0;
}

/* At seq 0 a first turn, whose history opens the account. */
static void add_turn(uint64_t key, uint64_t seq, uint32_t deposits)
{
	size_t turn = tr_buffer_begin(&message, 2);
	tr_buffer_number(&message, 1, key);
	tr_buffer_number(&message, 4, seq);
	if (seq == 0) {
		tr_buffer_item(&message, 2, rt_bytes_str("account"));
		tr_buffer_item(&message, 3, rt_bytes_str("ann"));
		tr_buffer_item(&message, 6, rt_bytes_str("\012\015AccountOpened\020\001"));
	}
	for (uint32_t i = 0; i < deposits; i++) {
		tr_buffer_item(&message, 7, rt_bytes_str("\022\007Deposit\032\002\010\005"));
	}
	tr_buffer_number(&message, 9, deposits > 0 ? 3 : 0);
	tr_buffer_end(&message, turn);
}

static bool take(uint32_t session)
{
	struct tr_buffer packed = {0};
	struct tr_batch batch;
	uint8_t *exact = memcpy(malloc(message.size), message.data, message.size);
	bool good =
		tr_turns_take(&turns, session, rt_bytes_of(exact, message.size), &packed, &batch);
	troupe__work__results__free_unpacked(results, NULL);
	results = troupe__work__results__unpack(NULL, packed.size, packed.data);
	assert_non_null(results);
	message.size = 0;
	free(packed.data);
	free(exact);
	return good;
}

static const Troupe__Work__Result *result_of(
	uint32_t session, uint64_t key, uint64_t seq, uint32_t deposits)
{
	add_turn(key, seq, deposits);
	assert_true(take(session));
	assert_int_equal(results->n_results, 1);
	return results->results[0];
}

static void keeps_a_state_under_session_key_and_sequence_number(void **state)
{
	(void)state;
	assert_int_equal(result_of(0, 7, 0, 1)->snapshot.len, 0);
	assert_true(result_of(1, 7, 2, 1)->missing);
	assert_int_not_equal(result_of(0, 7, 2, 1)->snapshot.len, 0);
	assert_int_equal(result_of(0, 7, 3, 1000)->n_outcomes, 1000);
	assert_memory_equal(results->results[0]->outcomes[0]->reply.data, "\010\017", 2);
	assert_true(result_of(0, 7, 3, 1)->missing);
}

static void forgets_keys_and_sessions(void **state)
{
	(void)state;
	for (uint32_t session = 0; session < 3; session++) {
		result_of(session, 7, 0, 1);
	}
	tr_buffer_number(&message, 3, 7);
	assert_true(result_of(0, 7, 2, 1)->missing);
	tr_states_drop_session(&turns.states, 1);
	assert_true(result_of(1, 7, 2, 1)->missing);
	assert_false(result_of(2, 7, 2, 1)->missing);
}

static void drops_the_oldest_states_but_none_that_is_loading(void **state)
{
	(void)state;
	result_of(0, 1, 0, 0);
	result_of(0, 2, 0, 1);
	for (uint64_t key = 3; key < 2000; key++) {
		result_of(0, key, 0, 1);
		assert_false(result_of(0, 2, key - 1, 1)->missing);
		assert_in_range(turns.states.bytes, 1, BUDGET_BYTES);
	}
	assert_true(result_of(0, 3, 2, 1)->missing);
	assert_false(result_of(0, 1, 1, 1)->missing);
}

static void finds_all_states_when_they_are_many(void **state)
{
	(void)state;
	turns.states.budget_bytes = SIZE_MAX;
	for (uint64_t i = 0; i < 10000; i++) {
		assert_false(result_of(0, i % 5000, i < 5000 ? 0 : 2, 1)->missing);
	}
}

static void damaged_turns_are_refused_or_have_readable_results(void **state)
{
	uint64_t seed = 1;
	uint32_t refused = 0;
	(void)state;
	for (uint32_t i = 0; i < 20000; i++) {
		add_turn(1, 0, 2);
		add_turn(1, 3, 1);
		for (uint32_t k = 0; k <= i % 3; k++) {
			uint64_t random = rt_random_splitmix(&seed);
			message.data[(random >> 8) % message.size] = (uint8_t)random;
		}
		refused += !take(0);
	}
	assert_in_range(refused, 1000, 19000);
}

static bool decide_with_plans(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	troupe_timer_after(out, "again", 5, "Deposit", command->message);
	TROUPE_EFFECT(out, .url = "http://a/");
	return account_aggregate.decide(state, command, out);
}

static void gives_timers_and_effects_only_to_a_node_that_keeps_them(void **state)
{
	static struct troupe_aggregate planning;
	assert_int_equal(end(state), 0);
	planning = account_aggregate;
	planning.decide = decide_with_plans;
	registry = ac_registry_new();
	tr_turns_init(&turns, registry, BUDGET_BYTES);
	assert_err(ac_registry_add(registry, &planning, NULL), RT_OK);
	const Troupe__Work__Outcome *outcome = result_of(0, 7, 0, 2)->outcomes[1];
	assert_true(outcome->n_events == 1 && outcome->n_timers == 1 && outcome->n_effects == 1);
	assert_string_equal(outcome->timers[0]->name, "again");
	assert_string_equal(outcome->effects[0]->url, "http://a/");

	turns.drops_timers = true;
	outcome = result_of(0, 7, 3, 1)->outcomes[0];
	assert_int_equal(outcome->code, TROUPE_INTERNAL);
	assert_non_null(strstr(outcome->error, "upgrade the node"));
	assert_int_equal(outcome->n_events + outcome->n_timers + outcome->n_effects, 0);
	assert_false(result_of(0, 7, 3, 0)->missing);

	add_turn(8, 0, 1);
	message.data[message.size - 3] = 0; /* the amount, which is refused */
	assert_true(take(0));
	assert_int_equal(results->results[0]->outcomes[0]->code, TROUPE_REFUSED);
	assert_int_equal(results->results[0]->outcomes[0]->n_timers, 0);
}

static bool learn(struct tr_addresses *addresses, const char *const *urls)
{
	message.size = 0;
	for (uint64_t i = 0; urls[i] != NULL; i++) {
		size_t node = tr_buffer_begin(&message, 4);
		tr_buffer_number(&message, 1, i + 1);
		tr_buffer_item(&message, 2, rt_bytes_str(urls[i]));
		tr_buffer_end(&message, node);
	}
	return tr_addresses_learn(addresses, rt_bytes_of(message.data, message.size));
}

static void follows_the_nodes_and_keeps_the_address_that_was_given(void **state)
{
	static struct tr_addresses addresses;
	struct rt_errinfo info;
	(void)state;
	assert_err(tr_addresses_init(&addresses, " 'outside:1' ", &info), RT_OK);
	addresses.at[0].node = 1;
	assert_false(learn(&addresses, (const char *[]){"tcp://inside:1", NULL}));
	assert_true(learn(
		&addresses, (const char *[]){"tcp://inside:1", "tcp://b:1", "ws://c:1", NULL}));
	assert_false(learn(&addresses, (const char *[]){"tcp://inside:1", "tcp://b:1", NULL}));
	assert_true(learn(&addresses, (const char *[]){"tcp://inside:1", "tcp://b:2", NULL}));
	assert_int_equal(addresses.count, 2);
	assert_string_equal(addresses.at[0].url, "tcp://outside:1");
	assert_string_equal(addresses.at[1].url, "tcp://b:2");
}

/* How many answers a link finds in bytes that arrive `step` at a time; -1: it breaks. */
static int answers_in(const char *bytes, size_t size, size_t step)
{
	int pair[2], count = 0;
	struct pr_answer answer;
	struct rt_bytes body;
	uint32_t request;
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	struct pr_link link = {.fd = pair[0]};
	for (size_t at = 0; at < size && link.broken == NULL; at += step) {
		assert_true(write(pair[1], bytes + at, step < size - at ? step : size - at) > 0);
		pr_link_process(&link, POLLIN);
		while (pr_link_next(&link, &request, &body)) {
			count += request == 9 && pr_answers_next(&body, &answer) == 1 &&
				 answer.code == 5;
		}
	}
	count = link.broken != NULL ? -1 : count;
	pr_link_close(&link);
	close(pair[1]);
	return count;
}

static void reads_answers_however_they_are_cut_and_no_damaged_ones(void **state)
{
#define ANSWER "\0\0\0\0\0\0\0\010\200\0\0\011\012\002\020\005"
	char bytes[] = "\0SP\0\0\061\0\0" ANSWER ANSWER;
	const size_t size = sizeof(bytes) - 1;
	(void)state;
	for (size_t i = 0; i < size; i++) {
		assert_int_equal(answers_in(bytes, size, i + 1), 2);
		bytes[i] ^= 8;
		assert_true(answers_in(bytes, size, i + 1) < (i <= 12 ? 0 : 2));
		bytes[i] ^= 8;
	}
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		CASE(keeps_a_state_under_session_key_and_sequence_number),
		CASE(forgets_keys_and_sessions),
		CASE(drops_the_oldest_states_but_none_that_is_loading),
		CASE(finds_all_states_when_they_are_many),
		CASE(damaged_turns_are_refused_or_have_readable_results),
		CASE(gives_timers_and_effects_only_to_a_node_that_keeps_them),
		CASE(follows_the_nodes_and_keeps_the_address_that_was_given),
		CASE(reads_answers_however_they_are_cut_and_no_damaged_ones),
	};
	rt_log_set_level(RT_LOG_OFF);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
