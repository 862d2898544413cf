/* A replica whose committed log a leader contradicts. */
#include <stdlib.h>

#include "tests/support/replicabed.h"

static struct sh_divergence divergence;

static void append(
	struct replicabed *bed, uint64_t from, struct sh_raft_message head, uint64_t term)
{
	const struct rt_bytes record = replicabed_record(term, 20);
	head.type = SH_MSG_APPEND;
	head.count = 1;
	assert_err(replicabed_give(bed, from, head, &record), RT_OK);
	replicabed_sync(bed);
	rt_bytes_free(record);
}

/* Has two entries of term 1. As after a start, only the store knows that they are committed. */
static struct replicabed *follower(void)
{
	struct replicabed *bed = replicabed_new(2, "1 2 3");
	divergence.committed = 0;
	divergence.rival = 0;
	bed->options.divergence = &divergence;
	replicabed_open(bed);
	replicabed_start(bed);
	append(bed, 1, (struct sh_raft_message){.term = 1}, 1);
	append(bed, 1, (struct sh_raft_message){.term = 1, .index = 1, .log_term = 1}, 1);
	divergence.committed = 2;
	replicabed_forget(bed);
	return bed;
}

static void assert_kept(struct replicabed *bed)
{
	assert_int_equal(divergence.rival, 3);
	assert_int_equal(sh_replica_raft(bed->replica)->last, 2);
	assert_int_equal(replicabed_term(bed, 2), 1);
	assert_null(bed->sent);
}

static void committed_entries_are_not_truncated(void **state)
{
	struct replicabed *bed = follower();
	(void)state;
	append(bed, 3, (struct sh_raft_message){.term = 2, .index = 1, .log_term = 1}, 2);
	assert_kept(bed);
	replicabed_free(bed);
}

static void a_diverged_log_is_not_replaced_by_an_install(void **state)
{
	struct replicabed *bed = follower();
	struct sh_raft_message install = {
		.type = SH_MSG_INSTALL, .term = 2, .index = 2, .log_term = 2};
	(void)state;
	assert_err(replicabed_give(bed, 3, install, NULL), RT_OK);
	assert_kept(bed);
	install.index = 9;
	assert_err(replicabed_give(bed, 1, install, NULL), RT_OK);
	assert_kept(bed);
	replicabed_free(bed);
}

static void a_leader_that_agrees_ends_the_divergence(void **state)
{
	struct replicabed *bed = follower();
	(void)state;
	append(bed, 3, (struct sh_raft_message){.term = 2, .index = 2, .log_term = 2}, 2);
	assert_kept(bed);
	for (int i = 0; i < 2; i++) {
		append(bed, 1,
			(struct sh_raft_message){.term = 3, .index = 2, .log_term = 1, .commit = 3},
			3);
	}
	assert_int_equal(divergence.rival, 0);
	replicabed_free(bed);
}

static void uncommitted_entries_and_deposed_leaders_show_nothing(void **state)
{
	struct replicabed *bed = follower();
	(void)state;
	divergence.committed = 1;
	append(bed, 3, (struct sh_raft_message){.term = 3, .index = 1, .log_term = 1, .commit = 2},
		3);
	append(bed, 1, (struct sh_raft_message){.term = 2, .index = 1, .log_term = 1}, 2);
	assert_int_equal(replicabed_term(bed, 2), 3);
	assert_int_equal(divergence.rival, 0);
	replicabed_free(bed);
}

static void only_the_first_election_skips_terms(void **state)
{
	struct replicabed *bed = replicabed_new(1, "1");
	(void)state;
	bed->options.raft.leap = 40;
	replicabed_open(bed);
	replicabed_start(bed);
	replicabed_sync(bed);
	assert_int_equal(bed->lead_term, 41);
	assert_int_equal(sh_replica_raft(bed->replica)->settings.leap, 0);
	replicabed_free(bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(committed_entries_are_not_truncated),
		cmocka_unit_test(a_diverged_log_is_not_replaced_by_an_install),
		cmocka_unit_test(a_leader_that_agrees_ends_the_divergence),
		cmocka_unit_test(uncommitted_entries_and_deposed_leaders_show_nothing),
		cmocka_unit_test(only_the_first_election_skips_terms),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
