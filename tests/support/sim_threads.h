/*
 * sim_threads.h - runs the threads of an rt_system deterministically, all in the caller's thread.
 *
 * A seed decides which thread runs next and how much work each round does. The scheduler is the
 * real one from rt_slice down, but there are no event loops, real clocks or real threads. The same
 * seed and the same inputs give the same order of events. Memory ordering is not simulated; the
 * stress tests cover that under ThreadSanitizer.
 */
#ifndef TESTS_SUPPORT_SIM_THREADS_H
#define TESTS_SUPPORT_SIM_THREADS_H

#include "runtime/base/random.h"
#include "runtime/sched/thread.h"

struct rt_sim;

/* Creates a simulated system with its own clock and random source. rt_sim_step drives it. */
struct rt_sim *rt_sim_new(const struct rt_system_options *options, uint64_t seed);
void rt_sim_free(struct rt_sim *sim);
/* Returns the simulated system. The caller must not start, stop or free that system. */
struct rt_system *rt_sim_system(struct rt_sim *sim);

/* A clock and a random source that several simulated systems share, such as the nodes of a cluster.
 * The owner of the world advances the clock. */
struct rt_sim_world {
	uint64_t (*now_ns)(void *arg);
	void *arg;
	struct rt_random *random;
};
/* Creates a simulated system in a shared world. rt_sim_drain drives it. The world's `arg` and
 * `random` must stay valid until rt_sim_free. */
struct rt_sim *rt_sim_join(
	const struct rt_system_options *options, const struct rt_sim_world *world);
/* Returns the time at which the system next has work: the current time if work waits, otherwise the
 * deadline of the next timer, or UINT64_MAX if only a new post can give it work. */
uint64_t rt_sim_next_ms(const struct rt_sim *sim);
/* Runs rounds on random threads without advancing the clock. Returns true when no work is left for
 * the current time, or false after most_slices rounds. */
bool rt_sim_drain(struct rt_sim *sim, uint32_t most_slices);

/* Advances the clock (to the next timer if all threads are idle) and runs one round on a random
 * thread. Returns false if no work and no timer is left. Only for a system from rt_sim_new. */
bool rt_sim_step(struct rt_sim *sim);
/* Repeats rt_sim_step. Returns true when no work is left, or false after most_steps steps. */
bool rt_sim_run(struct rt_sim *sim, uint64_t most_steps);
uint64_t rt_sim_now_ms(const struct rt_sim *sim);

#endif
