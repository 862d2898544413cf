/* Timers sleep by the monotonic clock, so they must notice a step of the wall clock. */
#include "actors/timers/timers_core.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

#define NOW_MS   1000u
#define START_MS UINT64_C(1700000000000)

static uint64_t wall_ms;

static uint64_t now_ns(void *arg)
{
	(void)arg;
	return UINT64_C(1000000) * NOW_MS;
}

static uint64_t wall_clock_ms(void)
{
	return wall_ms;
}

static bool wakes_after_a_step(int64_t step_ms)
{
	struct rt_random random = {0};
	const struct rt_sim_world world = {.now_ns = now_ns, .random = &random};
	struct rt_sim *sim = rt_sim_join(&(struct rt_system_options){.threads = 1}, &world);
	struct ac_host host = {
		.thread = rt_system_thread(rt_sim_system(sim), 0), .wall_clock_ms = wall_clock_ms};
	struct ac_shard shard = {.host = &host};
	struct ac_timers *timers = ac_timers_open(&shard, 1, NULL);
	assert_non_null(ac_timer_cache_queue(&timers->cache, rt_bytes_str("")));
	timers->leading = true;
	timers->lead_ms = (int64_t)(START_MS - ac_timers_now_ms(timers));

	wall_ms = (uint64_t)((int64_t)START_MS + step_ms);
	ac_timers_tick(timers);
	const bool wakes = timers->soon;

	rt_timer_stop(host.thread, &timers->wake);
	timers->leading = false;
	ac_timer_cache_clear(&timers->cache);
	ac_timers_free(timers);
	rt_sim_free(sim);
	return wakes;
}

static void timers_wake_when_the_clock_is_set(void **state)
{
	(void)state;
	assert_true(wakes_after_a_step(60000));
	assert_true(wakes_after_a_step(-60000));
	assert_false(wakes_after_a_step(10));
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(timers_wake_when_the_clock_is_set)};
	return cmocka_run_group_tests_name("actors/clock_step", tests, NULL, NULL);
}
