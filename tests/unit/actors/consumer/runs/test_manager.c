/* A run that could not write while the disk was full has nothing else that would wake it. */
#include "actors/consumer/runs/runs_core.h"
#include "tests/support/test.h"

static struct ac_run *woken;

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread);
void __wrap_ac_run_wake(struct ac_run *run);
void __wrap_ac_run_shard_wake(struct ac_run_shard *shard);

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread)
{
	(void)thread;
	return 1;
}

void __wrap_ac_run_wake(struct ac_run *run)
{
	woken = run;
}

void __wrap_ac_run_shard_wake(struct ac_run_shard *shard)
{
	(void)shard;
}

static void runs_are_woken_when_the_disk_has_space_again(void **state)
{
	(void)state;
	static struct ac_host host = {.read_only = true};
	static struct ac_runs runs = {.host = &host};
	static struct ac_run_shard shard;
	static struct ac_partition partition, *partitions[] = {&partition};
	static struct ac_manager manager = {
		.runs = &runs, .partitions = partitions, .registry_ms = UINT64_MAX};
	static struct ac_run run;
	TAILQ_INIT(&runs.led);
	TAILQ_INSERT_TAIL(&runs.led, &shard, in_led);
	TAILQ_INIT(&partition.runs);
	TAILQ_INSERT_TAIL(&partition.runs, &run, in_partition);

	ac_manager_run(&manager);
	assert_null(woken);
	host.read_only = false;
	ac_manager_run(&manager);
	assert_ptr_equal(woken, &run);
	woken = NULL;
	ac_manager_run(&manager);
	assert_null(woken);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(runs_are_woken_when_the_disk_has_space_again)};
	return cmocka_run_group_tests_name("actors/run_manager", tests, NULL, NULL);
}
