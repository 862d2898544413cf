/* A replica that the group has left behind gives up its log, whatever that log says about it: else
 * feeds at its node would wait at a log that never grows. Two real replicas; of the region around
 * the second one, only what sh_reconcile and sh_region_locate look at. */
#include <stdlib.h>
#include <string.h>

#include "persistence/db.h"
#include "sharding/region/region_core.h"
#include "tests/support/floor.h"
#include "tests/support/replicabed.h"

#define RECORDS 60u /* of 20 KB: several chunks, or several appends */
#define STEP_MS 50u

static struct {
	struct replicabed *leader, *other; /* nodes 1 and 2 */
	struct sh_region region;
	struct sh_group group;
} the;

static rt_err drop_frame(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes frame)
{
	(void)arg, (void)to, (void)lane, (void)frame;
	return RT_OK;
}

static bool is_up(void *arg, uint64_t node)
{
	(void)arg, (void)node;
	return true;
}

static const struct sh_wire wire = {.send = drop_frame, .up = is_up};

static const struct sh_raft *raft_of(const struct replicabed *bed)
{
	return sh_replica_raft(bed->replica);
}

static void start_other(void)
{
	replicabed_open(the.other);
	replicabed_start(the.other);
	replicabed_sync(the.other);
	the.group.replica = the.other->replica;
}

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.leader = replicabed_leader("1");
	while (replicabed_last(the.leader) < RECORDS) {
		replicabed_propose(the.leader, 20000);
		replicabed_sync(the.leader);
	}
	the.other = replicabed_new(2, "");
	start_other();
	the.region.options = (struct sh_region_options){
		.shard_count = 1, .thread_count = 1, .node = 2, .wire = &wire};
	the.region.groups = &the.group;
	the.region.count = 1;
	the.group.region = &the.region;
	the.group.serve.state = SH_NOT_LEADING;
	the.group.leader = (struct sh_leader){.node = 1, .term = raft_of(the.leader)->term};
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	replicabed_free(the.leader);
	replicabed_free(the.other);
	return 0;
}

static void change_members(const char *text)
{
	struct sh_members members = replicabed_members(text);
	uint64_t index;
	assert_err(sh_replica_propose_members(the.leader->replica, &members, &index), RT_OK);
	replicabed_sync(the.leader);
}

static void pass_one_message(struct replicabed *from, struct replicabed *to)
{
	struct replicabed_message *item = from->sent;
	if (item != NULL) {
		from->sent = item->next;
		assert_err(replicabed_pass(to, item), RT_OK);
		replicabed_drop(item);
	}
	replicabed_read(to, RT_OK);
	replicabed_sync(to);
}

static bool has_a_commit(void)
{
	return the.other->committed > 0;
}

static bool installs(void)
{
	return raft_of(the.other)->install.running;
}

/* Adds node 2, and removes it as soon as it has got so far. The message that says so is lost. */
static void add_and_remove(bool (*has_got_there)(void))
{
	change_members("1 2s");
	for (int step = 0; !has_got_there(); step++) {
		assert_true(step < 1000);
		replicabed_wait(the.leader, STEP_MS);
		pass_one_message(the.leader, the.other);
		pass_one_message(the.other, the.leader);
	}
	change_members("1");
	replicabed_forget(the.leader);
}

static void pass_time(uint64_t ms, bool with_upkeep)
{
	struct replicabed *both[] = {the.leader, the.other, NULL};
	for (uint64_t at = 0; at < ms; at += STEP_MS) {
		replicabed_wait(the.leader, STEP_MS);
		replicabed_wait(the.other, STEP_MS);
		if (with_upkeep) {
			sh_reconcile(&the.region, the.other->now);
		}
		replicabed_run(both);
	}
}

static void remove_during_an_install(void)
{
	uint64_t floor;
	assert_err(floor_move(the.leader->replica, RECORDS, &floor), RT_OK);
	add_and_remove(installs);
	pass_time(3000, false);
	assert_int_equal(the.other->installs_told, 1);
	assert_false(the.other->removed);
}

static struct sh_location place_of_a_feed_ahead(void)
{
	struct sh_location place = {.offset = the.other->committed + 1, .here = true, .exclude = 1};
	sh_region_locate(&the.region, &place);
	return place;
}

static void a_replica_removed_during_its_install_gives_up_the_log(void **state)
{
	(void)state;
	remove_during_an_install();
	pass_time(3000, true);
	assert_true(the.other->removed);
}

static void it_gives_up_the_log_after_a_restart_too(void **state)
{
	(void)state;
	remove_during_an_install();
	replicabed_crash(the.other);
	start_other();
	pass_time(3000, true);
	assert_true(the.other->removed);
}

