/* Threads: one. */
#include "tests/unit/sharding/cluster/allocate_world.h"

static void changes_nothing_in_a_cluster_of_one(void **unused)
{
	(void)unused;
	begin(64, 3, 4);
	assert_false(plan());
}

static void a_second_and_third_node_get_everything(void **unused)
{
	(void)unused;
	begin(64, 3, 4);
	add_node();
	settle();
	then_good();
	assert_int_equal(w.copies, 65);
	add_node();
	settle();
	then_good();
	assert_int_equal(w.copies, 130);
	assert_int_equal(load_of(1), 65);
}

static void a_new_node_gets_its_fair_share_and_little_else_moves(void **unused)
{
	(void)unused;
	for (uint32_t replication = 1; replication <= 5; replication++) {
		begin(64, replication, 8);
		for (uint32_t i = 1; i < 12; i++) {
			uint64_t newest;
			w.copies = 0;
			add_node();
			newest = w.nodes[w.node_count - 1].node;
			settle();
			then_good();
			/* A copyset that has grown to twice its size is split, which moves more. */
			assert_true(w.copies <= 3 * fair_share());
			if (replication == 1 || w.node_count < 2 * replication) {
				assert_true(w.copies <= fair_share());
				assert_int_equal(w.copies, load_of(newest));
			}
		}
	}
}

static void a_new_node_takes_over_its_share_of_leaders_only(void **unused)
{
	(void)unused;
	begin(64, 3, 8);
	for (uint32_t i = 0; i < 3; i++) {
		add_node();
	}
	settle();
	add_node();
	w.handovers = 0;
	settle();
	then_good();
	/* A chain now and then costs one more. */
	assert_true(w.handovers <= 2 * leads_of(5));
}

static void replaces_just_what_a_lost_node_held(void **unused)
{
	(void)unused;
	for (int run = 0; run < 4; run++) {
		const bool drained = run % 2 == 1, copysets = run >= 2;
		begin(64, 3, 8);
		while (w.node_count < (copysets ? 6 : 5)) {
			add_node();
		}
		settle();
		for (uint64_t node = w.node_count; node >= 4; node--) {
			uint32_t load = load_of(node);
			w.copies = 0;
			node_of(node)->usable = drained ? SH_NODE_GONE : SH_NODE_AWAY;
			settle();
			then_good();
			assert_int_equal(load_of(node), 0);
			/* A few more where the emptiest node has all these groups already. The two that
			 * remain of a copyset need a share of the other's groups. */
			assert_in_range(w.copies, load, copysets ? load * 3 / 2 : load + 2);
			drop_node(node);
		}
	}
}

static void goes_from_1_to_3_to_5_to_3(void **unused)
{
	(void)unused;
	begin(256, 3, 8);
	add_node();
	add_node();
	settle();
	then_good();
	add_node();
	add_node();
	settle();
	then_good();
	node_of(1)->usable = node_of(2)->usable = SH_NODE_GONE;
	settle();
	then_good();
	assert_int_equal(load_of(1) + load_of(2), 0);
	assert_int_equal(load_of(3), 257);
}

static void keeps_the_place_of_the_dead_where_nobody_can_take_it(void **unused)
{
	(void)unused;
	begin(16, 3, 8);
	add_node();
	add_node();
	settle();
	w.copies = 0;
	node_of(3)->usable = SH_NODE_AWAY;
	settle();
	then_good();
	assert_int_equal(load_of(3), 17);
	assert_int_equal(leads_of(3), 0);
	node_of(3)->usable = SH_NODE_USABLE;
	settle();
	then_good();
	assert_int_equal(w.copies, 0);
}

static void shrinks_groups_whose_dead_only_cost_votes(void **unused)
{
	(void)unused;
	begin(16, 5, 8);
	for (uint32_t i = 0; i < 4; i++) {
		add_node();
	}
	settle();
	node_of(5)->usable = SH_NODE_AWAY;
	settle();
	then_good();
	assert_int_equal(load_of(5), 17); /* 4 and 5 need 3 votes alike */
	node_of(4)->usable = SH_NODE_AWAY;
	settle();
	then_good();
	assert_int_equal(load_of(4) + load_of(5), 0); /* 3 need 2 */
}

