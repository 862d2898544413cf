/* Mailboxes on a simulated thread: order, capacity, fairness and the end of a mailbox. */
#include <stdlib.h>

#include "runtime/base/container.h"
#include "runtime/sched/mailbox.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

#define SEEDS    40u
#define MESSAGES 500u

struct actor {
	struct rt_mailbox mailbox;
	uint32_t handled;
};

static struct rt_sim *sim;
static struct rt_thread *thread;
static struct rt_message messages[2][MESSAGES];
static struct actor *actors[2];
static uint32_t total; /* messages handled by all actors */

/* Runs a scenario once for each seed, on two actors with the given handlers. */
static void for_each_seed(uint32_t capacity, rt_mailbox_handler *first, rt_mailbox_handler *second,
	void (*scenario)(void))
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		sim = rt_sim_new(&(struct rt_system_options){.threads = 1}, seed);
		thread = rt_system_thread(rt_sim_system(sim), 0);
		total = 0;
		for (int i = 0; i < 2; i++) {
			actors[i] = calloc(1, sizeof(*actors[i]));
			assert_non_null(actors[i]);
			rt_mailbox_init(&actors[i]->mailbox, capacity, i == 0 ? first : second);
		}
		scenario();
		rt_sim_free(sim);
		free(actors[0]);
		free(actors[1]);
	}
}

static void push(int actor, uint32_t from, uint32_t to)
{
	for (uint32_t i = from; i < to; i++) {
		assert_err(rt_mailbox_push(thread, &actors[actor]->mailbox, &messages[actor][i]),
			RT_OK);
	}
}

static void run(void)
{
	assert_true(rt_sim_run(sim, 1000000));
}

static void destroy(int actor)
{
	rt_mailbox_done(thread, &actors[actor]->mailbox);
	free(actors[actor]);
	actors[actor] = NULL;
}

static void expect_in_order(struct rt_mailbox *mailbox, struct rt_message *message)
{
	struct actor *actor = RT_CONTAINER(mailbox, struct actor, mailbox);
	assert_ptr_equal(rt_thread_self(), thread);
	assert_ptr_equal(message, &messages[actor == actors[1]][actor->handled]);
	actor->handled++;
	total++;
}

static void push_between_steps(void)
{
	push(0, 0, 1);
	assert_int_equal(total, 0);
	for (uint32_t i = 0; i < MESSAGES; i += 20) {
		push(0, i == 0 ? 1 : i, i + 20);
		push(1, i, i + 20);
		(void)rt_sim_step(sim);
	}
	run();
	assert_int_equal(total, 2 * MESSAGES);
}

static void handles_each_message_once_in_order_and_later(void **state)
{
	(void)state;
	for_each_seed(MESSAGES, expect_in_order, expect_in_order, push_between_steps);
}

static void overfill(void)
{
	push(0, 0, 2);
	assert_err(rt_mailbox_push(thread, &actors[0]->mailbox, &messages[0][2]), RT_E_FULL);
	push(1, 0, 2);
	run();
	assert_int_equal(total, 4);
	push(0, 2, 4);
	run();
	assert_int_equal(total, 6);
}

static void a_full_mailbox_rejects_messages_until_it_is_served(void **state)
{
	(void)state;
	for_each_seed(2, expect_in_order, expect_in_order, overfill);
}

/* Pushes each message again, until 10,000 have been handled. */
static void stay_busy(struct rt_mailbox *mailbox, struct rt_message *message)
{
	if (++total <= 10000 - MESSAGES) {
		assert_err(rt_mailbox_push(thread, mailbox, message), RT_OK);
	}
}

static void expect_short_wait(struct rt_mailbox *mailbox, struct rt_message *message)
{
	(void)mailbox;
	(void)message;
	assert_in_range(total, 1, 8);
	actors[1]->handled++;
}

static void flood_the_first(void)
{
	push(0, 0, MESSAGES);
	push(1, 0, 1);
	run();
	assert_int_equal(total, 10000);
	assert_int_equal(actors[1]->handled, 1);
}

static void a_busy_mailbox_delays_its_neighbour_by_one_quantum(void **state)
{
	(void)state;
	for_each_seed(MESSAGES, stay_busy, expect_short_wait, flood_the_first);
}

static void push_one(void)
{
	push(0, 0, 1);
	run();
	assert_int_equal(total, 10000 - MESSAGES + 1);
}

static void a_handler_may_refill_the_mailbox_that_it_emptied(void **state)
{
	(void)state;
	for_each_seed(1, stay_busy, stay_busy, push_one);
}

static void destroy_self_at_third(struct rt_mailbox *mailbox, struct rt_message *message)
{
	expect_in_order(mailbox, message);
	if (actors[0]->handled == 3) {
		destroy(0);
	}
}

static void destroy_other_at_first(struct rt_mailbox *mailbox, struct rt_message *message)
{
	expect_in_order(mailbox, message);
	if (actors[1] != NULL) {
		destroy(1);
	}
}

static void fill_both_expect_13(void)
{
	push(0, 0, 10);
	push(1, 0, 10);
	run();
	assert_int_equal(total, 13);
}

static void a_handler_may_free_its_own_mailbox(void **state)
{
	(void)state;
	for_each_seed(MESSAGES, destroy_self_at_third, expect_in_order, fill_both_expect_13);
}

static void fill_both_expect_10(void)
{
	push(0, 0, 10);
	push(1, 0, 10);
	run();
	assert_int_equal(total, 10);
}

static void a_freed_mailbox_leaves_the_run_queue_with_its_messages(void **state)
{
	(void)state;
	for_each_seed(MESSAGES, destroy_other_at_first, expect_in_order, fill_both_expect_10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(handles_each_message_once_in_order_and_later),
		cmocka_unit_test(a_full_mailbox_rejects_messages_until_it_is_served),
		cmocka_unit_test(a_busy_mailbox_delays_its_neighbour_by_one_quantum),
		cmocka_unit_test(a_handler_may_refill_the_mailbox_that_it_emptied),
		cmocka_unit_test(a_handler_may_free_its_own_mailbox),
		cmocka_unit_test(a_freed_mailbox_leaves_the_run_queue_with_its_messages),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
