/* post.c - the lock-free queue through which any thread hands callbacks to an rt_thread. */
#include "runtime/sched/core.h"

/* Reverses a chain of posts, and returns its new first post. */
static struct rt_post *posts_reverse(struct rt_post *post)
{
	struct rt_post *first = NULL;
	while (post != NULL) {
		RT_ASSERT(post->run != NULL);
		struct rt_post *next = post->next;
		post->next = first;
		first = post;
		post = next;
	}
	return first;
}

void rt_thread_post(struct rt_thread *thread, struct rt_post *post)
{
	RT_ASSERT(post != NULL);
	/* The list is newest first, so the chain is reversed before it is pushed. */
	struct rt_post *oldest = post;
	struct rt_post *newest = posts_reverse(post);
	struct rt_post *old = atomic_load_explicit(&thread->posts, memory_order_relaxed);
	do {
		oldest->next = old;
	} while (!atomic_compare_exchange_weak_explicit(&thread->posts, &old, newest,
		memory_order_release, memory_order_relaxed)); /* pairs with rt_posts_take */
	rt_loop_notify(thread);
}

void rt_posts_take(struct rt_thread *thread)
{
	/* The acquire pairs with the release in rt_thread_post, so the poster's writes are
	 * visible. */
	struct rt_post *post = atomic_exchange_explicit(&thread->posts, NULL, memory_order_acquire);
	if (post == NULL) {
		return;
	}
	struct rt_post *first = posts_reverse(post);
	if (thread->run.posts_first == NULL) {
		thread->run.posts_first = first;
	} else {
		thread->run.posts_last->next = first;
	}
	thread->run.posts_last = post;
}

bool rt_posts_run(struct rt_thread *thread, uint32_t most)
{
	uint32_t count = 0;
	while (thread->run.posts_first != NULL && count < most) {
		struct rt_post *post = thread->run.posts_first;
		thread->run.posts_first = post->next;
		post->next = NULL; /* Unlink the post, since `run` may post it again. */
		count++;
		post->run(thread, post); /* This may free the post. */
	}
	return count > 0;
}
