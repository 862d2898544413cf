/* Nodes without a coordinator tell each other who the members are. The regions have no groups. */
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "sharding/cluster/reports.h"
#include "sharding/region/region_core.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

#define START_MS 1000u
#define LATE_MS  (START_MS + 2 * SH_TABLE_EVERY_MS)

static struct {
	struct sh_region sender, receiver;
	uint32_t tables; /* that count_tables has seen */
	size_t members;  /* in the last state that the receiver has passed on */
	struct rt_random random;
	struct rt_sim_world world;
	struct rt_sim *sim;
} the;

static uint64_t now_ns(void *arg)
{
	(void)arg;
	return UINT64_C(1000000) * START_MS;
}

static rt_err deliver(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes frame)
{
	(void)arg;
	assert_int_equal(to, 2);
	sh_region_frame(&the.receiver, 1, lane, frame);
	return RT_OK;
}

static const struct sh_wire wire = {.send = deliver};

static void take_members(void *arg, const Troupe__Cluster__ClusterState *state)
{
	(void)arg;
	the.members = state->n_members;
}

/* The table has as many members as its version says. */
static void give_table(struct sh_region *region, uint64_t version)
{
	Troupe__Cluster__Member member = TROUPE__CLUSTER__MEMBER__INIT;
	Troupe__Cluster__Member *members[] = {&member, &member, &member, &member};
	Troupe__Cluster__ClusterState state = TROUPE__CLUSTER__CLUSTER_STATE__INIT;
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	uint8_t packed[64];
	state.members = members;
	state.n_members = version;
	table.state = &state;
	table.version = version;
	sh_gossip_table(region, version,
		rt_bytes_of(packed, troupe__cluster__cluster_table__pack(&table, packed)));
}

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.world = (struct rt_sim_world){.now_ns = now_ns, .random = &the.random};
	the.sim = rt_sim_join(&(struct rt_system_options){.threads = 1}, &the.world);
	the.sender.host.thread = rt_system_thread(rt_sim_system(the.sim), 0);
	the.sender.options.wire = &wire;
	the.receiver = the.sender;
	the.receiver.options.members = take_members;
	the.sender.report.up[the.sender.report.up_count++] = 2;
	give_table(&the.receiver, 3);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	sh_gossip_done(&the.sender);
	sh_gossip_done(&the.receiver);
	rt_sim_free(the.sim);
	return 0;
}

static void a_new_member_is_passed_on_when_the_coordinator_is_silent(void **state)
{
	(void)state;
	give_table(&the.sender, 4);
	sh_gossip_tick(&the.sender, sh_region_now_ms(&the.sender) + SH_TABLE_EVERY_MS);
	assert_int_equal(the.members, 0);
	sh_gossip_tick(&the.sender, LATE_MS);
	assert_int_equal(the.members, 4);
	assert_null(the.receiver.report.table); /* Its leaders and targets do not count. */
}

static void the_members_of_an_older_table_are_ignored(void **state)
{
	(void)state;
	give_table(&the.sender, 2);
	sh_gossip_tick(&the.sender, LATE_MS);
	assert_int_equal(the.members, 0);
}

static void an_older_table_does_not_replace_the_newest(void **state)
{
	(void)state;
	give_table(&the.sender, 4);
	give_table(&the.sender, 2);
	sh_gossip_tick(&the.sender, LATE_MS);
	assert_int_equal(the.members, 4);
}

static rt_err count_tables(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes frame)
{
	(void)arg;
	(void)lane;
	the.tables += to == 2 && frame.data[0] == SH_FRAME_TABLE;
	return RT_OK;
}

static void report_version(uint64_t version)
{
	Troupe__Cluster__NodeReport report = TROUPE__CLUSTER__NODE_REPORT__INIT;
	uint8_t frame[64] = {SH_FRAME_REPORT};
	report.version = version;
	sh_region_frame(&the.sender, 2, SH_LANE_CALL,
		rt_bytes_of(frame, 1 + troupe__cluster__node_report__pack(&report, frame + 1)));
}

static void a_node_that_reports_an_older_table_gets_the_newer_one(void **state)
{
	(void)state;
	static const struct sh_wire counting = {.send = count_tables};
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	table.coordinator = 3;
	table.version = 4;
	the.sender.options = (struct sh_region_options){
		.node = 1, .shard_count = 1, .thread_count = 1, .wire = &counting};
	the.sender.report.table = &table;
	report_version(4);
	assert_int_equal(the.tables, 0);
	report_version(3);
	assert_int_equal(the.tables, 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_new_member_is_passed_on_when_the_coordinator_is_silent),
		CASE(the_members_of_an_older_table_are_ignored),
		CASE(an_older_table_does_not_replace_the_newest),
		CASE(a_node_that_reports_an_older_table_gets_the_newer_one),
	};
	return cmocka_run_group_tests_name("sharding/gossip", tests, NULL, NULL);
}
