/* Which groups keep a node from being ready. The node has an empty replica, and hears of leaders. */
/* Threads: one. */
#include "proto/troupe.pb-c.h"
#include "sharding/region/region_core.h"
#include "tests/support/replicabed.h"

static bool is_up(void *arg, uint64_t node)
{
	return *(const uint64_t *)arg == node;
}

static void a_leader_counts_while_it_can_be_reached(void **state)
{
	(void)state;
	uint64_t reachable = 1;
	const struct sh_wire wire = {.up = is_up, .arg = &reachable};
	struct replicabed *bed = replicabed_new(2, "");
	replicabed_open(bed);
	static struct sh_region region;
	static struct sh_group group;
	region.options = (struct sh_region_options){.node = 2, .wire = &wire};
	region.groups = &group;
	region.count = 1;
	group.region = &region;
	group.replica = bed->replica;
	assert_int_equal(sh_region_leaderless(&region), 1);
	sh_leader_set(&group, 1, 0);
	assert_int_equal(sh_region_leaderless(&region), 0);
	reachable = 3;
	assert_int_equal(sh_region_leaderless(&region), 1);

	/* The broken connection makes it forget the leader, which the table still names. */
	Troupe__Cluster__Route route = TROUPE__CLUSTER__ROUTE__INIT, *routes[] = {&route};
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	route.leader = 1;
	table.routes = routes;
	table.n_routes = 1;
	region.report.table = &table;
	sh_leader_moved(&group, 1, 0, 0);
	assert_int_equal(sh_region_leaderless(&region), 1);
	reachable = 1;
	assert_int_equal(sh_region_leaderless(&region), 0);
	replicabed_free(bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_counts_while_it_can_be_reached),
	};
	return cmocka_run_group_tests_name("sharding/leaderless", tests, NULL, NULL);
}
