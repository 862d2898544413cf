/*
 * timer.c - the timers of one thread, in an intrusive pairing heap.
 *
 * Starting a timer takes O(1), stopping one takes O(log n) amortised, and nothing is allocated.
 */
#include "runtime/sched/core.h"

enum {
	IDLE,
	ARMED
};

static bool timer_before(const struct rt_timer *a, const struct rt_timer *b)
{
	return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->order < b->order;
}

/* Merges two heaps whose roots have no siblings, and returns the new root. */
static struct rt_timer *timer_meld(struct rt_timer *a, struct rt_timer *b)
{
	if (a == NULL || b == NULL) {
		return a != NULL ? a : b;
	}
	if (timer_before(b, a)) {
		struct rt_timer *swap = a;
		a = b;
		b = swap;
	}
	struct rt_timer *child = a->child;
	b->next = child;
	b->prev = a;
	if (child != NULL) {
		child->prev = b;
	}
	a->child = b;
	a->next = a->prev = NULL;
	return a;
}

static struct rt_timer *meld_pairs(struct rt_timer *first)
{
	struct rt_timer *pairs = NULL;
	while (first != NULL) {
		struct rt_timer *a = first;
		struct rt_timer *b = a->next;
		first = b != NULL ? b->next : NULL;
		a->next = a->prev = NULL;
		if (b != NULL) {
			b->next = b->prev = NULL;
		}
		struct rt_timer *pair = timer_meld(a, b);
		pair->next = pairs;
		pairs = pair;
	}
	struct rt_timer *root = NULL;
	while (pairs != NULL) {
		struct rt_timer *next = pairs->next;
		pairs->next = NULL;
		root = timer_meld(root, pairs);
		pairs = next;
	}
	return root;
}

static void timer_cut(struct rt_timer *timer)
{
	struct rt_timer *next = timer->next;
	struct rt_timer *prev = timer->prev;
	if (prev->child == timer) {
		prev->child = next;
	} else {
		prev->next = next;
	}
	if (next != NULL) {
		next->prev = prev;
	}
}

void rt_timer_init(struct rt_timer *timer, void (*fire)(struct rt_thread *, struct rt_timer *))
{
	*timer = (struct rt_timer){.fire = fire};
}

void rt_timer_stop(struct rt_thread *thread, struct rt_timer *timer)
{
	RT_DASSERT(rt_is_owner(thread));
	if (timer->place == IDLE) {
		return;
	}
	RT_ASSERT(timer->place == ARMED && thread->timers.first != NULL);
	struct rt_timer *below = meld_pairs(timer->child);
	if (timer == thread->timers.first) {
		thread->timers.first = below;
	} else {
		timer_cut(timer);
		thread->timers.first = timer_meld(thread->timers.first, below);
	}
	timer->child = timer->next = timer->prev = NULL;
	timer->place = IDLE;
}

void rt_timer_start(struct rt_thread *thread, struct rt_timer *timer, uint64_t after_ms)
{
	RT_ASSERT(timer->fire != NULL);
	rt_timer_stop(thread, timer);
	uint64_t now_ms = rt_thread_now_ms(thread);
	timer->due_ms = after_ms < UINT64_MAX - now_ms ? now_ms + after_ms : UINT64_MAX;
	timer->order = thread->timers.order++;
	timer->place = ARMED;
	thread->timers.first = timer_meld(thread->timers.first, timer);
}

uint64_t rt_timers_next_ms(const struct rt_thread *thread)
{
	return thread->timers.first != NULL ? thread->timers.first->due_ms : UINT64_MAX;
}

bool rt_timers_fire(struct rt_thread *thread)
{
	/* A timer that restarts itself with a delay of 0 fires again only in the next round. */
	uint64_t end = thread->timers.order;
	bool any = false;
	while (thread->timers.first != NULL && thread->timers.first->due_ms <= thread->run.now_ms &&
		thread->timers.first->order < end) {
		struct rt_timer *timer = thread->timers.first;
		rt_timer_stop(thread, timer);
		timer->fire(thread, timer);
		any = true;
	}
	return any;
}
