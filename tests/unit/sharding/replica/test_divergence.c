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
	divergence = (struct sh_divergence){0};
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

/* Responds to the replica's question for the end of its committed log. */
static void show(struct replicabed *bed, uint64_t term)
{
	struct replicabed_message *fetch = replicabed_take(bed, SH_MSG_FETCH);
	assert_non_null(fetch);
	assert_int_equal(fetch->message.head.index, 2);
	replicabed_drop(fetch);
	replicabed_forget(bed);
	const struct rt_bytes record = replicabed_record(term, 20);
	const struct sh_raft_message chunk = {
		.type = SH_MSG_CHUNK, .count = 1, .term = 5, .index = 2, .hint = 1};
	assert_err(replicabed_give(bed, 3, chunk, &record), RT_OK);
	rt_bytes_free(record);
}

/* Waits for a pre-vote, and returns a response to it from term 5. */
static struct sh_raft_message campaign(struct replicabed *bed, enum sh_message_type type)
{
	replicabed_wait(bed, 1600);
	replicabed_sync(bed);
	replicabed_forget(bed);
	const struct sh_raft *raft = sh_replica_raft(bed->replica);
	assert_int_equal(raft->role, SH_PRE_CANDIDATE);
	return (struct sh_raft_message){
		.type = (uint8_t)type, .term = 5, .round = raft->round, .stamp = raft->round_at};
}

static void a_log_is_discarded_only_for_a_leader_that_has_it(void **state)
{
	(void)state;
	for (uint32_t turn = 0; turn < 4; turn++) {
		struct replicabed *bed = follower();
		const struct sh_raft *raft = sh_replica_raft(bed->replica);
		const bool is_install = turn < 2, agrees = turn % 2 == 0;
		struct sh_raft_message notice =
			campaign(bed, is_install ? SH_MSG_INSTALL : SH_MSG_REMOVED);
		notice.index = 9;
		notice.log_term = is_install ? 4 : 0;
		assert_err(replicabed_give(bed, 3, notice, NULL), RT_OK);
		assert_false(raft->install.running || raft->removed);
		show(bed, agrees ? 1 : 4);
		assert_int_equal(is_install ? raft->install.running : raft->removed, agrees);
		if (!agrees) {
			assert_kept(bed);
		}
		replicabed_free(bed);
	}
}

static void a_chunk_after_the_campaign_is_no_agreement(void **state)
{
	struct replicabed *bed = follower();
	(void)state;
	struct sh_raft_message response = campaign(bed, SH_MSG_REMOVED);
	response.index = 9;
	assert_err(replicabed_give(bed, 3, response, NULL), RT_OK);
	response.type = SH_MSG_VOTE_RESULT;
	response.flags = SH_FLAG_PRE;
	response.index = 0;
	assert_err(replicabed_give(bed, 1, response, NULL), RT_OK);
	assert_int_equal(sh_replica_raft(bed->replica)->role, SH_FOLLOWER);
	show(bed, 4);
	assert_int_equal(divergence.agreed, 0);
	replicabed_free(bed);
}

static void an_idle_replica_stores_its_commit(void **state)
{
	struct replicabed *bed = follower();
	(void)state;
	append(bed, 1, (struct sh_raft_message){.term = 1, .index = 2, .log_term = 1, .commit = 3},
		1);
	replicabed_wait(bed, 600);
	replicabed_sync(bed);
	replicabed_crash(bed);
	divergence = (struct sh_divergence){.rival = 3};
	replicabed_open(bed);
	replicabed_start(bed);
	replicabed_forget(bed);
	assert_int_equal(divergence.committed, 3);
	const struct sh_raft_message install = {
		.type = SH_MSG_INSTALL, .term = 2, .index = 9, .log_term = 2};
	assert_err(replicabed_give(bed, 1, install, NULL), RT_OK);
	assert_int_equal(divergence.rival, 3);
	replicabed_free(bed);
}

static void a_replica_that_lacks_a_commit_elects_no_log_that_lacks_it(void **state)
{
	struct replicabed *bed = follower();
	const struct sh_raft *raft = sh_replica_raft(bed->replica);
	(void)state;
	append(bed, 1, (struct sh_raft_message){.term = 1, .index = 4, .log_term = 1, .commit = 4},
		1);
	struct sh_raft_message grant = campaign(bed, SH_MSG_VOTE_RESULT);
	grant.term = 2;
	grant.flags = SH_FLAG_PRE | SH_FLAG_GRANTED;
	assert_err(replicabed_give(bed, 3, grant, NULL), RT_OK);
	assert_int_equal(raft->role, SH_PRE_CANDIDATE);
	for (uint64_t last = 3; last <= 4; last++) {
		const struct sh_raft_message ask = {
			.type = SH_MSG_VOTE, .term = 2, .index = last, .log_term = 1};
		assert_err(replicabed_give(bed, 3, ask, NULL), RT_OK);
		assert_int_equal(raft->vote == 3, last == 4);
	}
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
		cmocka_unit_test(a_log_is_discarded_only_for_a_leader_that_has_it),
		cmocka_unit_test(a_chunk_after_the_campaign_is_no_agreement),
		cmocka_unit_test(an_idle_replica_stores_its_commit),
		cmocka_unit_test(a_replica_that_lacks_a_commit_elects_no_log_that_lacks_it),
		cmocka_unit_test(only_the_first_election_skips_terms),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
