/* What leaves for peers: records from memory or read from the log, and when. */
#include <stdlib.h>

#include "sharding/replica/replica.h"
#include "tests/support/replicabed.h"

static void sends_as_many_records_as_fit(void **state)
{
	struct replicabed *bed = replicabed_leader("1 2 3");
	uint64_t first;
	(void)state;
	replicabed_ack(bed, 2, 1);
	assert_err(replicabed_try_propose(bed, 9, 60000, &first), RT_OK);
	uint64_t next = first;
	for (struct replicabed_message *m; (m = replicabed_take(bed, SH_MSG_APPEND)) != NULL;) {
		if (m->message.head.to == 2 && m->message.head.count > 0) {
			size_t bytes = 0;
			for (uint32_t i = 0; i < m->message.head.count; i++) {
				bytes += m->message.records[i].size;
			}
			assert_int_equal(m->message.head.index, next - 1);
			assert_true(bytes <= SH_MESSAGE_BYTES);
			next += m->message.head.count;
		}
		replicabed_drop(m);
	}
	assert_int_equal(next, first + 9);
	/* One alone may be larger. */
	replicabed_propose(bed, 900000);
	uint32_t seen = 0;
	for (struct replicabed_message *m; (m = replicabed_take(bed, SH_MSG_APPEND)) != NULL;) {
		seen += m->message.head.to == 2 && m->message.head.count == 1;
		replicabed_drop(m);
	}
	assert_int_equal(seen, 1);
	assert_err(replicabed_try_propose(bed, 3000, 10, &first), RT_OK);
	for (struct replicabed_message *m; (m = replicabed_take(bed, SH_MSG_APPEND)) != NULL;) {
		assert_true(m->message.head.count <= SH_MESSAGE_RECORDS);
		replicabed_drop(m);
	}
	replicabed_free(bed);
}

/* A leader with 400 records of which the cache holds few; node 3 has only the first entry. */
static struct replicabed *leader_with_old_records(const char *members)
{
	struct replicabed *bed = replicabed_leader(members);
	struct rt_bytes record;
	bed->options.cache_bytes = 0;
	for (int i = 0; i < 400; i++) {
		replicabed_ack(bed, 2, replicabed_propose(bed, 8000));
		replicabed_sync(bed);
	}
	replicabed_forget(bed);
	assert_false(sh_replica_record(bed->replica, 200, &record));
	return bed;
}

static uint64_t sent_to(struct replicabed *bed, uint64_t node, uint64_t next)
{
	for (struct replicabed_message *m; (m = replicabed_take(bed, SH_MSG_APPEND)) != NULL;) {
		if (m->message.head.to == node && m->message.head.count > 0) {
			assert_int_equal(m->message.head.index, next - 1);
			for (uint32_t i = 0; i < m->message.head.count; i++) {
				assert_true(
					rt_bytes_equal(m->message.records[i], bed->log[next + i]));
			}
			next += m->message.head.count;
		}
		replicabed_drop(m);
	}
	return next;
}

static void reads_what_a_slow_peer_needs_from_the_log(void **state)
{
	struct replicabed *bed = leader_with_old_records("1 2 3");
	struct sh_replica_stats before;
	struct sh_replica_stats after;
	(void)state;
	sh_replica_stats(bed->replica, &before);
	assert_true(before.memory_bytes < 1024u * 1024u + 300000u);
	replicabed_ack(bed, 3, 1);
	assert_non_null(bed->reads);
	uint64_t next = 2;
	int reads = 0;
	while (next <= 401) {
		next = sent_to(bed, 3, next);
		replicabed_ack(bed, 3, next - 1);
		reads += replicabed_read(bed, RT_OK);
		assert_true(reads < 30);
	}
	assert_true(reads > 5);
	assert_null(bed->reads);
	replicabed_sync(bed);
	sh_replica_stats(bed->replica, &after);
	assert_true(after.memory_bytes <= before.memory_bytes);
	replicabed_free(bed);
}

/* Reads have a pace, memory has none: only who lacks no more than a piece gets it from there. */
static void who_is_far_behind_is_read_for_what_is_in_memory_too(void **state)
{
	struct replicabed *bed = replicabed_leader("1 2 3");
	struct rt_bytes record;
	(void)state;
	sh_replica_set_behind(bed->replica, true); /* so it keeps them all */
	for (uint32_t i = 0; i < 3 * SH_PIECE_RECORDS; i++) {
		replicabed_ack(bed, 2, replicabed_propose(bed, 10));
		replicabed_sync(bed);
	}
	uint64_t last = replicabed_last(bed);
	replicabed_forget(bed);
	assert_true(sh_replica_record(bed->replica, 2, &record));
	replicabed_ack(bed, 3, 1);
	uint64_t next = 2;
	int reads = 0;
	while (next <= last) {
		next = sent_to(bed, 3, next);
		replicabed_ack(bed, 3, next - 1);
		reads += replicabed_read(bed, RT_OK);
		assert_true(reads < 10);
	}
	assert_in_range(reads, 2, 3);
	assert_null(bed->reads);
	replicabed_free(bed);
}

static void commit_pieces(struct replicabed *bed, uint32_t pieces)
{
	for (uint32_t i = 0; i < pieces * SH_PIECE_RECORDS; i++) {
		replicabed_ack(bed, 2, replicabed_propose(bed, 10));
		replicabed_sync(bed);
	}
	replicabed_forget(bed);
}

