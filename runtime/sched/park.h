/*
 * park.h - the atomic word through which a thread goes to sleep without missing a post.
 *
 * A thread is parked while it blocks in its event loop. A poster sets RT_PARK_NOTIFIED and reads
 * RT_PARK_PARKED in one atomic step, and the thread parks by one compare-and-swap from 0. So either
 * the poster sees that the thread is parked and wakes it, or the swap fails and the thread stays
 * awake. No store has to be ordered before a load of another word, so nothing needs seq_cst.
 */
#ifndef RUNTIME_SCHED_PARK_H
#define RUNTIME_SCHED_PARK_H

#include <stdatomic.h>
#include <stdint.h>

#define RT_PARK_PARKED   1u
#define RT_PARK_NOTIFIED 2u

/* Tells the thread, from any thread, that a post has been published. Returns true if this caller,
 * and no other, must wake the thread. The release pairs with the acquire in rt_park_take; the
 * relaxed operation after it continues the release sequence. */
static inline bool rt_park_notify(_Atomic uint32_t *word)
{
	uint32_t old = atomic_fetch_or_explicit(word, RT_PARK_NOTIFIED, memory_order_release);
	if ((old & RT_PARK_PARKED) == 0) {
		return false;
	}
	old = atomic_fetch_and_explicit(word, ~RT_PARK_PARKED, memory_order_relaxed);
	return (old & RT_PARK_PARKED) != 0;
}

/* Clears the flags in *word, on the owning thread. Returns true if rt_park_notify was called since
 * they were last cleared. The acquire pairs with the release in every rt_park_notify. */
static inline bool rt_park_take(_Atomic uint32_t *word)
{
	return atomic_load_explicit(word, memory_order_relaxed) != 0 &&
	       (atomic_exchange_explicit(word, 0, memory_order_acquire) & RT_PARK_NOTIFIED) != 0;
}

/* Sets the parked flag, on the owning thread. Returns false if a notification is pending, in which
 * case the thread must not block. The release makes the thread's earlier writes visible to a thread
 * that sees the flag; the acquire is for what the thread reads after it has been woken. */
static inline bool rt_park_enter(_Atomic uint32_t *word)
{
	uint32_t none = 0;
	return atomic_compare_exchange_strong_explicit(
		word, &none, RT_PARK_PARKED, memory_order_acq_rel, memory_order_relaxed);
}

/* Clears the parked flag, on the owning thread, whatever woke the thread. */
static inline void rt_park_leave(_Atomic uint32_t *word)
{
	atomic_fetch_and_explicit(word, ~RT_PARK_PARKED, memory_order_acquire);
}

#endif
