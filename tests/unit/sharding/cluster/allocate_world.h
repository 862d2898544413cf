/* A model cluster that carries out the allocator's plans, and checks of its placement. */
#ifndef TESTS_UNIT_SHARDING_CLUSTER_ALLOCATE_WORLD_H
#define TESTS_UNIT_SHARDING_CLUSTER_ALLOCATE_WORLD_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/base/random.h"
#include "sharding/cluster/copysets.h"
#include "tests/support/test.h"

/* A cluster whose groups do what their targets say, each after a random number of rounds. */
struct world {
	struct sh_alloc_node nodes[SH_CLUSTER_KNOWN_MAX];
	uint32_t node_count;
	struct sh_alloc_group groups[SH_CLUSTER_GROUPS_MAX];
	struct sh_placement next[SH_CLUSTER_GROUPS_MAX];
	struct sh_copysets copysets;
	uint32_t group_count, replication, moves_max;
	uint32_t copies;    /* replicas that were sent to a node that did not have them */
	uint32_t handovers; /* changes of preferred */
	uint32_t slow;      /* of 10 groups so many do nothing in a round */
	struct rt_random random;
};

static struct world w;

static inline const struct sh_allocation *view(void)
{
	static struct sh_allocation in;
	in = (struct sh_allocation){.nodes = w.nodes,
		.node_count = w.node_count,
		.groups = w.groups,
		.group_count = w.group_count,
		.replication = w.replication,
		.moves_max = w.moves_max,
		.copysets = &w.copysets};
	return &in;
}

static inline struct sh_alloc_node *node_of(uint64_t node)
{
	for (uint32_t i = 0; i < w.node_count; i++) {
		if (w.nodes[i].node == node) {
			return &w.nodes[i];
		}
	}
	return NULL;
}

static inline bool lives(uint64_t node)
{
	const struct sh_alloc_node *at = node_of(node);
	return at != NULL && at->usable != SH_NODE_AWAY && at->reachable;
}

static inline void set_actual(struct sh_alloc_group *group)
{
	group->actual = (struct sh_members){0};
	for (uint32_t i = 0; i < group->target.count; i++) {
		assert_err(sh_members_put(&group->actual, group->target.node[i], true), RT_OK);
	}
}

/* The preferred node leads if it can, else any node of a living majority. */
static inline void elect(struct sh_alloc_group *group)
{
	uint32_t living = 0;
	group->leader = 0;
	for (uint32_t i = 0; i < group->actual.count; i++) {
		uint64_t node = group->actual.node[i];
		if (lives(node)) {
			living++;
			group->leader = group->leader == 0 || node == group->target.preferred
						? node
						: group->leader;
		}
	}
	if (living * 2 <= group->actual.count) {
		group->leader = 0;
	}
	group->lost = group->leader == 0;
}

static inline void elect_all(void)
{
	for (uint32_t i = 0; i < w.group_count; i++) {
		elect(&w.groups[i]);
	}
}

static inline uint32_t moving(void)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < w.group_count; i++) {
		count += !sh_alloc_converged(&w.groups[i]) && !w.groups[i].lost;
	}
	return count;
}

static inline void add_node(void)
{
	uint64_t node = w.node_count == 0 ? 1 : w.nodes[w.node_count - 1].node + 1;
	w.nodes[w.node_count++] = (struct sh_alloc_node){node, SH_NODE_USABLE, true, 0};
}

static inline void drop_node(uint64_t node)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		if (w.nodes[i].node != node) {
			w.nodes[kept++] = w.nodes[i];
		}
	}
	w.node_count = kept;
}

static inline void begin(uint32_t shards, uint32_t replication, uint32_t moves_max)
{
	uint64_t seed = w.random.word[0];
	w = (struct world){.group_count = shards + 1,
		.replication = replication,
		.moves_max = moves_max,
		.slow = 3};
	rt_random_seed(&w.random, seed);
	add_node();
	for (uint32_t i = 0; i < w.group_count; i++) {
		w.groups[i].target = (struct sh_placement){{1}, 1, 1, false};
		set_actual(&w.groups[i]);
	}
	elect_all();
}

/* Makes a plan and carries it out. False: it changed nothing. */
static inline bool plan(void)
{
	uint32_t before = moving();
	uint32_t changed = sh_allocate(view(), w.next);
	for (uint32_t i = 0; i < w.group_count; i++) {
		struct sh_alloc_group *group = &w.groups[i];
		for (uint32_t k = 0; k < w.next[i].count; k++) {
			uint64_t node = w.next[i].node[k];
			assert_true(k == 0 || node > w.next[i].node[k - 1]);
			if (!sh_placement_has(&group->target, node)) {
				assert_true(lives(node));
				assert_int_equal(node_of(node)->usable, SH_NODE_USABLE);
				w.copies += sh_members_find(&group->actual, node) < 0;
			}
		}
		w.handovers += w.next[i].preferred != group->target.preferred;
		group->target = w.next[i];
	}
	assert_true(moving() <= (before > w.moves_max ? before : w.moves_max));
	return changed > 0;
}

static inline void let_groups_move(void)
{
	for (uint32_t i = 0; i < w.group_count; i++) {
		if (w.groups[i].leader != 0 && rt_random_below(&w.random, 10) >= w.slow) {
			set_actual(&w.groups[i]);
		}
	}
	elect_all();
}

