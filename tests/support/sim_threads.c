/* sim_threads.c - drives simulated threads in an order that a seed decides. */
#include "tests/support/sim_threads.h"

#include <stdlib.h>

#include "runtime/sched/core.h"

struct rt_sim {
	struct rt_sim_world world;
	struct rt_random random; /* the world's random source, if the world is not shared */
	struct rt_system *system;
	uint64_t now_ns;
};

static uint64_t sim_now_ns(void *arg)
{
	return ((struct rt_sim *)arg)->now_ns;
}

static void sim_build(struct rt_sim *sim, const struct rt_system_options *options)
{
	sim->system = rt_system_build(
		options, (struct rt_time_source){sim->world.now_ns, sim->world.arg});
	for (uint32_t i = 0; i < sim->system->thread_count; i++) {
		sim->system->threads[i]->chaos = sim->world.random;
	}
}

struct rt_sim *rt_sim_new(const struct rt_system_options *options, uint64_t seed)
{
	struct rt_sim *sim = RT_MUST(calloc(1, sizeof(*sim)));
	rt_random_seed(&sim->random, seed);
	sim->now_ns = UINT64_C(1000000000);
	sim->world = (struct rt_sim_world){sim_now_ns, sim, &sim->random};
	sim_build(sim, options);
	return sim;
}

struct rt_sim *rt_sim_join(
	const struct rt_system_options *options, const struct rt_sim_world *world)
{
	struct rt_sim *sim = RT_MUST(calloc(1, sizeof(*sim)));
	sim->world = *world;
	sim_build(sim, options);
	return sim;
}

void rt_sim_free(struct rt_sim *sim)
{
	if (sim != NULL) {
		rt_system_free(sim->system);
		free(sim);
	}
}

struct rt_system *rt_sim_system(struct rt_sim *sim)
{
	return sim->system;
}

uint64_t rt_sim_next_ms(const struct rt_sim *sim)
{
	uint64_t next_ms = UINT64_MAX;
	for (uint32_t i = 0; i < sim->system->thread_count; i++) {
		const struct rt_thread *thread = sim->system->threads[i];
		if (!rt_slice_is_idle(thread)) {
			return rt_sim_now_ms(sim);
		}
		uint64_t due_ms = rt_timers_next_ms(thread);
		next_ms = due_ms < next_ms ? due_ms : next_ms;
	}
	return next_ms;
}

bool rt_sim_drain(struct rt_sim *sim, uint32_t most_slices)
{
	for (uint32_t i = 0; i < most_slices; i++) {
		if (rt_sim_next_ms(sim) > rt_sim_now_ms(sim)) {
			return true;
		}
		uint32_t next = rt_random_below(sim->world.random, sim->system->thread_count);
		rt_slice(sim->system->threads[next], 0);
	}
	return false;
}

bool rt_sim_step(struct rt_sim *sim)
{
	RT_ASSERT(sim->world.random == &sim->random);
	uint64_t next_ms = rt_sim_next_ms(sim);
	if (next_ms >= UINT64_MAX / 1000000) {
		return false;
	}
	if (next_ms > rt_sim_now_ms(sim)) {
		sim->now_ns = next_ms * 1000000; /* All threads are idle until that timer. */
	}
	sim->now_ns += rt_random_below(&sim->random, 50000);
	uint32_t next = rt_random_below(&sim->random, sim->system->thread_count);
	rt_slice(sim->system->threads[next], 0);
	return true;
}

bool rt_sim_run(struct rt_sim *sim, uint64_t most_steps)
{
	for (uint64_t i = 0; i < most_steps; i++) {
		if (!rt_sim_step(sim)) {
			return true;
		}
	}
	return false;
}

uint64_t rt_sim_now_ms(const struct rt_sim *sim)
{
	return sim->world.now_ns(sim->world.arg) / 1000000;
}
