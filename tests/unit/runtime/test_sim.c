/* The simulator's seed, and nothing else, decides the order in which threads and mailboxes run. */
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/sched/mailbox.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

#define THREADS 3u
#define ACTORS  24u
#define BALLS   48u
#define THROWS  60u

/* A message that travels from actor to actor: by a post to the thread, then into the mailbox. */
struct ball {
	struct rt_post post;
	struct rt_message message;
	uint32_t actor, throws;
};

static struct rt_system *system_under_test;
static struct rt_mailbox mailboxes[ACTORS];
static struct ball balls[BALLS];
static uint64_t trace, handled;

static void deliver(struct rt_thread *thread, struct rt_post *post)
{
	struct ball *ball = RT_CONTAINER(post, struct ball, post);
	assert_err(rt_mailbox_push(thread, &mailboxes[ball->actor], &ball->message), RT_OK);
}

static void throw_on(struct ball *ball)
{
	ball->actor = (ball->actor + ball->throws++ * 5 + 1) % ACTORS;
	rt_thread_post(rt_system_thread(system_under_test, ball->actor % THREADS), &ball->post);
}

static void handle(struct rt_mailbox *mailbox, struct rt_message *message)
{
	struct ball *ball = RT_CONTAINER(message, struct ball, message);
	assert_ptr_equal(mailbox, &mailboxes[ball->actor]);
	trace = rt_hash_mix(trace + (uint64_t)(ball - balls) + 1);
	handled++;
	if (ball->throws < THROWS) {
		throw_on(ball);
	}
}

/* Returns a hash of the order in which the balls were handled. */
static uint64_t play(uint64_t seed)
{
	struct rt_sim *sim = rt_sim_new(&(struct rt_system_options){.threads = THREADS}, seed);
	system_under_test = rt_sim_system(sim);
	trace = handled = 0;
	for (uint32_t i = 0; i < ACTORS; i++) {
		rt_mailbox_init(&mailboxes[i], BALLS, handle);
	}
	for (uint32_t i = 0; i < BALLS; i++) {
		balls[i] = (struct ball){.post = {.run = deliver}, .actor = i % ACTORS};
		throw_on(&balls[i]);
	}
	assert_true(rt_sim_run(sim, 1000000));
	rt_sim_free(sim);
	assert_int_equal(handled, BALLS * THROWS);
	return trace;
}

static void same_seed_same_trace(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 30; seed++) {
		assert_int_equal(play(seed), play(seed));
	}
}

static void other_seeds_other_traces(void **state)
{
	(void)state;
	uint64_t seen[100];
	for (uint64_t seed = 0; seed < 100; seed++) {
		seen[seed] = play(seed);
		for (uint64_t i = 0; i < seed; i++) {
			assert_int_not_equal(seen[i], seen[seed]);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(same_seed_same_trace),
		cmocka_unit_test(other_seeds_other_traces),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
