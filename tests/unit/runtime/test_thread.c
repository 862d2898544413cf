#include <unistd.h>

#include "runtime/sched/mailbox.h"
#include "runtime/sched/thread.h"
#include "tests/support/test.h"

static struct rt_system *new_system(struct rt_system_options options)
{
	struct rt_system *system = NULL;
	struct rt_errinfo info;
	assert_err(rt_system_new(&options, &system, &info), RT_OK);
	return system;
}

static void start(struct rt_system *system)
{
	struct rt_errinfo info;
	assert_err(rt_system_start(system, &info), RT_OK);
}

/* ---- posts ---- */

#define POSTS 10000

static struct {
	struct rt_post post;
	int number;
} posts[POSTS];
static int post_next, post_wrong, hooks;
static struct rt_thread *post_thread;

static void run_post(struct rt_thread *thread, struct rt_post *post)
{
	int number = (int)(((char *)post - (char *)posts) / (long)sizeof(posts[0]));
	post_wrong += number != post_next || thread != rt_thread_self() || thread != post_thread;
	post_next++;
}

static void hook(struct rt_thread *thread, void *arg)
{
	(void)thread;
	++*(int *)arg;
}

/* The last thread gets the posts, and counts the calls of its flush hook. */
static struct rt_system *new_post_system(uint32_t threads)
{
	struct rt_system *system = new_system((struct rt_system_options){.threads = threads});
	post_thread = rt_system_thread(system, threads - 1);
	post_next = post_wrong = hooks = 0;
	rt_thread_set_flush_hook(post_thread, hook, &hooks);
	return system;
}

static void runs_posts_in_order_and_chains_whole(void **state)
{
	(void)state;
	struct rt_system *system = new_post_system(2);
	start(system);
	assert_null(rt_thread_self());
	for (int i = 0; i < POSTS;) {
		int chain = i % 7 + 1;
		for (int k = i; k < i + chain && k < POSTS; k++) {
			posts[k].post.run = run_post;
			posts[k].post.next =
				k + 1 < i + chain && k + 1 < POSTS ? &posts[k + 1].post : NULL;
		}
		rt_thread_post(post_thread, &posts[i].post);
		i += chain;
	}
	rt_system_stop(system);
	rt_system_stop(system);
	assert_int_equal(post_next, POSTS);
	assert_int_equal(post_wrong, 0);
	assert_in_range(hooks, 1, POSTS);
	rt_system_free(system);
}

/* Rounds of 256 posts; the hook waits for more to do, but not for ever. */
static void the_hook_ends_some_rounds_at_once(void **state)
{
	(void)state;
	struct rt_system *system = new_post_system(1);
	for (int i = 0; i < POSTS; i++) {
		posts[i].post = (struct rt_post){.run = run_post};
		rt_thread_post(post_thread, &posts[i].post);
	}
	start(system);
	rt_system_stop(system);
	assert_int_equal(post_next, POSTS);
	int rounds = (POSTS + 255) / 256;
	assert_in_range(hooks, rounds / 5, rounds / 4);
	rt_system_free(system);
}

/* ---- stopping ---- */

uint64_t __real_uv_hrtime(void);
uint64_t __wrap_uv_hrtime(void);
int __real_uv_thread_join(uv_thread_t *handle);
int __wrap_uv_thread_join(uv_thread_t *handle);

static bool racing; /* only changed while no rt_thread runs */
static uv_sem_t in_post, joining;

/* In the race a thread's slice never runs out of time, and rt_system_stop never waits for
 * idleness. */
uint64_t __wrap_uv_hrtime(void)
{
	static uint64_t now_ns;
	if (!racing) {
		return __real_uv_hrtime();
	}
	return rt_thread_self() != NULL ? 0 : (now_ns += UINT64_C(10000000000));
}

int __wrap_uv_thread_join(uv_thread_t *handle)
{
	if (racing) {
		uv_sem_post(&joining);
	}
	return __real_uv_thread_join(handle);
}

static void wait_for_the_join(struct rt_thread *thread, struct rt_post *post)
{
	(void)thread;
	(void)post;
	uv_sem_post(&in_post);
	uv_sem_wait(&joining);
}

/* A thread that parked after such a slice would never be woken, and the join would hang. */
static void a_thread_exits_if_the_request_arrives_during_a_slice(void **state)
{
	(void)state;
	struct rt_system *system = new_system((struct rt_system_options){.threads = 1});
	struct rt_post post = {.run = wait_for_the_join};
	uv_sem_init(&in_post, 0);
	uv_sem_init(&joining, 0);
	racing = true;
	rt_thread_post(rt_system_thread(system, 0), &post);
	start(system);
	uv_sem_wait(&in_post);
	rt_system_stop(system);
	racing = false;
	rt_system_free(system);
	uv_sem_destroy(&in_post);
	uv_sem_destroy(&joining);
}

/* ---- timers ---- */

#define TIMERS 500

