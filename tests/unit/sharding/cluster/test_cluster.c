/* Threads: one. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sharding/cluster/cluster.h"
#include "tests/support/given.h"

#define CLUSTER "0123456789abcdef0123456789ABCDEF"
#define TEXT(x) ((char *)(uintptr_t)(x))

static struct troupe_test *t;

static void found_with(const char *id, uint32_t shards, uint32_t replication)
{
	Troupe__Cluster__Found command = TROUPE__CLUSTER__FOUND__INIT;
	Troupe__Cluster__Member founder = TROUPE__CLUSTER__MEMBER__INIT;
	founder.key = TEXT("key1");
	founder.rpc = TEXT("tcp://h1:1");
	founder.peer = TEXT("tcp://h1:2");
	command.cluster = TEXT(id);
	command.shard_count = shards;
	command.replication = replication;
	command.founder = &founder;
	troupe_when(t, &command.base);
}

static void join(const char *key, const char *rpc, const char *peer)
{
	Troupe__Cluster__Join command = TROUPE__CLUSTER__JOIN__INIT;
	command.key = TEXT(key);
	command.rpc = TEXT(rpc);
	command.peer = TEXT(peer);
	troupe_when(t, &command.base);
}

static void join_nth(uint32_t n)
{
	char key[32];
	snprintf(key, sizeof(key), "key%" PRIu32, n);
	join(key, "tcp://h:1", "tcp://h:2");
}

/* A cluster of 4 shards and the meta group. */
static void given_nodes(uint32_t count)
{
	t = troupe_test_aggregate(&sh_cluster_aggregate, "cluster");
	found_with(CLUSTER, 4, 0);
	troupe_then_accepted(t, 1);
	for (uint32_t i = 2; i <= count; i++) {
		join_nth(i);
		troupe_then_accepted(t, 1);
	}
}

static void drain(uint64_t node, bool cancel)
{
	Troupe__Cluster__Drain command = TROUPE__CLUSTER__DRAIN__INIT;
	command.node = node;
	command.cancel = cancel;
	troupe_when(t, &command.base);
}

static void leave(uint64_t node)
{
	Troupe__Cluster__Leave command = TROUPE__CLUSTER__LEAVE__INIT;
	command.node = node;
	troupe_when(t, &command.base);
}

static void remove_node(uint64_t node)
{
	Troupe__Cluster__Remove command = TROUPE__CLUSTER__REMOVE__INIT;
	command.node = node;
	troupe_when(t, &command.base);
}

static void set_alive(uint64_t node, bool alive)
{
	Troupe__Cluster__SetAlive command = TROUPE__CLUSTER__SET_ALIVE__INIT;
	command.node = node;
	command.alive = alive;
	troupe_when(t, &command.base);
}

static void move(uint32_t shard, uint64_t node)
{
	Troupe__Cluster__Move command = TROUPE__CLUSTER__MOVE__INIT;
	command.shard = shard;
	command.node = node;
	troupe_when(t, &command.base);
}

static void announce(uint64_t node, const char *rpc, const char *peer)
{
	Troupe__Cluster__Announce command = TROUPE__CLUSTER__ANNOUNCE__INIT;
	command.node = node;
	command.rpc = TEXT(rpc);
	command.peer = TEXT(peer);
	troupe_when(t, &command.base);
}

static void configure(uint32_t replication, uint32_t moves_max, uint32_t dead_after_ms)
{
	Troupe__Cluster__Configure command = TROUPE__CLUSTER__CONFIGURE__INIT;
	command.replication = replication;
	command.moves_max = moves_max;
	command.dead_after_ms = dead_after_ms;
	troupe_when(t, &command.base);
}

/* nodes ends with 0. */
static void place(uint32_t shard, uint64_t preferred, const uint64_t *nodes)
{
	Troupe__Cluster__Place command = TROUPE__CLUSTER__PLACE__INIT;
	Troupe__Cluster__Placement placement = TROUPE__CLUSTER__PLACEMENT__INIT;
	Troupe__Cluster__Placement *list = &placement;
	placement.shard = shard;
	placement.preferred = preferred;
	placement.replicas = (uint64_t *)(uintptr_t)nodes;
	while (nodes[placement.n_replicas] != 0) {
		placement.n_replicas++;
	}
	command.placements = &list;
	command.n_placements = 1;
	troupe_when(t, &command.base);
}
#define NODES(...) ((const uint64_t[]){__VA_ARGS__, 0})