static void a_drained_node_loses_all_even_without_a_replacement(void **unused)
{
	(void)unused;
	begin(16, 3, 8);
	add_node();
	add_node();
	settle();
	node_of(1)->usable = SH_NODE_GONE;
	settle();
	then_good();
	assert_int_equal(load_of(1), 0);
	node_of(2)->usable = SH_NODE_GONE;
	settle();
	then_good();
	assert_int_equal(load_of(3), 17);
}

static void gives_nothing_to_who_is_not_reachable(void **unused)
{
	(void)unused;
	begin(16, 3, 8);
	add_node();
	add_node();
	add_node();
	node_of(4)->reachable = false;
	settle();
	assert_int_equal(load_of(4), 0);
	node_of(2)->usable = SH_NODE_GONE;
	settle();
	assert_int_equal(load_of(2), 17); /* There is no other node for it. */
	node_of(4)->reachable = true;
	settle();
	then_good();
	assert_int_equal(load_of(2), 0);
	assert_int_equal(load_of(4), 17);
}

static void follows_the_replication_factor(void **unused)
{
	(void)unused;
	static const uint32_t factors[] = {1, 5, 2, 4, 3, 1, 3};
	begin(64, 3, 8);
	for (uint32_t i = 0; i < 5; i++) {
		add_node();
	}
	settle();
	uint32_t before = w.replication;
	for (size_t i = 0; i < sizeof(factors) / sizeof(factors[0]); i++) {
		uint32_t more = factors[i] > before ? factors[i] - before : 0;
		w.copies = 0;
		w.replication = factors[i];
		settle();
		then_good();
		if (w.replication == 1 || w.node_count < 2 * w.replication) { /* no copysets */
			assert_int_equal(w.copies, w.group_count * more);
		}
		before = factors[i];
	}
}

static void moves_the_meta_group_first(void **unused)
{
	(void)unused;
	begin(64, 3, 1);
	add_node();
	assert_true(plan());
	assert_int_equal(w.groups[64].target.count, 2);
	assert_int_equal(w.groups[0].target.count, 1);
}

static void begins_no_more_moves_than_allowed(void **unused)
{
	(void)unused;
	begin(64, 3, 5);
	w.slow = 10; /* No group ever does anything. */
	add_node();
	add_node();
	plan();
	assert_int_equal(moving(), 5);
	plan();
	plan();
	assert_int_equal(moving(), 5);
	w.slow = 0;
	let_groups_move();
	assert_int_equal(moving(), 0);
	plan();
	assert_int_equal(moving(), 5);
}

static void groups_without_a_quorum_hold_nothing_up(void **unused)
{
	(void)unused;
	begin(64, 3, 2);
	for (uint32_t i = 0; i < 6; i++) {
		add_node();
	}
	settle();
	node_of(6)->usable = node_of(7)->usable = SH_NODE_AWAY;
	settle();
	uint32_t lost = 0;
	for (uint32_t i = 0; i < w.group_count; i++) {
		const struct sh_placement *target = &w.groups[i].target;
		bool both = sh_placement_has(target, 6) && sh_placement_has(target, 7);
		assert_int_equal(w.groups[i].leader == 0, both);
		assert_true(both || (!sh_placement_has(target, 6) && !sh_placement_has(target, 7)));
		lost += both;
	}
	assert_true(lost > 2);
	node_of(7)->usable = SH_NODE_USABLE;
	settle();
	then_good();
}