static void a_replica_removed_before_its_log_names_it_gives_up_the_log(void **state)
{
	(void)state;
	add_and_remove(has_a_commit);
	assert_true(sh_members_find(&sh_raft_members(raft_of(the.other))->members, 2) < 0);
	pass_time(3000, true);
	assert_true(the.other->removed);
}

static bool knows_that_it_is_a_member(void)
{
	return sh_group_is_member(&the.group);
}

/* With that term it takes every leader that others name for an old one. */
static void a_replica_removed_with_a_later_term_gives_up_the_log(void **state)
{
	(void)state;
	uint64_t leader = 1;
	Troupe__Cluster__Placement target = {.n_replicas = 1, .replicas = &leader};
	Troupe__Cluster__ClusterState cluster = {
		.n_placements = 1, .placements = (Troupe__Cluster__Placement *[]){&target}};
	Troupe__Cluster__ClusterTable table = {.state = &cluster};
	const struct sh_raft_message refusal = {.type = SH_MSG_VOTE_RESULT, .term = 100};
	add_and_remove(knows_that_it_is_a_member);
	assert_err(replicabed_give(the.other, 3, refusal, NULL), RT_OK);
	assert_int_equal(sh_leader_of(&the.group), 0);
	the.region.report.table = &table;
	pass_time(10000, true);
	assert_true(the.other->removed);
}

static void a_member_whose_log_does_not_name_it_yet_keeps_the_log(void **state)
{
	(void)state;
	add_and_remove(has_a_commit);
	change_members("1 2s");
	replicabed_wait(the.other, 3000);
	sh_reconcile(&the.region, the.other->now);
	assert_int_equal(replicabed_count(the.other, SH_MSG_VOTE), 1);
	pass_time(3000, true);
	assert_false(the.other->removed);
	assert_int_equal(the.other->committed, the.leader->committed);
	assert_true(place_of_a_feed_ahead().here);
}

static void a_feed_does_not_wait_at_a_log_that_never_grows(void **state)
{
	(void)state;
	remove_during_an_install();
	assert_false(place_of_a_feed_ahead().here);
}

/* Lets the leader's region try to drop the log of node 2 in both ways. Returns how many it took. */
static int count_drops(void)
{
	const struct sh_message install = {
		.head = {.type = SH_MSG_INSTALL, .from = 1, .to = 2, .term = 1}};
	the.region.outgoing.dirty = false;
	sh_region_port.send(&the.group, &install);
	sh_reconcile(&the.region, the.leader->now);
	return the.region.outgoing.dirty +
	       (sh_raft_members(raft_of(the.leader))->members.count == 1);
}

static void a_damaged_leader_makes_no_member_drop_its_log(void **state)
{
	(void)state;
	uint64_t self = 1;
	Troupe__Cluster__Placement target = {.n_replicas = 1, .replicas = &self, .preferred = 1};
	Troupe__Cluster__ClusterState cluster = {
		.n_placements = 1, .placements = (Troupe__Cluster__Placement *[]){&target}};
	Troupe__Cluster__ClusterTable table = {.state = &cluster};
	struct ps_store *store = calloc(1, sizeof(*store));
	change_members("1 2s");
	pass_time(1000, false);
	the.region.options.node = 1;
	the.region.host.store = store;
	the.region.report.table = &table;
	the.region.outgoing.wire = &wire;
	the.group.replica = the.leader->replica;
	the.group.serve.state = SH_SERVING;
	the.group.shard.tail = replicabed_last(the.leader);
	ps_health_note_read(store, 0, RT_E_CORRUPT, "7.sst");
	ps_health_note_read(store, 1, RT_E_CORRUPT, "8.sst");
	assert_int_equal(count_drops(), 0);
	ps_health_forget_damage(store, 0);
	assert_int_equal(count_drops(), 2);
	sh_outgoing_done(&the.region.outgoing);
	free(store);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_replica_removed_during_its_install_gives_up_the_log),
		CASE(it_gives_up_the_log_after_a_restart_too),
		CASE(a_replica_removed_before_its_log_names_it_gives_up_the_log),
		CASE(a_replica_removed_with_a_later_term_gives_up_the_log),
		CASE(a_member_whose_log_does_not_name_it_yet_keeps_the_log),
		CASE(a_damaged_leader_makes_no_member_drop_its_log),
		CASE(a_feed_does_not_wait_at_a_log_that_never_grows),
	};
	return cmocka_run_group_tests_name("sharding/removed", tests, NULL, NULL);
}