static struct rt_timer timers[TIMERS];
static int fired[TIMERS], fired_count;
static uint64_t last_due;
static bool fired_wrong;

static void fire(struct rt_thread *thread, struct rt_timer *timer)
{
	fired[timer - timers]++;
	fired_count++;
	fired_wrong |= timer->due_ms < last_due || rt_thread_now_ms(thread) < timer->due_ms;
	last_due = timer->due_ms;
}

static void start_timers(struct rt_thread *thread, struct rt_post *post)
{
	(void)post;
	for (int i = 0; i < TIMERS; i++) {
		rt_timer_init(&timers[i], fire);
		rt_timer_start(thread, &timers[i], (uint64_t)(i * 7919 % 20 + 1));
	}
	for (int i = 0; i < TIMERS; i += 3) {
		rt_timer_stop(thread, &timers[i]);
		rt_timer_stop(thread, &timers[i]);
	}
	for (int i = 0; i < TIMERS; i += 5) {
		rt_timer_start(thread, &timers[i], (uint64_t)(i % 11));
	}
}

static uv_sem_t all_fired;
static void last_fire(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	(void)timer;
	uv_sem_post(&all_fired);
}

static void start_last(struct rt_thread *thread, struct rt_post *post)
{
	static struct rt_timer last;
	start_timers(thread, post);
	rt_timer_init(&last, last_fire);
	rt_timer_start(thread, &last, 25);
}

static void fires_timers_once_and_in_order(void **state)
{
	(void)state;
	struct rt_system *system = new_system((struct rt_system_options){.threads = 1});
	struct rt_post post = {.run = start_last};
	uv_sem_init(&all_fired, 0);
	start(system);
	rt_thread_post(rt_system_thread(system, 0), &post);
	uv_sem_wait(&all_fired);
	rt_system_stop(system);
	uv_sem_destroy(&all_fired);
	int expected = 0;
	for (int i = 0; i < TIMERS; i++) {
		int want = i % 3 != 0 || i % 5 == 0;
		assert_int_equal(fired[i], want);
		expected += want;
	}
	assert_int_equal(fired_count, expected);
	assert_false(fired_wrong);
	rt_system_free(system);
}

/* ---- mailboxes ---- */

static struct rt_mailbox mailbox;
static struct rt_message message;
static int messages_left;
static uv_sem_t counted_down;

static void count_down(struct rt_mailbox *own, struct rt_message *handled)
{
	if (--messages_left == 0 || rt_mailbox_push(rt_thread_self(), own, handled) != RT_OK) {
		uv_sem_post(&counted_down);
	}
}

static struct rt_system *new_mailbox_system(int messages)
{
	messages_left = messages;
	rt_mailbox_init(&mailbox, 1, count_down);
	assert_int_equal(uv_sem_init(&counted_down, 0), 0);
	return new_system((struct rt_system_options){.threads = 1});
}

static void stop_waits_until_the_mailboxes_are_empty(void **state)
{
	(void)state;
	struct rt_system *system = new_mailbox_system(5000);
	assert_err(rt_mailbox_push(rt_system_thread(system, 0), &mailbox, &message), RT_OK);
	start(system);
	rt_system_stop(system);
	assert_int_equal(messages_left, 0);
	uv_sem_destroy(&counted_down);
	rt_system_free(system);
}

static void push_on_input(uv_poll_t *poll, int status, int events)
{
	(void)status;
	(void)events;
	(void)uv_poll_stop(poll);
	if (rt_mailbox_push(rt_thread_self(), &mailbox, &message) != RT_OK) {
		uv_sem_post(&counted_down);
	}
}

/* The thread finds no work and parks before libuv first polls the descriptor. */
static void a_push_from_a_descriptor_callback_unparks_the_thread(void **state)
{
	(void)state;
	struct rt_system *system = new_mailbox_system(1);
	uv_poll_t poll;
	int fds[2];
	assert_int_equal(pipe(fds), 0);
	assert_int_equal(write(fds[1], "x", 1), 1);
	assert_int_equal(
		uv_poll_init(rt_thread_loop(rt_system_thread(system, 0)), &poll, fds[0]), 0);
	assert_int_equal(uv_poll_start(&poll, UV_READABLE, push_on_input), 0);
	start(system);
	uv_sem_wait(&counted_down);
	rt_system_stop(system);
	assert_int_equal(messages_left, 0);
	uv_sem_destroy(&counted_down);
	rt_system_free(system);
	close(fds[0]);
	close(fds[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(runs_posts_in_order_and_chains_whole),
		cmocka_unit_test(the_hook_ends_some_rounds_at_once),
		cmocka_unit_test(a_thread_exits_if_the_request_arrives_during_a_slice),
		cmocka_unit_test(fires_timers_once_and_in_order),
		cmocka_unit_test(stop_waits_until_the_mailboxes_are_empty),
		cmocka_unit_test(a_push_from_a_descriptor_callback_unparks_the_thread),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
