/* When a leader begins a transfer. The test plays the clock and the peer. */
/* Threads: one. */
#include "sharding/region/region_core.h"
#include "tests/support/test.h"

#define HEARTBEAT_MS 100u
#define PEER         2u

static struct sh_region region;
static struct sh_group group;
static struct sh_raft raft;
static const struct sh_raft_set set = {.members = {.node = {1, PEER}, .count = 2, .voters = 3}};
static uint64_t now_ms;
static bool calls_were_woken;

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread);
const struct sh_raft *__wrap_sh_replica_raft(const struct sh_replica *replica);
const struct sh_raft_set *__wrap_sh_raft_members(const struct sh_raft *of);
void __wrap_sh_calls_wake(struct sh_group *of);

uint64_t __wrap_rt_thread_now_ms(struct rt_thread *thread)
{
	(void)thread;
	return now_ms;
}

const struct sh_raft *__wrap_sh_replica_raft(const struct sh_replica *replica)
{
	(void)replica;
	return &raft;
}

const struct sh_raft_set *__wrap_sh_raft_members(const struct sh_raft *of)
{
	(void)of;
	return &set;
}

void __wrap_sh_calls_wake(struct sh_group *of)
{
	(void)of;
	calls_were_woken = true;
}

static int set_up(void **state)
{
	(void)state;
	memset(&region, 0, sizeof(region));
	memset(&group, 0, sizeof(group));
	raft = (struct sh_raft){
		.settings = {.node = 1, .heartbeat_ms = HEARTBEAT_MS, .election_ms = 1000}};
	group.region = &region;
	region.groups = &group;
	region.count = 1;
	now_ms = 1000;
	calls_were_woken = false;
	return 0;
}

/* The leader is leaving the group, so nothing else delays its transfer. */
static bool moves_after(uint32_t heartbeats)
{
	const Troupe__Cluster__Placement target = {.preferred = PEER};
	now_ms += (uint64_t)heartbeats * HEARTBEAT_MS;
	sh_transfer_prefer(&group, &target, false, now_ms);
	return group.transfer.to == PEER;
}

static void a_move_waits_until_the_peer_has_applied_a_sweep(void **state)
{
	(void)state;
	sh_transfer_recheck_peers(&group);
	assert_false(moves_after(2));
	raft.lead.peers[1].behind = true;
	assert_false(moves_after(100));
	raft.lead.peers[1].behind = false;
	assert_true(moves_after(1));
}

static void a_sweep_ends_a_move_that_has_not_asked_the_peer(void **state)
{
	(void)state;
	assert_true(moves_after(0));
	sh_transfer_recheck_peers(&group);
	assert_true(calls_were_woken);
	assert_int_equal(region.transfers.count, 0);
	assert_false(moves_after(0));
}

static void a_full_disk_waits_for_the_peers_but_a_sick_one_does_not(void **state)
{
	(void)state;
	sh_transfer_recheck_peers(&group);
	sh_transfer_away(&group, now_ms);
	assert_int_equal(group.transfer.to, 0);
	region.disk.gives_up = true;
	sh_transfer_away(&group, now_ms);
	assert_int_equal(group.transfer.to, PEER);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, set_up)
	const struct CMUnitTest tests[] = {
		TEST(a_move_waits_until_the_peer_has_applied_a_sweep),
		TEST(a_sweep_ends_a_move_that_has_not_asked_the_peer),
		TEST(a_full_disk_waits_for_the_peers_but_a_sick_one_does_not),
	};
	return cmocka_run_group_tests_name("sharding/leader_transfer", tests, NULL, NULL);
}
