/* Systems that are stopped while outside threads post, timers fire and mailboxes are busy: every
 * post runs exactly once, in order per thread, and nothing leaks. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/sched/mailbox.h"

#define ROUNDS  30u
#define THREADS 2u
#define OUTSIDE 3u
#define POSTS   400u

static _Atomic unsigned go_on;

static void check(bool right, const char *what)
{
	if (!right) {
		fprintf(stderr, "stress_stop: %s\n", what);
		abort();
	}
}

struct outside;

struct number {
	struct rt_post post;
	struct outside *owner;
	uint32_t seq;
	unsigned runs;
};

struct outside {
	uv_thread_t thread;
	struct rt_system *system;
	uint32_t last[THREADS]; /* each belongs to that rt_thread */
	struct number numbers[POSTS];
};

static void run_number(struct rt_thread *thread, struct rt_post *post)
{
	struct number *number = (struct number *)post;
	uint32_t *last = &number->owner->last[rt_thread_index(thread)];
	check(number->seq > *last, "posts of one thread out of order");
	*last = number->seq;
	number->runs++;
}

static void outside_main(void *arg)
{
	struct outside *outside = arg;
	for (uint32_t i = 0; i < POSTS; i++) {
		struct number *number = &outside->numbers[i];
		*number = (struct number){
			.post = {.run = run_number}, .owner = outside, .seq = i + 1};
		struct rt_thread *thread = rt_system_thread(outside->system, i / 10 % THREADS);
		rt_thread_post(thread, &number->post);
		if (i == POSTS / 2) {
			atomic_fetch_add(&go_on, 1);
		}
	}
}

static struct rt_mailbox mailbox;
static unsigned messages_left;

static void push_again(struct rt_mailbox *own, struct rt_message *message)
{
	if (--messages_left > 0) {
		check(rt_mailbox_push(rt_thread_self(), own, message) == RT_OK, "full");
	}
}

static void again(struct rt_thread *thread, struct rt_timer *timer)
{
	rt_timer_start(thread, timer, 0);
}

static void start_timer(struct rt_thread *thread, struct rt_post *post)
{
	struct rt_timer *timer = (struct rt_timer *)(void *)(post + 1);
	rt_timer_init(timer, again);
	rt_timer_start(thread, timer, 0);
}

static struct outside outside[OUTSIDE];

static void round_of(unsigned round)
{
	struct rt_system_options options = {.threads = THREADS};
	struct rt_system *system = NULL;
	struct rt_errinfo info;
	check(rt_system_new(&options, &system, &info) == RT_OK, "new");
	static struct rt_message message;
	messages_left = 4000;
	rt_mailbox_init(&mailbox, 1, push_again);
	check(rt_mailbox_push(rt_system_thread(system, 1), &mailbox, &message) == RT_OK, "full");
	static struct {
		struct rt_post post;
		struct rt_timer timer;
	} ticking;
	ticking.post = (struct rt_post){.run = start_timer};
	if (round % 10 == 0) { /* such a thread is never idle: stop waits and gives up */
		rt_thread_post(rt_system_thread(system, 0), &ticking.post);
	}
	check(rt_system_start(system, &info) == RT_OK, "start");
	atomic_store(&go_on, 0);
	for (unsigned i = 0; i < OUTSIDE; i++) {
		outside[i] = (struct outside){.system = system};
		uv_thread_create(&outside[i].thread, outside_main, &outside[i]);
	}
	while (atomic_load(&go_on) == 0) {
		uv_sleep(1);
	}
	rt_system_stop(system);
	for (unsigned i = 0; i < OUTSIDE; i++) {
		uv_thread_join(&outside[i].thread);
	}
	rt_system_free(system);
	for (unsigned i = 0; i < OUTSIDE; i++) {
		for (unsigned k = 0; k < POSTS; k++) {
			check(outside[i].numbers[k].runs == 1, "a post ran twice or never");
		}
	}
}

int main(void)
{
	for (unsigned round = 1; round <= ROUNDS; round++) {
		round_of(round);
	}
	return 0;
}
