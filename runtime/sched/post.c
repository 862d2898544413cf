#include "runtime/sched/core.h"

void rt_thread_post(struct rt_thread *thread, struct rt_post *post)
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
	struct rt_post *old = atomic_load_explicit(&thread->posts, memory_order_relaxed);
	do {
		oldest->next = old;
	} while (!atomic_compare_exchange_weak_explicit(&thread->posts, &old, newest,
		memory_order_release, memory_order_relaxed)); /* pairs with rt_posts_take */
	if (rt_call_ring(&thread->call, RT_CALL_POST)) {
		thread->system->ports.wake(thread->system->ports.arg, thread);
	}
}

void rt_posts_take(struct rt_thread *thread)
{
	/* Acquire pairs with the release in push: what the poster wrote is ours. */
	struct rt_post *post = atomic_exchange_explicit(&thread->posts, NULL, memory_order_acquire);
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
	if (thread->run.posts_first == NULL) {
		thread->run.posts_first = first;
	} else {
		thread->run.posts_last->next = first;
	}
	thread->run.posts_last = last;
}

bool rt_posts_run(struct rt_thread *thread, uint32_t most)
{
	uint32_t count = 0;
	while (thread->run.posts_first != NULL && count < most) {
		struct rt_post *post = thread->run.posts_first;
		thread->run.posts_first = post->next;
		post->next = NULL; /* posted again, it must not take this list along */
		count++;
		post->run(thread, post); /* the post may be gone afterwards */
	}
	return count > 0;
}
