/* When a backup begins a generation, and which generations expire. */
/* Threads: one. */
#include "persistence/backup/retention.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define HOUR  UINT64_C(3600000)
#define DAY   (24 * HOUR)
#define START (20000 * DAY)

/* The newest part of a backup, which is all that a plan depends on. */
struct chain {
	struct ps_retention retention;
	struct ps_backup_part last;
	struct ps_backup_generation earlier[64];
};

static void chain_run_at(struct chain *chain, uint64_t cluster_ms, uint64_t local_ms)
{
	struct ps_backup_part *last = &chain->last;
	const struct ps_backup_plan plan = ps_retention_plan(
		&chain->retention, last->number > 0 ? last : NULL, cluster_ms, local_ms);
	if (plan.full && last->number > 0) {
		chain->earlier[last->earlier_count++] = last->generation;
	}
	last->number++;
	if (plan.full) {
		last->generation = (struct ps_backup_generation){last->number, cluster_ms};
	}
	uint32_t kept = 0;
	for (uint32_t i = 0; i < last->earlier_count; i++) {
		if (chain->earlier[i].first >= plan.oldest_kept) {
			chain->earlier[kept++] = chain->earlier[i];
		}
	}
	last->earlier = chain->earlier;
	last->earlier_count = kept;
	assert_int_equal(ps_retention_oldest_kept(last), plan.oldest_kept);
}

static void chain_run(struct chain *chain, uint64_t now_ms)
{
	chain_run_at(chain, now_ms, now_ms);
}

/* Generations 1, 8, 15, 22, 29 and 36. */
static void chain_run_40_days(struct chain *chain)
{
	*chain = (struct chain){.retention.keep_ms = 35 * DAY};
	for (uint64_t day = 0; day < 40; day++) {
		chain_run(chain, START + day * DAY);
		assert_int_equal(chain->last.generation.first, 1 + day / 7 * 7);
		assert_int_equal(ps_retention_oldest_kept(&chain->last), 1);
	}
}

static void a_generation_expires_when_its_successor_is_as_old_as_the_period(void **state)
{
	struct chain chain;
	(void)state;
	chain_run_40_days(&chain);
	chain_run(&chain, START + 42 * DAY - 1);
	assert_int_equal(ps_retention_oldest_kept(&chain.last), 1);
	chain_run(&chain, START + 42 * DAY);
	assert_int_equal(ps_retention_oldest_kept(&chain.last), 8);
}

static void every_run_of_the_period_is_kept_in_at_most_six_generations(void **state)
{
	enum {
		RUNS = 400
	};
	uint64_t times[RUNS + 1];
	struct rt_random random;
	(void)state;
	for (uint64_t seed = 1; seed <= 200; seed++) {
		rt_random_seed(&random, seed);
		const uint64_t keep_ms = DAY + rt_random_next(&random) % (100 * DAY) / 5 * 5;
		struct chain chain = {.retention.keep_ms = keep_ms};
		times[0] = START;
		for (uint32_t run = 1; run <= RUNS; run++) {
			const uint64_t longest =
				rt_random_next(&random) % 50 == 0 ? 3 * keep_ms : keep_ms / 9;
			times[run] = times[run - 1] + rt_random_next(&random) % longest;
			chain_run(&chain, times[run]);
			const uint32_t oldest = ps_retention_oldest_kept(&chain.last);
			assert_true(oldest == 1 || times[oldest] + keep_ms <= times[run]);
			assert_in_range(
				chain.last.earlier_count + 1, 1, PS_RETENTION_GENERATIONS + 1);
		}
	}
}

static void after_a_long_pause_the_last_generation_before_it_is_kept(void **state)
{
	struct chain chain;
	(void)state;
	chain_run_40_days(&chain);
	chain_run(&chain, START + 400 * DAY);
	assert_int_equal(chain.last.generation.first, 41);
	assert_int_equal(ps_retention_oldest_kept(&chain.last), 36);
}

static void one_wrong_clock_expires_nothing_early_and_keeps_nothing_for_ever(void **state)
{
	const uint64_t right = START + 40 * DAY;
	const uint64_t clocks[][2] = {{right + 9000 * DAY, right}, {right, right + 9000 * DAY},
		{DAY, right}, {right, DAY}};
	struct chain chain;
	(void)state;
	for (size_t i = 0; i < sizeof(clocks) / sizeof(*clocks); i++) {
		chain_run_40_days(&chain);
		chain_run_at(&chain, clocks[i][0], clocks[i][1]);
		chain_run(&chain, right + DAY);
		assert_int_equal(ps_retention_oldest_kept(&chain.last), 1);
		for (uint64_t day = 2; day < 50; day++) {
			chain_run(&chain, right + day * DAY);
		}
		assert_true(ps_retention_oldest_kept(&chain.last) > 42);
	}
}

static void without_a_period_nothing_begins_or_expires(void **state)
{
	struct chain chain;
	(void)state;
	chain_run_40_days(&chain);
	chain.retention.keep_ms = PS_RETENTION_FOREVER;
	chain_run(&chain, START + 9000 * DAY);
	assert_int_equal(chain.last.generation.first, 36);
	chain.retention.full = true;
	chain_run(&chain, START + 9001 * DAY);
	assert_int_equal(chain.last.generation.first, 42);
	assert_int_equal(ps_retention_oldest_kept(&chain.last), 1);
}

static void a_period_of_zero_keeps_only_the_new_generation(void **state)
{
	struct chain chain;
	(void)state;
	chain_run_40_days(&chain);
	chain.retention.keep_ms = 0;
	for (uint32_t number = 41; number < 43; number++) {
		chain_run(&chain, START + 40 * DAY);
		assert_int_equal(ps_retention_oldest_kept(&chain.last), number);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_generation_expires_when_its_successor_is_as_old_as_the_period),
		cmocka_unit_test(every_run_of_the_period_is_kept_in_at_most_six_generations),
		cmocka_unit_test(after_a_long_pause_the_last_generation_before_it_is_kept),
		cmocka_unit_test(one_wrong_clock_expires_nothing_early_and_keeps_nothing_for_ever),
		cmocka_unit_test(without_a_period_nothing_begins_or_expires),
		cmocka_unit_test(a_period_of_zero_keeps_only_the_new_generation),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
