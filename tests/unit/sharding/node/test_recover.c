#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/apps/account/account.h"
#include "actors/contract/progress.h"
#include "proto/troupe.pb-c.h"
#include "sharding/node/recover.h"
#include "sharding/node/recover_access.h"
#include "sharding/replica/mark.h"
#include "sharding/replica/own.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

#define SHARDS 4u

static const struct troupe_aggregate *const aggregates[] = {
	&account_aggregate, &ac_progress_aggregate, NULL};
static struct t_node t;
static char text[1024];

static struct ps_store *open_store(void)
{
	struct ps_store *store;
	struct rt_errinfo info = {0};
	const struct ps_store_options options = {.dir = t.dir, .leave_tail = true};
	assert_err(ps_store_open(&options, &store, &info), RT_OK);
	return store;
}

/* A node that was stopped, with one account of 5. */
static struct ps_store *given_data(void)
{
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	struct t_call call = {.call.in.command_id = rt_bytes_str("once")};
	assert_int_equal(
		t_call(&t, TROUPE__KIND__KIND_COMMAND, "account/a", "Open", "", NULL, 0), 0);
	t_submit(&t, &call, TROUPE__KIND__KIND_COMMAND, "account/a", "Deposit", "{\"amount\":5}");
	assert_int_equal(t_wait(&call), 0);
	t_end(&call);
	t_node_close(&t);
	return open_store();
}

static void then_serves(void)
{
	t_node_reopen(&t);
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_QUERY, "account/a", "Balance", "", text,
				 sizeof(text)),
		0);
	assert_string_equal(text, "{\"balance\":5}");
	struct t_call call = {.call.in.command_id = rt_bytes_str("once")};
	t_submit(&t, &call, TROUPE__KIND__KIND_COMMAND, "account/a", "Deposit", "{\"amount\":5}");
	assert_int_equal(t_wait(&call), 0);
	assert_true(call.call.out.repeated);
	t_end(&call);
}

static void end(struct sh_recovered *done)
{
	free(done->missing);
	t_node_remove(&t);
}

static uint64_t term_of(struct ps_store *store, uint32_t shard)
{
	uint8_t key[SH_KEY_BYTES];
	struct rt_bytes row;
	uint64_t term;
	uint64_t vote;
	assert_err(ps_store_meta_get(store, sh_mark_hard_key(shard, key), &row, NULL), RT_OK);
	assert_err(sh_mark_hard_decode(row, &term, &vote), RT_OK);
	rt_bytes_free(row);
	return term;
}

/* Each shard had made a second node a voter, which was lost before it acknowledged that. */
static void a_vote_that_was_lost_is_done_without(void **state)
{
	(void)state;
	struct ps_store *store = given_data();
	struct sh_members both = {.node = {1, 2}, .count = 2, .voters = 3};
	uint8_t record[SH_OWN_BYTES];
	for (uint32_t i = 0; i < SHARDS; i++) {
		size_t size = sh_own_encode(
			&(struct sh_own){.term = term_of(store, i), .time_ms = 1, .members = &both},
			record);
		struct ps_log_row row = {.shard = i,
			.offset = ps_store_last_offset(store, i) + 1,
			.record = rt_bytes_of(record, size)};
		assert_err(ps_store_append(store, &row, 1, NULL, 0, NULL), RT_OK);
	}
	assert_err(ps_store_sync(store, NULL), RT_OK);
	ps_store_close(store);
	store = open_store();
	struct sh_self before;
	struct sh_self after;
	struct sh_recovered done;
	assert_err(sh_self_open(store, &before, NULL), RT_OK);
	assert_err(sh_recover(store, false, &done, NULL), RT_OK);
	assert_int_equal(done.missing_count, 0);
	assert_int_equal(done.shard_count, SHARDS);
	assert_err(sh_self_open(store, &after, NULL), RT_OK);
	assert_string_equal(after.cluster, done.cluster);
	assert_string_not_equal(after.cluster, before.cluster);
	assert_string_not_equal(after.key, before.key);
	assert_true(after.incarnation > before.incarnation);
	ps_store_close(store);
	then_serves();
	end(&done);
}

/* Recovered several times, the data is of another cluster each time, and the same. */
static void can_be_repeated(void **state)
{
	(void)state;
	struct ps_store *store = given_data();
	char last[SH_ID_CHARS + 1] = "";
	for (int i = 0; i < 3; i++) {
		struct sh_recovered done;
		assert_err(sh_recover(store, false, &done, NULL), RT_OK);
		assert_string_not_equal(done.cluster, last);
		memcpy(last, done.cluster, sizeof(last));
		free(done.missing);
		ps_store_close(store);
		then_serves();
		t_node_close(&t);
		store = open_store();
	}
	ps_store_close(store);
	end(&(struct sh_recovered){0});
}

/* offsets: the begin of what the process manager answers. */
static void then_is_at(const char *process, const char *offsets)
{
	char pid[32];
	snprintf(pid, sizeof(pid), "process/%s", process);
	assert_int_equal(
		t_call(&t, TROUPE__KIND__KIND_QUERY, pid, "Offsets", "", text, sizeof(text)), 0);
	assert_int_equal(strncmp(text, offsets, strlen(offsets)), 0);
}