static void a_pinned_preference_stays_while_its_node_lives(void **unused)
{
	(void)unused;
	begin(64, 3, 8);
	for (uint32_t i = 0; i < 3; i++) {
		add_node();
	}
	settle();
	uint32_t pinned = 0;
	for (uint32_t i = 0; i < w.group_count; i++) {
		if (sh_placement_has(&w.groups[i].target, 2) && i % 2 == 0) {
			w.groups[i].target.preferred = 2;
			w.groups[i].target.pinned = true;
			pinned++;
		}
	}
	assert_true(pinned > 20);
	for (uint32_t i = 0; i < 3; i++) {
		add_node();
		settle();
		then_whole();
		then_even(false);
		assert_int_equal(leads_of(2), pinned);
	}
	w.replication = 1;
	settle();
	assert_int_equal(leads_of(2), pinned);
	node_of(2)->usable = SH_NODE_GONE;
	settle();
	then_good();
}

static void a_move_whose_node_died_goes_where_the_data_is(void **unused)
{
	(void)unused;
	begin(1, 3, 8);
	add_node();
	add_node();
	settle();
	add_node();
	add_node();
	/* An operator moves shard 0 from node 3 to 4, which then dies. */
	w.groups[0].target = (struct sh_placement){{1, 2, 4}, 3, 1, false};
	elect_all();
	node_of(4)->usable = SH_NODE_AWAY;
	elect_all();
	plan();
	assert_true(load_of(3) > load_of(5));
	assert_true(sh_placement_has(&w.groups[0].target, 3));
	assert_true(sh_alloc_converged(&w.groups[0]));
}

static void reaches_an_even_state_from_anywhere(void **unused)
{
	(void)unused;
	uint64_t seed = 20260101;
	const char *given = getenv("SEED");
	uint32_t runs = given != NULL ? 1 : 60;
	seed = given != NULL ? strtoull(given, NULL, 0) : seed;
	for (uint32_t run = 0; run < runs; run++, seed++) {
		print_message("seed %" PRIu64 "\n", seed);
		rt_random_seed(&w.random, seed);
		w.random.word[0] = seed;
		begin(1 + rt_random_below(&w.random, 100), 3, 1 + rt_random_below(&w.random, 12));
		for (uint32_t step = 0; step < 30; step++) {
			something_happens();
			if (rt_random_below(&w.random, 3) == 0) {
				settle();
				then_good();
				continue;
			}
			for (uint32_t k = rt_random_below(&w.random, 5); k > 0; k--) {
				plan();
				let_groups_move();
			}
		}
	}
}

static void plans_for_the_largest_cluster(void **unused)
{
	(void)unused;
	begin(1024, 5, 256);
	w.slow = 0;
	for (uint32_t i = 1; i < 64; i++) {
		add_node();
	}
	settle();
	then_good();
	node_of(33)->usable = SH_NODE_GONE;
	settle();
	then_good();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(changes_nothing_in_a_cluster_of_one),
		cmocka_unit_test(a_second_and_third_node_get_everything),
		cmocka_unit_test(a_new_node_gets_its_fair_share_and_little_else_moves),
		cmocka_unit_test(a_new_node_takes_over_its_share_of_leaders_only),
		cmocka_unit_test(replaces_just_what_a_lost_node_held),
		cmocka_unit_test(goes_from_1_to_3_to_5_to_3),
		cmocka_unit_test(keeps_the_place_of_the_dead_where_nobody_can_take_it),
		cmocka_unit_test(shrinks_groups_whose_dead_only_cost_votes),
		cmocka_unit_test(a_drained_node_loses_all_even_without_a_replacement),
		cmocka_unit_test(gives_nothing_to_who_is_not_reachable),
		cmocka_unit_test(follows_the_replication_factor),
		cmocka_unit_test(moves_the_meta_group_first),
		cmocka_unit_test(begins_no_more_moves_than_allowed),
		cmocka_unit_test(groups_without_a_quorum_hold_nothing_up),
		cmocka_unit_test(a_pinned_preference_stays_while_its_node_lives),
		cmocka_unit_test(a_move_whose_node_died_goes_where_the_data_is),
		cmocka_unit_test(reaches_an_even_state_from_anywhere),
		cmocka_unit_test(plans_for_the_largest_cluster),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
