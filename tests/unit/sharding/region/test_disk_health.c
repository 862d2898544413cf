/* When a disk counts as sick. The test plays the clock, the writer and the peers. */
/* Threads: one. */
#include "persistence/db.h"
#include "sharding/region/region_core.h"
#include "tests/support/test.h"

#define STEP_MS      10u
#define HEARTBEAT_MS 100u
#define NEVER_MS     UINT64_MAX

static struct ps_store store;
static struct sh_region region;
static struct sh_group group;
static struct sh_raft raft;
static uint64_t now_ms, submitted_ms;
static bool was_sick, has_given_up;
static bool is_held; /* the writer waits for the indexer */

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread);
uint32_t __wrap_rt_thread_index(const struct rt_thread *thread);
const struct sh_raft *__wrap_sh_replica_raft(const struct sh_replica *replica);
void __wrap_sh_report_soon(struct sh_region *of);
void __wrap_sh_serve_set_all_behind(struct sh_region *of);

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread)
{
	(void)thread;
	return now_ms;
}

/* Only thread 0 logs and watches the reads. */
uint32_t __wrap_rt_thread_index(const struct rt_thread *thread)
{
	(void)thread;
	return 1;
}

const struct sh_raft *__wrap_sh_replica_raft(const struct sh_replica *replica)
{
	(void)replica;
	return &raft;
}

void __wrap_sh_report_soon(struct sh_region *of)
{
	(void)of;
}

void __wrap_sh_serve_set_all_behind(struct sh_region *of)
{
	(void)of;
}

static int set_up(void **state)
{
	(void)state;
	memset(&store, 0, sizeof(store));
	memset(&region, 0, sizeof(region));
	raft = (struct sh_raft){.term = 1, .settings.heartbeat_ms = HEARTBEAT_MS};
	region.host.store = &store;
	region.groups = &group;
	region.count = 1;
	region.disk.ticked_ms = now_ms = 1000;
	was_sick = has_given_up = is_held = false;
	return 0;
}

static void submit(const struct sh_group *led)
{
	raft.last++;
	submitted_ms = now_ms;
	sh_disk_submitted(&region, &raft, led);
}

/* The peers commit the last write `peers_ms` after it was submitted. */
static void advance(uint64_t for_ms, uint64_t peers_ms)
{
	for (const uint64_t end_ms = now_ms + for_ms; now_ms < end_ms;) {
		now_ms += STEP_MS;
		store.counts.stall_ns += is_held;
		raft.commit = now_ms - submitted_ms >= peers_ms ? raft.last : raft.commit;
		sh_disk_turn(&region);
		sh_disk_tick(&region, now_ms);
		was_sick = was_sick || region.disk.ailment != PS_WELL;
		has_given_up = has_given_up || region.disk.gives_up;
	}
}

/* `led` is NULL for the writes of a follower. */
static void write_rounds(
	const struct sh_group *led, uint32_t count, uint64_t own_ms, uint64_t peers_ms)
{
	for (uint32_t i = 0; i < count; i++) {
		submit(led);
		advance(own_ms, peers_ms);
		sh_disk_durable(&region, &raft, submitted_ms);
	}
}

static void no_shard_is_given_up_while_all_disks_are_slow(void **state)
{
	(void)state;
	write_rounds(&group, 50, 250, 400);
	write_rounds(&group, 50, 900, 250);
	write_rounds(&group, 50, 3000, 3000);
	assert_false(was_sick);
	assert_false(has_given_up);
}

static void writes_are_slow_if_they_keep_losing_by_far(void **state)
{
	(void)state;
	write_rounds(&group, 100, 100, 10);
	assert_false(was_sick);
	write_rounds(&group, 16, 250, 10);
	assert_int_equal(region.disk.ailment, PS_WRITES_SLOW);
	assert_true(region.disk.gives_up);
}

static void neither_a_few_slow_writes_nor_a_short_burst_count(void **state)
{
	(void)state;
	for (int i = 0; i < 3; i++) {
		write_rounds(&group, 4, 1000, 10);
		write_rounds(&group, 1, 10, 10);
		write_rounds(&group, 10, 250, 10);
		write_rounds(&group, 1, 10, 10);
	}
	assert_false(was_sick);
}

static void a_slow_follower_is_well_only_after_ten_good_seconds(void **state)
{
	(void)state;
	write_rounds(&group, 16, 250, 10);
	for (int i = 0; i < 100; i++) {
		write_rounds(NULL, 1, 250, 10);
		assert_int_equal(region.disk.ailment, PS_WRITES_SLOW);
	}
	write_rounds(NULL, 900, 10, 10);
	assert_int_equal(region.disk.ailment, PS_WRITES_SLOW);
	assert_false(region.disk.gives_up); /* The peers may just have recovered sooner. */
	write_rounds(NULL, 100, 10, 10);
	assert_int_equal(region.disk.ailment, PS_WELL);
}

static void a_write_hangs_sooner_if_the_peers_have_made_it(void **state)
{
	(void)state;
	submit(&group);
	advance(1900, 10);
	assert_false(was_sick);
	advance(100, 10);
	assert_int_equal(region.disk.ailment, PS_WRITES_HANG);
}

static void the_peers_get_time_to_say_that_their_disks_hang_too(void **state)
{
	(void)state;
	submit(&group);
	advance(4900, NEVER_MS);
	assert_false(was_sick);
	advance(100 + 2 * HEARTBEAT_MS, NEVER_MS);
	assert_int_equal(region.disk.ailment, PS_WRITES_HANG);
	assert_false(has_given_up);
	advance(500, NEVER_MS);
	assert_true(region.disk.gives_up);
}

static void backpressure_counts_only_if_it_holds_a_write_for_long(void **state)
{
	(void)state;
	is_held = true;
	write_rounds(&group, 20, 1000, 10);
	submit(&group);
	advance(29000, 10);
	assert_false(was_sick);
	advance(1000, 10);
	assert_int_equal(region.disk.ailment, PS_WRITES_HANG);
}

static void a_paused_process_does_not_blame_its_disk(void **state)
{
	(void)state;
	submit(&group);
	now_ms += 60000;
	advance(STEP_MS, NEVER_MS);
	assert_false(was_sick);
}

static void a_failed_read_makes_the_disk_sick(void **state)
{
	(void)state;
	store.health.io_errors++;
	advance(STEP_MS, NEVER_MS);
	assert_int_equal(region.disk.ailment, PS_READS_FAIL);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, set_up)
	const struct CMUnitTest tests[] = {
		TEST(no_shard_is_given_up_while_all_disks_are_slow),
		TEST(writes_are_slow_if_they_keep_losing_by_far),
		TEST(neither_a_few_slow_writes_nor_a_short_burst_count),
		TEST(a_slow_follower_is_well_only_after_ten_good_seconds),
		TEST(a_write_hangs_sooner_if_the_peers_have_made_it),
		TEST(the_peers_get_time_to_say_that_their_disks_hang_too),
		TEST(backpressure_counts_only_if_it_holds_a_write_for_long),
		TEST(a_paused_process_does_not_blame_its_disk),
		TEST(a_failed_read_makes_the_disk_sick),
	};
	return cmocka_run_group_tests_name("sharding/disk_health", tests, NULL, NULL);
}