/* But never beyond the end of a log: new events will have those offsets. */
static void process_managers_go_on_where_they_were(void **state)
{
	(void)state;
	char expected[64];
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "process/ship", "Reach",
				 "{\"shards\":[0],\"offsets\":[1]}", NULL, 0),
		0);
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "process/pay", "Reach",
				 "{\"shards\":[3],\"offsets\":[1]}", NULL, 0),
		0);
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "process/ship", "Reach",
				 "{\"shards\":[1,2],\"offsets\":[1,999]}", NULL, 0),
		0);
	t_node_close(&t);
	for (int i = 0; i < 2; i++) {
		struct ps_store *store = open_store();
		struct sh_recovered done;
		if (i == 0) {
			snprintf(expected, sizeof(expected), "{\"offsets\":[1,1,%d],",
				(int)ps_store_last_offset(store, 2));
		}
		assert_err(sh_recover(store, false, &done, NULL), RT_OK);
		free(done.missing);
		ps_store_close(store);
		t_node_reopen(&t);
		then_is_at("ship", expected);
		then_is_at("pay", "{\"offsets\":[0,0,0,1],");
		t_node_close(&t);
	}
	t_node_reopen(&t);
	end(&(struct sh_recovered){0});
}

static void write_mark(struct ps_store *store, uint32_t shard, struct rt_bytes bytes)
{
	uint8_t key[SH_KEY_BYTES];
	struct ps_meta_row row = {sh_mark_key(shard, key), bytes};
	assert_err(ps_store_append(store, NULL, 0, &row, 1, NULL), RT_OK);
	assert_err(ps_store_sync(store, NULL), RT_OK);
}

/* A replica that was still being copied counts as missing. */
static void a_shard_that_is_not_whole_begins_empty_if_told_to(void **state)
{
	(void)state;
	struct ps_store *store = given_data();
	struct sh_mark mark = {.state = SH_MARK_INSTALLING};
	struct rt_bytes bytes;
	struct rt_errinfo info = {0};
	struct sh_recovered done;
	assert_err(sh_mark_encode(&mark, &bytes), RT_OK);
	for (uint32_t i = 0; i < SHARDS; i++) {
		write_mark(store, i, bytes);
	}
	free((void *)(uintptr_t)bytes.data);
	assert_err(sh_recover(store, false, &done, &info), RT_E_NOTFOUND);
	assert_string_equal(info.text, "this node has no whole replica of 4 of 4 shards");
	assert_int_equal(done.missing_count, SHARDS);
	assert_int_equal(done.missing[3], 3);
	assert_string_equal(done.cluster, "");
	free(done.missing);
	assert_err(sh_recover(store, true, &done, &info), RT_OK);
	assert_int_equal(done.missing_count, SHARDS);
	assert_int_equal(done.records, 0);
	ps_store_close(store);
	t_node_reopen(&t);
	assert_int_equal(
		t_call(&t, TROUPE__KIND__KIND_COMMAND, "account/a", "Open", "", text, sizeof(text)),
		0);
	assert_string_equal(text, "{\"balance\":0}");
	end(&done);
}

static void names_the_shard_that_is_damaged(void **state)
{
	(void)state;
	struct ps_store *store = given_data();
	struct rt_errinfo info = {0};
	struct sh_recovered done;
	write_mark(store, 2, rt_bytes_str("no mark"));
	assert_err(sh_recover(store, true, &done, &info), RT_E_CORRUPT);
	assert_string_equal(info.text, "shard 2: the mark is damaged");
	ps_store_close(store);
	end(&done);
}

static void of_a_long_trail_the_newest_entries_are_kept(void **unused)
{
	(void)unused;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	for (int i = 0; i < 5; i++) {
		snprintf(text, sizeof(text),
			"{\"done\":[{\"what\":\"%0400d\"},{\"what\":\"entry %d\"}]}", 0, i);
		assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, "troupe.audit/trail",
					 "Note", text, NULL, 0),
			0);
	}
	t_node_close(&t);
	struct ps_store *store = open_store();
	struct sh_catalog_records kept = {.term = 9};
	assert_err(sh_access_records(store, 1200, &kept, NULL), RT_OK);
	assert_int_equal(kept.count, 2);
	for (uint32_t i = 0; i < kept.count; i++) {
		struct ps_record record;
		assert_err(ps_record_decode(kept.at[i], &record), RT_OK);
		assert_int_equal(record.first_seq, 1 + 2 * i);
		assert_int_equal(record.term, 9);
		assert_non_null(memmem(
			kept.at[i].data, kept.at[i].size, i == 0 ? "entry 3" : "entry 4", 7));
		rt_bytes_free(kept.at[i]);
	}
	free(kept.at);
	ps_store_close(store);
	t_node_remove(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(of_a_long_trail_the_newest_entries_are_kept),
		cmocka_unit_test(a_vote_that_was_lost_is_done_without),
		cmocka_unit_test(can_be_repeated),
		cmocka_unit_test(process_managers_go_on_where_they_were),
		cmocka_unit_test(a_shard_that_is_not_whole_begins_empty_if_told_to),
		cmocka_unit_test(names_the_shard_that_is_damaged),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