static inline uint32_t settle(void)
{
	uint32_t rounds = 0;
	elect_all();
	while (plan() || moving() > 0) {
		let_groups_move();
		assert_true(++rounds < 20000);
	}
	return rounds;
}

static inline uint32_t usable_count(void)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		count += w.nodes[i].usable == SH_NODE_USABLE;
	}
	return count;
}

static inline uint32_t load_of(uint64_t node)
{
	uint32_t load = 0;
	for (uint32_t i = 0; i < w.group_count; i++) {
		load += sh_placement_has(&w.groups[i].target, node);
	}
	return load;
}

static inline uint32_t leads_of(uint64_t node)
{
	uint32_t leads = 0;
	for (uint32_t i = 0; i < w.group_count; i++) {
		leads += w.groups[i].target.preferred == node;
	}
	return leads;
}

static inline void then_even(bool leaders_too)
{
	uint32_t least = UINT32_MAX, most = 0, fewest = UINT32_MAX, many = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		if (w.nodes[i].usable == SH_NODE_USABLE) {
			uint32_t load = load_of(w.nodes[i].node), leads = leads_of(w.nodes[i].node);
			least = load < least ? load : least;
			most = load > most ? load : most;
			fewest = leads < fewest ? leads : fewest;
			many = leads > many ? leads : many;
		}
	}
	if (most - least > 1 || (leaders_too && many - fewest > 1)) {
		print_message("replicas %u to %u, leaders %u to %u\n", least, most, fewest, many);
		fail();
	}
}

/* As many usable replicas as there can be, at most one dead one beside them, never a drained
 * one. */
static inline void then_whole(void)
{
	uint32_t wanted = usable_count() < w.replication ? usable_count() : w.replication;
	for (uint32_t i = 0; i < w.group_count; i++) {
		const struct sh_placement *target = &w.groups[i].target;
		uint32_t good = 0;
		for (uint32_t k = 0; k < target->count; k++) {
			const struct sh_alloc_node *node = node_of(target->node[k]);
			assert_non_null(node);
			assert_int_not_equal(node->usable, SH_NODE_GONE);
			good += node->usable == SH_NODE_USABLE;
		}
		assert_int_equal(good, wanted);
		assert_true(target->count <= w.replication && target->count - good <= 1);
		assert_true(target->count == good || good % 2 == 0);
		assert_int_equal(node_of(target->preferred)->usable, SH_NODE_USABLE);
	}
}

/* Returns how many other nodes hold a group together with this one. */
static inline uint32_t peers_of(uint64_t node)
{
	uint32_t peers = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		bool shares = false;
		for (uint32_t g = 0; g < w.group_count; g++) {
			shares = shares ||
				 (sh_placement_has(&w.groups[g].target, node) &&
					 sh_placement_has(&w.groups[g].target, w.nodes[i].node));
		}
		peers += shares && w.nodes[i].node != node;
	}
	return peers;
}

/* Only the nodes of the one copyset that has the spare nodes have more peers than a group needs. */
static inline void then_in_copysets(void)
{
	const uint32_t spare = w.node_count % w.replication;
	uint32_t with_more = 0;
	for (uint32_t i = 0; i < w.node_count; i++) {
		assert_in_range(peers_of(w.nodes[i].node), 0, w.replication - 1 + spare);
		with_more += peers_of(w.nodes[i].node) >= w.replication;
	}
	assert_in_range(with_more, 0, w.replication + spare);
}

static inline void then_good(void)
{
	bool all_up = true;
	for (uint32_t i = 0; i < w.node_count; i++) {
		all_up = all_up && w.nodes[i].usable == SH_NODE_USABLE && w.nodes[i].reachable;
	}
	then_whole();
	then_even(true);
	if (all_up) {
		then_in_copysets();
	}
}

static inline uint32_t fair_share(void)
{
	uint32_t wanted = usable_count() < w.replication ? usable_count() : w.replication;
	return (w.group_count * wanted + usable_count() - 1) / usable_count();
}

/* A node may be lost without a group losing its quorum for good. */
static inline bool can_spare(uint64_t node)
{
	for (uint32_t i = 0; i < w.group_count; i++) {
		uint32_t living = 0;
		for (uint32_t k = 0; k < w.groups[i].actual.count; k++) {
			uint64_t other = w.groups[i].actual.node[k];
			living += other != node && lives(other);
		}
		if (living * 2 <= w.groups[i].actual.count) {
			return false;
		}
	}
	return usable_count() > 1;
}

static inline void something_happens(void)
{
	struct sh_alloc_node *node = &w.nodes[rt_random_below(&w.random, w.node_count)];
	switch (rt_random_below(&w.random, 6)) {
	case 0:
	case 1:
		if (usable_count() < 20 && w.node_count < 60) {
			add_node();
		}
		break;
	case 2:
		if (node->usable == SH_NODE_USABLE && usable_count() > 1) {
			node->usable = SH_NODE_GONE;
		}
		break;
	case 3:
		if (node->usable == SH_NODE_USABLE && can_spare(node->node)) {
			node->usable = SH_NODE_AWAY;
		}
		break;
	case 4:
		if (node->usable == SH_NODE_AWAY) {
			node->usable = SH_NODE_USABLE;
		} else if (node->usable == SH_NODE_GONE && load_of(node->node) == 0 &&
			   can_spare(node->node)) {
			drop_node(node->node);
		}
		break;
	default:
		w.replication = 1 + rt_random_below(&w.random, 5);
		break;
	}
	elect_all();
}

#endif