static const Troupe__Cluster__ClusterState *state(void)
{
	Troupe__Cluster__Nothing query = TROUPE__CLUSTER__NOTHING__INIT;
	troupe_when(t, &query.base);
	assert_null(troupe_test_refusal(t));
	return TROUPE_AS(troupe__cluster__cluster_state, troupe_test_reply(t));
}

static void then_state(uint64_t node, Troupe__Cluster__NodeState wanted)
{
	const Troupe__Cluster__ClusterState *at = state();
	assert_int_equal(sh_cluster_node(at, node)->state, wanted);
}

static void then_placed(uint32_t shard, uint64_t preferred, const uint64_t *nodes)
{
	const Troupe__Cluster__ClusterState *at = state();
	const Troupe__Cluster__Placement *placement = at->placements[shard];
	assert_int_equal(placement->preferred, preferred);
	for (size_t i = 0; i < placement->n_replicas; i++) {
		assert_int_equal(placement->replicas[i], nodes[i]);
	}
	assert_int_equal(nodes[placement->n_replicas], 0);
}

static void done(void)
{
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

/* ---- founding ---- */

static void founds_a_cluster_of_one_that_holds_everything(void **unused)
{
	(void)unused;
	given_nodes(1);
	const Troupe__Cluster__ClusterState *at = state();
	assert_string_equal(at->cluster, CLUSTER);
	assert_int_equal(at->replication, 3);
	assert_int_equal(at->moves_max, SH_CLUSTER_MOVES);
	assert_int_equal(at->dead_after_ms, 60000);
	assert_int_equal(at->n_members, 1);
	assert_string_equal(at->members[0]->name, "n1");
	assert_int_equal(at->n_placements, 5);
	assert_true(sh_cluster_valid(at));
	for (uint32_t i = 0; i <= 4; i++) {
		then_placed(i, 1, NODES(1));
	}
	done();
}

static void refuses_everything_before_it_is_founded(void **unused)
{
	(void)unused;
	Troupe__Cluster__Nothing query = TROUPE__CLUSTER__NOTHING__INIT;
	t = troupe_test_aggregate(&sh_cluster_aggregate, "cluster");
	join_nth(2);
	troupe_then_refused(t, "the cluster is not founded");
	drain(1, false);
	troupe_then_refused(t, "the cluster is not founded");
	troupe_when(t, &query.base);
	troupe_then_refused(t, "cluster/cluster has no events");
	Troupe__Cluster__NodeStateChanged event = TROUPE__CLUSTER__NODE_STATE_CHANGED__INIT;
	troupe_then_contradicts(t, &event.base);
	done();
}

static void refuses_to_be_founded_twice_or_with_nonsense(void **unused)
{
	(void)unused;
	Troupe__Cluster__Found empty = TROUPE__CLUSTER__FOUND__INIT;
	t = troupe_test_aggregate(&sh_cluster_aggregate, "cluster");
	found_with("short", 4, 0);
	troupe_then_refused(t, "cluster must be 32 hexadecimal digits");
	found_with("0123456789abcdef0123456789abcdeg", 4, 0);
	troupe_then_refused(t, "cluster must be 32 hexadecimal digits");
	found_with(CLUSTER, 0, 0);
	troupe_then_refused(t, "shard_count must be 1 to 1024");
	found_with(CLUSTER, 1025, 0);
	troupe_then_refused(t, "shard_count must be 1 to 1024");
	found_with(CLUSTER, 4, 6);
	troupe_then_refused(t, "replication must be 1 to 5");
	empty.cluster = TEXT(CLUSTER);
	empty.shard_count = 4;
	troupe_when(t, &empty.base);
	troupe_then_refused(t, "founder is missing");
	found_with(CLUSTER, 1024, 5);
	troupe_then_accepted(t, 1);
	found_with(CLUSTER, 4, 0);
	troupe_then_refused(t, "cluster " CLUSTER " is founded already");
	done();
}

/* ---- joining ---- */

static void numbers_nodes_as_they_join_and_tells_them_the_others(void **unused)
{
	(void)unused;
	given_nodes(2);
	join_nth(3);
	troupe_then_accepted(t, 1);
	const Troupe__Cluster__Joined *reply =
		TROUPE_AS(troupe__cluster__joined, troupe_test_reply(t));
	assert_int_equal(reply->node, 3);
	assert_int_equal(reply->shard_count, 4);
	assert_string_equal(reply->cluster, CLUSTER);
	assert_int_equal(reply->n_members, 3);
	assert_string_equal(reply->members[0]->peer, "tcp://h1:2");
	assert_int_equal(reply->members[2]->node, 3);
	assert_string_equal(reply->members[2]->name, "n3");
	done();
}

static void gives_the_same_key_the_same_node_again(void **unused)
{
	(void)unused;
	given_nodes(3);
	join_nth(2);
	troupe_then_accepted(t, 0);
	const Troupe__Cluster__Joined *reply =
		TROUPE_AS(troupe__cluster__joined, troupe_test_reply(t));
	assert_int_equal(reply->node, 2);
	assert_int_equal(reply->n_members, 3);
	done();
}

static void joining_again_elsewhere_announces_and_changes_nothing_else(void **unused)
{
	(void)unused;
	given_nodes(3);
	drain(2, false);
	set_alive(2, false);
	join("key2", "tcp://new:1", "tcp://new:2");
	Troupe__Cluster__NodeAnnounced event = TROUPE__CLUSTER__NODE_ANNOUNCED__INIT;
	event.node = 2;
	event.rpc = TEXT("tcp://new:1");
	event.peer = TEXT("tcp://new:2");
	troupe_then(t, &event.base);
	const Troupe__Cluster__Joined *reply =
		TROUPE_AS(troupe__cluster__joined, troupe_test_reply(t));
	assert_int_equal(reply->node, 2);
	assert_int_equal(reply->members[1]->node, 2);
	assert_string_equal(reply->members[1]->rpc, "tcp://new:1");
	then_state(2, SH_NODE_DEAD);
	done();
}

static void refuses_a_key_that_left_and_another_cluster(void **unused)
{
	(void)unused;
	given_nodes(2);
	drain(2, false);
	leave(2);
	troupe_then_accepted(t, 1);
	join_nth(2);
	troupe_then_refused(t, "node 2 has left the cluster; join with an empty data directory");
	Troupe__Cluster__Join command = TROUPE__CLUSTER__JOIN__INIT;
	command.cluster = TEXT("ffffffffffffffffffffffffffffffff");
	troupe_when(t, &command.base);
	troupe_then_refused(
		t, "this is cluster " CLUSTER ", but the joining node belongs to another");
	done();
}

static void refuses_joins_that_make_no_sense(void **unused)
{
	(void)unused;
	char long_url[SH_CLUSTER_URL_MAX + 2];
	memset(long_url, 'a', sizeof(long_url));
	memcpy(long_url, "tcp://", 6);
	long_url[SH_CLUSTER_URL_MAX + 1] = '\0';
	given_nodes(1);
	join("", "tcp://h:1", "tcp://h:2");
	troupe_then_refused(t, "key must be 1 to 32 letters and digits");
	join("a b", "tcp://h:1", "tcp://h:2");
	troupe_then_refused(t, "key must be 1 to 32 letters and digits");
	join("012345678901234567890123456789012", "tcp://h:1", "tcp://h:2");
	troupe_then_refused(t, "key must be 1 to 32 letters and digits");
	join("k", "h:1", "tcp://h:2");
	troupe_then_refused(t, "rpc must be a URL of at most 255 bytes");
	join("k", "tcp://h:1", long_url);
	troupe_then_refused(t, "peer must be a URL of at most 255 bytes");
	join("k", "tcp://h:1\n", "tcp://h:2");
	troupe_then_refused(t, "rpc must be a URL of at most 255 bytes");
	long_url[SH_CLUSTER_URL_MAX] = '\0';
	join("k", "tcp://h:1", long_url);
	troupe_then_accepted(t, 1);
	done();
}

static void refuses_the_node_after_the_last(void **unused)
{
	(void)unused;
	given_nodes(SH_CLUSTER_NODES_MAX);
	join_nth(SH_CLUSTER_NODES_MAX + 1);
	troupe_then_refused(t, "the cluster has 64 nodes, which is the limit");
	drain(7, false);
	leave(7);
	join_nth(SH_CLUSTER_NODES_MAX + 1);
	troupe_then_accepted(t, 1);
	done();
}

static void forgets_who_left_first_when_too_many_have(void **unused)
{
	(void)unused;
	given_nodes(1);
	for (uint32_t i = 2; i <= SH_CLUSTER_KNOWN_MAX + 2; i++) {
		join_nth(i);
		troupe_then_accepted(t, 1);
		drain(i, false);
		leave(i);
		troupe_then_accepted(t, 1);
	}
	const Troupe__Cluster__ClusterState *at = state();
	assert_int_equal(at->n_members, SH_CLUSTER_KNOWN_MAX);
	assert_non_null(sh_cluster_node(at, 1));
	assert_null(sh_cluster_node(at, 2));
	assert_null(sh_cluster_node(at, 3));
	assert_non_null(sh_cluster_node(at, 4));
	assert_int_equal(at->next_node, SH_CLUSTER_KNOWN_MAX + 3);
	done();
}

/* ---- the states of nodes ---- */

static void announces_only_what_is_new(void **unused)
{
	(void)unused;
	given_nodes(2);
	announce(2, "tcp://h:1", "tcp://h:2");
	troupe_then_accepted(t, 0);
	announce(2, "tcp://h:1", "tcp://h:3");
	troupe_then_accepted(t, 1);
	announce(9, "tcp://h:1", "tcp://h:3");
	troupe_then_refused(t, "node 9 is not a member");
	announce(2, "h", "tcp://h:3");
	troupe_then_refused(t, "rpc must be a URL of at most 255 bytes");
	done();
}

static void drains_and_takes_it_back(void **unused)
{
	(void)unused;
	given_nodes(2);
	drain(2, false);
	troupe_then_accepted(t, 1);
	drain(2, false);
	troupe_then_accepted(t, 0);
	then_state(2, SH_NODE_DRAINING);
	drain(2, true);
	troupe_then_accepted(t, 1);
	drain(2, true);
	troupe_then_accepted(t, 0);
	then_state(2, SH_NODE_UP);
	done();
}

static void refuses_to_drain_the_last_node_that_is_up(void **unused)
{
	(void)unused;
	given_nodes(3);
	drain(2, false);
	set_alive(3, false);
	troupe_then_accepted(t, 1);
	drain(1, false);
	troupe_then_refused(
		t, "node 1 is the last one that is up, so it cannot be taken out of service");
	set_alive(1, false);
	troupe_then_refused(
		t, "node 1 is the last one that is up, so it cannot be taken out of service");
	drain(3, false);
	troupe_then_refused(t, "node 3 is dead and cannot be drained: remove it instead");
	drain(4, false);
	troupe_then_refused(t, "node 4 is not a member");
	done();
}

static void goes_on_draining_what_died_meanwhile(void **unused)
{
	(void)unused;
	given_nodes(3);
	drain(2, false);
	set_alive(2, false);
	troupe_then_accepted(t, 1);
	then_state(2, SH_NODE_DEAD);
	set_alive(2, true);
	troupe_then_accepted(t, 1);
	then_state(2, SH_NODE_DRAINING);
	set_alive(2, true);
	troupe_then_accepted(t, 0);
	set_alive(2, false);
	leave(2);
	troupe_then_accepted(t, 1);
	then_state(2, SH_NODE_LEFT);
	done();
}

static void comes_back_as_it_was(void **unused)
{
	(void)unused;
	given_nodes(2);
	set_alive(2, false);
	troupe_then_accepted(t, 1);
	set_alive(2, false);
	troupe_then_accepted(t, 0);
	set_alive(2, true);
	troupe_then_accepted(t, 1);
	then_state(2, SH_NODE_UP);
	done();
}

static void leaves_only_when_it_is_to_hold_nothing(void **unused)
{
	(void)unused;
	given_nodes(2);
	leave(2);
	troupe_then_refused(t, "node 2 is not draining, so it cannot leave");
	place(3, 2, NODES(1, 2));
	troupe_then_accepted(t, 1);
	drain(2, false);
	leave(2);
	troupe_then_refused(t, "node 2 is still assigned 1 shards");
	place(3, 1, NODES(1));
	leave(2);
	troupe_then_accepted(t, 1);
	leave(2);
	troupe_then_accepted(t, 0);
	drain(2, false);
	troupe_then_refused(t, "node 2 has left the cluster");
	set_alive(2, true);
	troupe_then_refused(t, "node 2 has left the cluster");
	done();
}

static void removes_the_dead_and_the_drained_only(void **unused)
{
	(void)unused;
	given_nodes(4);
	remove_node(2);
	troupe_then_refused(t,
		"node 2 is up and cannot be removed: drain it instead. One that has just failed "
		"counts as up until --dead-after has passed");
	place(0, 1, NODES(1, 2, 3));
	set_alive(2, false);
	remove_node(2);
	troupe_then_accepted(t, 1);
	remove_node(2);
	troupe_then_accepted(t, 0);
	drain(3, false);
	remove_node(3);
	troupe_then_refused(t, "node 3 is still assigned 1 shards");
	drain(4, false);
	remove_node(4);
	troupe_then_accepted(t, 1);
	remove_node(5);
	troupe_then_refused(t, "node 5 is not a member");
	done();
}

static void calls_impossible_changes_of_state_contradictions(void **unused)
{
	(void)unused;
	given_nodes(2);
	Troupe__Cluster__NodeStateChanged event = TROUPE__CLUSTER__NODE_STATE_CHANGED__INIT;
	event.node = 2;
	event.state = SH_NODE_UP;
	troupe_then_contradicts(t, &event.base);
	event.state = SH_NODE_LEFT;
	troupe_then_contradicts(t, &event.base);
	event.state = (Troupe__Cluster__NodeState)7;
	troupe_then_contradicts(t, &event.base);
	event.node = 3;
	event.state = SH_NODE_DEAD;
	troupe_then_contradicts(t, &event.base);
	Troupe__Cluster__NodeJoined joined = TROUPE__CLUSTER__NODE_JOINED__INIT;
	troupe_then_contradicts(t, &joined.base);
	Troupe__Cluster__Member member = TROUPE__CLUSTER__MEMBER__INIT;
	member.node = 2;
	joined.member = &member;
	troupe_then_contradicts(t, &joined.base);
	done();
}

/* ---- placing ---- */

static void places_what_is_valid_and_writes_only_changes(void **unused)
{
	(void)unused;
	given_nodes(5);
	place(4, 5, NODES(1, 2, 3, 4, 5));
	troupe_then_accepted(t, 1);
	then_placed(4, 5, NODES(1, 2, 3, 4, 5));
	place(4, 5, NODES(1, 2, 3, 4, 5));
	troupe_then_accepted(t, 0);
	done();
}

/* Until its turn comes to be replaced; the rest of the plan is carried out. */
static void a_node_that_has_left_may_keep_its_place(void **unused)
{
	(void)unused;
	given_nodes(4);
	place(1, 3, NODES(1, 2, 3));
	set_alive(3, false);
	remove_node(3);
	place(1, 2, NODES(1, 2, 3));
	troupe_then_accepted(t, 1);
	then_placed(1, 2, NODES(1, 2, 3));
	place(2, 1, NODES(1, 3));
	troupe_then_refused(t, "node 3 has left the cluster");
	done();
}

static void refuses_placements_that_cannot_be(void **unused)
{
	(void)unused;
	static const char needs[] = "shard 1 needs 1 to 5 replicas in ascending order, and one of "
				    "them as its preferred leader";
	given_nodes(6);
	place(5, 1, NODES(1));
	troupe_then_refused(t, "there is no shard 5");
	place(1, 1, NODES(2, 1));
	troupe_then_refused(t, needs);
	place(1, 1, NODES(1, 1));
	troupe_then_refused(t, needs);
	place(1, 3, NODES(1, 2));
	troupe_then_refused(t, needs);
	place(1, 0, NODES(1, 2));
	troupe_then_refused(t, needs);
	place(1, 1, NODES(1, 2, 3, 4, 5, 6));
	troupe_then_refused(t, needs);
	place(1, 0, (const uint64_t[]){0});
	troupe_then_refused(t, needs);
	place(1, 1, NODES(1, 9));
	troupe_then_refused(t, "node 9 is not a member");
	drain(2, false);
	place(1, 1, NODES(1, 2));
	troupe_then_refused(t, "shard 1: node 2 is not up");
	set_alive(3, false);
	remove_node(3);
	place(1, 1, NODES(1, 3));
	troupe_then_refused(t, "node 3 has left the cluster");
	Troupe__Cluster__Place twice = TROUPE__CLUSTER__PLACE__INIT;
	Troupe__Cluster__Placement one = TROUPE__CLUSTER__PLACEMENT__INIT;
	Troupe__Cluster__Placement *list[] = {&one, &one};
	uint64_t node = 1;
	one.replicas = &node;
	one.n_replicas = 1;
	one.preferred = 1;
	twice.placements = list;
	twice.n_placements = 2;
	troupe_when(t, &twice.base);
	troupe_then_refused(t, "placements must be in ascending order of shards");
	done();
}

static void keeps_a_replica_on_a_node_that_died(void **unused)
{
	(void)unused;
	given_nodes(3);
	place(1, 1, NODES(1, 2, 3));
	set_alive(3, false);
	place(1, 2, NODES(1, 2, 3));
	troupe_then_accepted(t, 1);
	done();
}

/* ---- moving ---- */

static void moves_leadership_to_a_replica_and_pins_it(void **unused)
{
	(void)unused;
	given_nodes(3);
	place(1, 1, NODES(1, 2, 3));
	move(1, 3);
	troupe_then_accepted(t, 1);
	then_placed(1, 3, NODES(1, 2, 3));
	const Troupe__Cluster__ClusterState *at = state();
	assert_true(at->placements[1]->pinned);
	move(1, 3);
	troupe_then_accepted(t, 0);
	move(1, 0);
	troupe_then_accepted(t, 1);
	move(1, 0);
	troupe_then_accepted(t, 0);
	then_placed(1, 3, NODES(1, 2, 3));
	done();
}

static void moves_a_shard_in_the_place_of_the_fullest_node(void **unused)
{
	(void)unused;
	given_nodes(4);
	for (uint32_t i = 0; i <= 4; i++) {
		place(i, 1, i == 0 ? NODES(1, 2, 4) : NODES(1, 2, 3));
	}
	move(1, 4);
	troupe_then_accepted(t, 1);
	then_placed(1, 4, NODES(1, 3, 4));
	set_alive(1, false);
	move(2, 4);
	then_placed(2, 4, NODES(2, 3, 4));
	done();
}

static void moves_into_free_room_when_there_is_some(void **unused)
{
	(void)unused;
	given_nodes(3);
	move(4, 3);
	then_placed(4, 3, NODES(1, 3));
	move(4, 2);
	then_placed(4, 2, NODES(1, 2, 3));
	done();
}

static void moves_nothing_to_who_cannot_take_it(void **unused)
{
	(void)unused;
	given_nodes(3);
	drain(2, false);
	set_alive(3, false);
	move(1, 2);
	troupe_then_refused(t, "node 2 is draining");
	move(1, 3);
	troupe_then_refused(t, "node 3 is dead");
	move(1, 4);
	troupe_then_refused(t, "node 4 is not a member");
	move(5, 1);
	troupe_then_refused(t, "there is no shard 5");
	done();
}

/* ---- settings ---- */

static void configures_within_limits(void **unused)
{
	(void)unused;
	given_nodes(1);
	configure(0, 0, 0);
	troupe_then_accepted(t, 0);
	configure(5, 0, 0);
	Troupe__Cluster__ClusterConfigured event = TROUPE__CLUSTER__CLUSTER_CONFIGURED__INIT;
	event.replication = 5;
	event.moves_max = SH_CLUSTER_MOVES;
	event.dead_after_ms = 60000;
	troupe_then(t, &event.base);
	configure(6, 0, 0);
	troupe_then_refused(t, "replication must be 1 to 5");
	configure(0, 257, 0);
	troupe_then_refused(t, "moves_max must be 1 to 256");
	configure(0, 0, 99);
	troupe_then_refused(t, "dead_after_ms must be 100 to 86400000");
	configure(1, 256, 86400000);
	troupe_then_accepted(t, 1);
	done();
}

static void ignores_a_snapshot_that_contradicts_itself(void **unused)
{
	(void)unused;
	given_nodes(2);
	Troupe__Cluster__ClusterState copy = *state(), *at = &copy;
	void *fresh = calloc(1, sh_cluster_aggregate.state_size);
	assert_non_null(fresh);
	at->next_node = 2;
	assert_false(sh_cluster_aggregate.restore(fresh, &at->base));
	at->next_node = 3;
	at->placements[2]->preferred = 2;
	assert_false(sh_cluster_aggregate.restore(fresh, &at->base));
	at->placements[2]->preferred = 1;
	at->shard_count = 5;
	assert_false(sh_cluster_aggregate.restore(fresh, &at->base));
	at->shard_count = 4;
	assert_true(sh_cluster_aggregate.restore(fresh, &at->base));
	sh_cluster_aggregate.done(fresh);
	free(fresh);
	done();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(founds_a_cluster_of_one_that_holds_everything),
		cmocka_unit_test(refuses_everything_before_it_is_founded),
		cmocka_unit_test(refuses_to_be_founded_twice_or_with_nonsense),
		cmocka_unit_test(numbers_nodes_as_they_join_and_tells_them_the_others),
		cmocka_unit_test(gives_the_same_key_the_same_node_again),
		cmocka_unit_test(joining_again_elsewhere_announces_and_changes_nothing_else),
		cmocka_unit_test(refuses_a_key_that_left_and_another_cluster),
		cmocka_unit_test(refuses_joins_that_make_no_sense),
		cmocka_unit_test(refuses_the_node_after_the_last),
		cmocka_unit_test(forgets_who_left_first_when_too_many_have),
		cmocka_unit_test(announces_only_what_is_new),
		cmocka_unit_test(drains_and_takes_it_back),
		cmocka_unit_test(refuses_to_drain_the_last_node_that_is_up),
		cmocka_unit_test(goes_on_draining_what_died_meanwhile),
		cmocka_unit_test(comes_back_as_it_was),
		cmocka_unit_test(leaves_only_when_it_is_to_hold_nothing),
		cmocka_unit_test(removes_the_dead_and_the_drained_only),
		cmocka_unit_test(calls_impossible_changes_of_state_contradictions),
		cmocka_unit_test(places_what_is_valid_and_writes_only_changes),
		cmocka_unit_test(a_node_that_has_left_may_keep_its_place),
		cmocka_unit_test(refuses_placements_that_cannot_be),
		cmocka_unit_test(keeps_a_replica_on_a_node_that_died),
		cmocka_unit_test(moves_leadership_to_a_replica_and_pins_it),
		cmocka_unit_test(moves_a_shard_in_the_place_of_the_fullest_node),
		cmocka_unit_test(moves_into_free_room_when_there_is_some),
		cmocka_unit_test(moves_nothing_to_who_cannot_take_it),
		cmocka_unit_test(configures_within_limits),
		cmocka_unit_test(ignores_a_snapshot_that_contradicts_itself),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
