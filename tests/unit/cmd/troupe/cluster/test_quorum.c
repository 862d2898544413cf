#include <stdio.h>
#include <string.h>

#include "cmd/troupe/cluster/quorum.h"
#include "tests/support/test.h"

#define NODES 5

/* A cluster of one group that node 1 leads. Tests change `later` and the elapsed time. */
static struct moment {
	struct tr_topology view;
	struct tr_member members[NODES];
	struct tr_replica replicas[NODES];
	uint64_t target[NODES];
	struct tr_group group;
} earlier, later;
static uint64_t elapsed_ms;

static void moment_init(struct moment *moment, size_t replicas)
{
	for (uint64_t i = 0; i < NODES; i++) {
		moment->members[i] = (struct tr_member){
			.node = i + 1, .name = "", .state = "up", .reachable = true};
		moment->replicas[i] = (struct tr_replica){
			.node = i + 1, .voter = true, .has_heard_ms = true, .heard_ms = 100};
		moment->target[i] = i + 1;
	}
	moment->group = (struct tr_group){.name = "meta",
		.leader = 1,
		.commit = 1000,
		.replicas = moment->replicas,
		.replica_count = replicas,
		.target = moment->target,
		.target_count = replicas};
	moment->view = (struct tr_topology){.members = moment->members,
		.member_count = NODES,
		.groups = &moment->group,
		.group_count = 1};
}

static void cluster_of(size_t replicas)
{
	moment_init(&earlier, replicas);
	moment_init(&later, replicas);
	elapsed_ms = 600;
}

/* reason NULL: the node may be stopped. */
static void assert_verdict(uint64_t node, const char *reason)
{
	const struct tr_quorum_evidence evidence = {&earlier.view, &later.view, elapsed_ms};
	struct pr_buffer text = {0};
	bool survives = tr_quorum_survives(&evidence, node, &text);
	pr_buffer_add(&text, "", 1);
	if (survives != (reason == NULL) || (reason != NULL && strstr(text.data, reason) == NULL)) {
		fail_msg("node %d: expected \"%s\", found \"%s\"", (int)node,
			reason != NULL ? reason : "", text.data);
	}
	pr_buffer_clear(&text);
}

static void only_the_node_that_is_behind_may_be_stopped(void **state)
{
	(void)state;
	cluster_of(3);
	assert_verdict(0, NULL);
	later.replicas[2].lag = 1;
	assert_verdict(3, NULL);
	assert_verdict(4, NULL); /* It holds nothing. */
	assert_verdict(2, "without node 2, 1 of 3 replicas are caught up and 2 are needed; node 3 "
			  "is 1 records behind");
	assert_verdict(0, "without node 1");
}

static void a_name_stands_for_the_node_that_has_joined_again_too(void **state)
{
	(void)state;
	cluster_of(3);
	const struct tr_quorum_evidence evidence = {&earlier.view, &later.view, elapsed_ms};
	struct pr_buffer text = {0};
	later.members[1].name = later.members[3].name = "n2";
	later.members[1].state = "dead";
	later.members[1].reachable = false;
	later.replicas[1].node = later.target[1] = 4;
	assert_true(tr_quorum_survives_name(&evidence, "n2", &text));
	later.replicas[2].lag = 1;
	assert_verdict(2, NULL);
	assert_false(tr_quorum_survives_name(&evidence, "n2", &text));
	pr_buffer_clear(&text);
}

static void records_in_flight_are_no_lag(void **state)
{
	(void)state;
	cluster_of(3);
	later.group.commit = 9000;
	later.replicas[2].lag = 8000;
	assert_verdict(0, NULL);
	later.replicas[2].lag = 8001;
	assert_verdict(0, "8001 records behind");
	later.replicas[2].lag = 9001;
	assert_verdict(0, "9001 records behind");
	later.replicas[2].lag = 10;
	earlier.group = (struct tr_group){0}; /* A new coordinator had no report yet. */
	assert_verdict(0, "10 records behind");
}

static void what_was_heard_before_the_question_does_not_count(void **state)
{
	(void)state;
	cluster_of(3);
	later.replicas[2].heard_ms = elapsed_ms;
	assert_verdict(2, "node 3 has not answered");
	later.replicas[2].heard_ms = UINT64_MAX;
	assert_verdict(2, "node 3 has not answered");
	later.group.leader = 0;
	assert_verdict(3, "no leader has reported");
	later.view.group_count = 0;
	assert_verdict(3, "does not know all groups");
}

static void an_old_coordinator_is_believed_when_its_old_reports_have_lapsed(void **state)
{
	(void)state;
	cluster_of(3);
	for (size_t i = 0; i < 3; i++) {
		later.replicas[i].has_heard_ms = false;
	}
	assert_verdict(0, "has not answered");
	elapsed_ms = TR_QUORUM_OLD_COORDINATOR_MS;
	assert_verdict(0, NULL);
	later.members[2].reachable = false;
	assert_verdict(2, "node 3 is unreachable");
	later.members[2].reachable = true;
	later.members[0].reachable = false; /* Followers still name the leader. */
	assert_verdict(1, "has not answered");
}

static void one_or_two_replicas_spare_none_and_five_spare_two(void **state)
{
	(void)state;
	for (size_t replicas = 1; replicas <= 2; replicas++) {
		cluster_of(replicas);
		assert_verdict(1, "needs three replicas");
		assert_verdict(3, NULL);
	}
	cluster_of(5);
	later.members[4].reachable = false;
	assert_verdict(0, NULL);
	later.members[3].space_low = true;
	assert_verdict(2, "node 4 has a full disk");
}

static void a_move_needs_a_majority_before_during_and_after(void **state)
{
	(void)state;
	cluster_of(3);
	later.target[2] = 4;
	assert_verdict(1, "during its move; node 4 has no replica yet");
	assert_verdict(3, "2 of 4 replicas");
	assert_verdict(4, NULL);
	later.group.replica_count = 4;
	later.replicas[3].voter = false;
	assert_verdict(0, NULL);
	later.replicas[2].lag = 500; /* The learner does not stand in for a voter. */
	assert_verdict(1, "1 of 3 replicas are caught up and 2 are needed; node 3");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_node_that_is_behind_may_be_stopped),
		cmocka_unit_test(a_name_stands_for_the_node_that_has_joined_again_too),
		cmocka_unit_test(records_in_flight_are_no_lag),
		cmocka_unit_test(what_was_heard_before_the_question_does_not_count),
		cmocka_unit_test(an_old_coordinator_is_believed_when_its_old_reports_have_lapsed),
		cmocka_unit_test(one_or_two_replicas_spare_none_and_five_spare_two),
		cmocka_unit_test(a_move_needs_a_majority_before_during_and_after),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