/* Else it would be read for as long as the load lasts, and never get a vote. */
static void who_was_read_all_gets_what_came_meanwhile_from_memory(void **state)
{
	struct replicabed *bed = replicabed_leader("1 2 3");
	uint64_t next = 2;
	(void)state;
	commit_pieces(bed, 3);
	replicabed_ack(bed, 3, 1);
	assert_true(replicabed_read(bed, RT_OK));
	next = sent_to(bed, 3, next);
	replicabed_ack(bed, 3, next - 1);
	commit_pieces(bed, 3);
	assert_true(replicabed_read(bed, RT_OK));
	assert_int_equal(sent_to(bed, 3, next), replicabed_last(bed) + 1);
	assert_null(bed->reads);
	replicabed_free(bed);
}

static void a_read_that_fails_is_tried_again_with_the_next_tick(void **state)
{
	struct replicabed *bed = leader_with_old_records("1 2 3");
	(void)state;
	bed->read_full = true;
	replicabed_ack(bed, 3, 1);
	assert_null(bed->reads);
	bed->read_full = false;
	replicabed_wait(bed, 100);
	assert_non_null(bed->reads);
	replicabed_read(bed, RT_E_IO);
	assert_null(bed->reads);
	replicabed_forget(bed);
	replicabed_wait(bed, 100);
	assert_true(replicabed_read(bed, RT_OK));
	assert_true(sent_to(bed, 3, 2) > 20);
	replicabed_free(bed);
}

/* Between question and answer the log may become that of another leader. */
static void never_sends_what_was_read_and_is_not_in_the_log_any_more(void **state)
{
	struct replicabed *bed = leader_with_old_records("1 2 3");
	struct rt_bytes wrong[30];
	(void)state;
	for (int i = 0; i < 30; i++) {
		wrong[i] = replicabed_record(i < 4 ? 1 : 9, 20);
	}
	replicabed_ack(bed, 3, 1);
	struct replicabed_read *read = bed->reads;
	bed->reads = NULL;
	assert_int_equal(read->read.from, 2);
	assert_err(
		sh_replica_read_done(bed->replica, bed->now, read->read.ticket, RT_OK, wrong, 30),
		RT_OK);
	for (struct replicabed_message *m; (m = replicabed_take(bed, SH_MSG_APPEND)) != NULL;) {
		assert_true(m->message.head.to != 3 || m->message.head.count <= 4);
		replicabed_drop(m);
	}
	/* Nobody waits for that ticket any more. */
	assert_err(
		sh_replica_read_done(bed->replica, bed->now, read->read.ticket, RT_OK, wrong, 30),
		RT_OK);
	free(read);
	for (int i = 0; i < 30; i++) {
		free((void *)(uintptr_t)wrong[i].data);
	}
	replicabed_free(bed);
}

static void records_wait_for_term_and_vote_too(void **state)
{
	struct replicabed *bed = replicabed_new(1, "1 2s");
	(void)state;
	replicabed_open(bed);
	replicabed_start(bed);
	assert_true(sh_replica_raft(bed->replica)->role == SH_LEADER);
	assert_null(bed->sent);
	replicabed_sync(bed);
	assert_int_equal(sent_to(bed, 2, 1), 2);
	replicabed_free(bed);
}

/* Two peers far behind, one of them answered; then leadership is lost between the other's question
 * and its answer. */
static void what_was_read_for_peers_is_forgotten_with_leadership(void **state)
{
	struct replicabed *bed = leader_with_old_records("1 2 3 4s");
	struct sh_replica_stats before;
	struct sh_replica_stats after;
	struct sh_raft_message beat = {.type = SH_MSG_APPEND,
		.term = 9,
		.index = 1,
		.log_term = 1,
		.round = 1,
		.stamp = 1};
	(void)state;
	sh_replica_stats(bed->replica, &before);
	replicabed_ack(bed, 3, 1);
	replicabed_ack(bed, 4, 1);
	assert_true(replicabed_read(bed, RT_OK));
	sh_replica_stats(bed->replica, &after);
	assert_true(after.memory_bytes > before.memory_bytes);
	assert_err(replicabed_give(bed, 3, beat, NULL), RT_OK);
	replicabed_sync(bed);
	replicabed_forget(bed);
	while (replicabed_read(bed, RT_OK)) {
	}
	assert_null(bed->sent);
	sh_replica_stats(bed->replica, &after);
	assert_true(after.memory_bytes <= before.memory_bytes + 64);
	replicabed_free(bed);
}

static void what_was_read_for_a_peer_goes_when_it_is_removed(void **state)
{
	struct replicabed *bed = leader_with_old_records("1 2 3");
	struct sh_members two = replicabed_members("1 2");
	struct sh_replica_stats before;
	struct sh_replica_stats after;
	uint64_t index;
	(void)state;
	sh_replica_stats(bed->replica, &before);
	replicabed_ack(bed, 3, 1);
	while (replicabed_read(bed, RT_OK) && bed->reads != NULL) {
	}
	assert_err(sh_replica_propose_members(bed->replica, &two, &index), RT_OK);
	replicabed_sync(bed);
	sh_replica_stats(bed->replica, &after);
	assert_true(after.memory_bytes <= before.memory_bytes + 1024);
	replicabed_free(bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sends_as_many_records_as_fit),
		cmocka_unit_test(reads_what_a_slow_peer_needs_from_the_log),
		cmocka_unit_test(who_is_far_behind_is_read_for_what_is_in_memory_too),
		cmocka_unit_test(who_was_read_all_gets_what_came_meanwhile_from_memory),
		cmocka_unit_test(a_read_that_fails_is_tried_again_with_the_next_tick),
		cmocka_unit_test(never_sends_what_was_read_and_is_not_in_the_log_any_more),
		cmocka_unit_test(records_wait_for_term_and_vote_too),
		cmocka_unit_test(what_was_read_for_peers_is_forgotten_with_leadership),
		cmocka_unit_test(what_was_read_for_a_peer_goes_when_it_is_removed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
