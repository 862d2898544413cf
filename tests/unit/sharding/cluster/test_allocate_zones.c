/* The allocator spreads shards over zones, and gathers them in copysets. */
#include "tests/unit/sharding/cluster/allocate_world.h"

static uint32_t usable_in_zone(const struct sh_placement *target, uint64_t zone)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		count += w.nodes[i].zone == zone && w.nodes[i].usable == SH_NODE_USABLE &&
			 (target == NULL || sh_placement_has(target, w.nodes[i].node));
	}
	return count;
}

/* No zone has two replicas more than one that could take another. */
static void then_spread(uint64_t zones)
{
	then_whole();
	for (uint32_t g = 0; g < w.group_count; g++) {
		uint32_t most = 0, fewest = UINT32_MAX - 1;
		for (uint64_t zone = 1; zone <= zones; zone++) {
			uint32_t count = usable_in_zone(&w.groups[g].target, zone);
			most = count > most ? count : most;
			fewest = count < usable_in_zone(NULL, zone) && count < fewest ? count
										      : fewest;
		}
		assert_in_range(most, 0, fewest + 1);
	}
}

static void a_running_cluster_spreads_over_the_zones_that_it_is_given(void **unused)
{
	(void)unused;
	for (uint32_t nodes = 6; nodes <= 12; nodes += 3) {
		begin(64, nodes < 12 ? 3 : 5, 8);
		while (w.node_count < nodes) {
			add_node();
			settle();
		}
		for (uint32_t i = 0; i < nodes; i++) {
			w.nodes[i].zone = 1 + i / (nodes / 3);
			settle();
		}
		then_spread(3);
		then_even(true);
		if (w.replication == 3) {
			then_in_copysets();
		}
	}
}

/* Releases before copysets put a group on any nodes. */
static void scatter(void)
{
	for (uint32_t g = 0; g < w.group_count; g++) {
		struct sh_placement *target = &w.groups[g].target;
		target->count = 0;
		for (uint32_t i = 0; i < w.node_count; i++) {
			if (rt_random_below(&w.random, w.node_count - i) <
				w.replication - target->count) {
				target->node[target->count++] = w.nodes[i].node;
			}
		}
		target->preferred = target->node[0];
		set_actual(&w.groups[g]);
	}
}

static void a_scattered_cluster_gathers_in_copysets_and_stays_there(void **unused)
{
	(void)unused;
	for (uint32_t nodes = 6; nodes <= 32; nodes++) {
		w.random.word[0] = nodes;
		begin(nodes % 5 == 0 ? 7 : 64, 3, 8);
		while (w.node_count < nodes) {
			add_node();
		}
		for (uint32_t i = 0; nodes % 6 == 0 && i < nodes; i++) {
			w.nodes[i].zone = 1 + i % 3;
		}
		scatter();
		settle();
		then_good();
		then_spread(nodes % 6 == 0 ? 3 : 0);
		assert_in_range(w.copies, 1, 3 * w.group_count); /* no replica moves twice */
		w.copies = 0;
		for (uint32_t i = 0; i < 2 * nodes; i++) { /* a rolling restart */
			w.nodes[i / 2].reachable = i % 2 == 1;
			w.copysets = (struct sh_copysets){0}; /* a new coordinator */
			settle();
		}
		assert_int_equal(w.copies, 0);
	}
}

/* settle() fails if the plans never end. */
static void copysets_come_to_rest_with_any_zones_and_pins(void **unused)
{
	(void)unused;
	const uint64_t failed_once[] = {2368, 8100};
	for (uint64_t run = 0; run < 60; run++) {
		const uint64_t seed = run < 2 ? failed_once[run] : run;
		const uint32_t zones = 1 + (uint32_t)seed % 6;
		print_message("seed %" PRIu64 "\n", seed);
		w.random.word[0] = seed;
		begin(1 + (uint32_t)seed % 70, 2 + (uint32_t)seed / 6 % 4, 1 + (uint32_t)seed % 9);
		for (uint32_t step = 0; step < 16; step++) {
			add_node();
			w.nodes[w.node_count - 1].zone = 1 + rt_random_below(&w.random, zones);
			w.nodes[0].zone = 1;
			w.groups[rt_random_below(&w.random, w.group_count)].target.pinned =
				seed % 5 == 0;
			if (rt_random_below(&w.random, 2) == 0) {
				settle();
				then_whole();
			} else {
				plan();
				let_groups_move();
			}
		}
		settle();
		if (seed % 5 != 0) {
			then_spread(zones);
		}
		if (seed % 5 != 0 && zones == 1) {
			then_good();
		}
	}
}

static void a_lost_zone_takes_no_quorum_and_gets_its_replicas_back(void **unused)
{
	(void)unused;
	begin(64, 3, 8);
	while (w.node_count < 9) {
		add_node();
	}
	for (uint32_t i = 0; i < 9; i++) {
		w.nodes[i].zone = 1 + i % 3;
	}
	settle();
	for (uint64_t zone = 1; zone <= 3; zone++) {
		for (int lost = 1; lost >= 0; lost--) {
			for (uint64_t node = zone; node <= 9; node += 3) {
				node_of(node)->usable = lost ? SH_NODE_AWAY : SH_NODE_USABLE;
			}
			settle();
			then_spread(3);
			then_even(true);
		}
	}
}

static void a_dead_node_is_replaced_within_its_zone(void **unused)
{
	(void)unused;
	begin(64, 3, 8);
	while (w.node_count < 6) {
		add_node();
	}
	for (uint32_t i = 0; i < 6; i++) {
		w.nodes[i].zone = 1 + i % 3;
	}
	settle();
	const uint32_t load = load_of(4);
	w.copies = 0;
	node_of(4)->usable = SH_NODE_AWAY;
	settle();
	assert_int_equal(load_of(1), 65);
	assert_int_equal(w.copies, load);
}

static void reaches_a_spread_state_from_anywhere(void **unused)
{
	(void)unused;
	for (uint64_t seed = 1; seed <= 40; seed++) {
		const uint64_t zones = 2 + seed % 4;
		print_message("seed %" PRIu64 "\n", seed);
		w.random.word[0] = seed;
		begin(1 + (uint32_t)seed, 3, 1 + (uint32_t)seed % 12);
		for (uint32_t step = 0; step < 30; step++) {
			something_happens();
			for (uint32_t i = 0; i < w.node_count; i++) {
				if (w.nodes[i].zone == 0 || rt_random_below(&w.random, 40) == 0) {
					w.nodes[i].zone =
						1 + rt_random_below(&w.random, (uint32_t)zones);
				}
			}
			if (rt_random_below(&w.random, 2) == 0) {
				settle();
				then_spread(zones);
			} else {
				plan();
				let_groups_move();
			}
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_running_cluster_spreads_over_the_zones_that_it_is_given),
		cmocka_unit_test(a_scattered_cluster_gathers_in_copysets_and_stays_there),
		cmocka_unit_test(copysets_come_to_rest_with_any_zones_and_pins),
		cmocka_unit_test(a_lost_zone_takes_no_quorum_and_gets_its_replicas_back),
		cmocka_unit_test(a_dead_node_is_replaced_within_its_zone),
		cmocka_unit_test(reaches_a_spread_state_from_anywhere),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
