/* Posts that hop from thread to thread, through a mailbox on each: nearly every hop makes one
 * thread park and wakes another. A lost wake-up hangs, which the time limit turns into a
 * failure. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/base/container.h"
#include "runtime/sched/mailbox.h"

#define THREADS    3u
#define LONG_TRIPS 2u /* posted before the threads start */
#define LONG_HOPS  18000u
#define OUTSIDE    2u  /* other threads, */
#define TRIPS      30u /* each of which starts this many short trips */
#define HOPS       100u

static uv_sem_t done;
static _Atomic unsigned hops_done, parks;
static struct rt_system *threads;
static struct rt_mailbox mailboxes[THREADS];

static void check(bool right, const char *what)
{
	if (!right) {
		fprintf(stderr, "stress_park: %s\n", what);
		abort();
	}
}

struct trip {
	struct rt_post post;
	struct rt_message message;
	unsigned left, at;
};

static void arrive(struct rt_thread *thread, struct rt_post *post)
{
	struct trip *trip = RT_CONTAINER(post, struct trip, post);
	check(thread == rt_thread_self() && rt_thread_index(thread) == trip->at,
		"a post on the wrong thread");
	check(rt_mailbox_push(thread, &mailboxes[trip->at], &trip->message) == RT_OK, "full");
}

static void hop(struct rt_mailbox *mailbox, struct rt_message *message)
{
	struct trip *trip = RT_CONTAINER(message, struct trip, message);
	check(mailbox == &mailboxes[trip->at], "a message in the wrong mailbox");
	atomic_fetch_add(&hops_done, 1);
	if (--trip->left == 0) {
		uv_sem_post(&done);
		return;
	}
	trip->at = (trip->at + 1) % THREADS;
	rt_thread_post(rt_system_thread(threads, trip->at), &trip->post);
}

static void start_trips(struct trip *trips, unsigned count, unsigned hops)
{
	for (unsigned i = 0; i < count; i++) {
		trips[i] = (struct trip){.post = {.run = arrive}, .left = hops, .at = i % THREADS};
		rt_thread_post(rt_system_thread(threads, i % THREADS), &trips[i].post);
	}
}

static void outside_main(void *trips)
{
	start_trips(trips, TRIPS, HOPS);
}

/* Runs just before libuv polls. A timeout of -1 means that libuv is going to block. */
static void count_park(uv_prepare_t *handle)
{
	atomic_fetch_add(&parks, uv_backend_timeout(handle->loop) == -1);
}

int main(void)
{
	static struct trip long_trips[LONG_TRIPS], short_trips[OUTSIDE][TRIPS];
	static uv_prepare_t watchers[THREADS];
	uv_thread_t outside[OUTSIDE];
	struct rt_system_options options = {.threads = THREADS};
	uv_sem_init(&done, 0);
	check(rt_system_new(&options, &threads, NULL) == RT_OK, "new");
	for (uint32_t i = 0; i < THREADS; i++) {
		rt_mailbox_init(&mailboxes[i], LONG_TRIPS + OUTSIDE * TRIPS, hop);
		uv_prepare_init(rt_thread_loop(rt_system_thread(threads, i)), &watchers[i]);
		uv_prepare_start(&watchers[i], count_park);
	}
	start_trips(long_trips, LONG_TRIPS, LONG_HOPS);
	check(rt_system_start(threads, NULL) == RT_OK, "start");
	for (unsigned i = 0; i < OUTSIDE; i++) {
		uv_thread_create(&outside[i], outside_main, short_trips[i]);
	}
	for (unsigned i = 0; i < LONG_TRIPS + OUTSIDE * TRIPS; i++) {
		uv_sem_wait(&done);
	}
	for (unsigned i = 0; i < OUTSIDE; i++) {
		uv_thread_join(&outside[i]);
	}
	rt_system_stop(threads);
	check(atomic_load(&hops_done) == LONG_TRIPS * LONG_HOPS + OUTSIDE * TRIPS * HOPS,
		"posts got lost");
	check(atomic_load(&parks) > 1000, "hardly anything was parked: the test tests nothing");
	printf("%u hops, %u parks\n", atomic_load(&hops_done), atomic_load(&parks));
	rt_system_free(threads);
	uv_sem_destroy(&done);
	return 0;
}
