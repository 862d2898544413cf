#include "runtime/sched/core.h"

void rt_thread_post(struct rt_thread *worker, struct rt_post *post)
{
	RT_ASSERT(post != NULL);
	/* The list is newest first, so a chain goes in backwards. */
	struct rt_post *newest = NULL;
	struct rt_post *oldest = post;
	while (post != NULL) {
		RT_ASSERT(post->run != NULL);
		struct rt_post *next = post->next;
		post->next = newest;
		newest = post;
		post = next;
	}
	RT_ASSERT(oldest != NULL);
	struct rt_post *old = atomic_load_explicit(&worker->posts, memory_order_relaxed);
	do {
		oldest->next = old;
	} while (!atomic_compare_exchange_weak_explicit(&worker->posts, &old, newest,
		memory_order_release, memory_order_relaxed)); /* pairs with rt_posts_take */
	if (rt_call_ring(&worker->call, RT_CALL_POST)) {
		worker->system->ports.wake(worker->system->ports.arg, worker);
	}
}

void rt_posts_take(struct rt_thread *worker)
{
	/* Acquire pairs with the release in push: what the poster wrote is ours. */
	struct rt_post *post = atomic_exchange_explicit(&worker->posts, NULL, memory_order_acquire);
	if (post == NULL) {
		return;
	}
	struct rt_post *last = post;
	struct rt_post *first = NULL;
	while (post != NULL) {
		struct rt_post *next = post->next;
		post->next = first;
		first = post;
		post = next;
	}
	if (worker->run.posts_first == NULL) {
		worker->run.posts_first = first;
	} else {
		worker->run.posts_last->next = first;
	}
	worker->run.posts_last = last;
}

bool rt_posts_run(struct rt_thread *worker, uint32_t most)
{
	uint32_t count = 0;
	while (worker->run.posts_first != NULL && count < most) {
		struct rt_post *post = worker->run.posts_first;
		worker->run.posts_first = post->next;
		post->next = NULL; /* posted again, it must not take this list along */
		count++;
		post->run(worker, post); /* the post may be gone afterwards */
	}
	return count > 0;
}
