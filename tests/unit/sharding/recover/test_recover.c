#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "actors/system/progress.h"
#include "actors/system/progress.pb-c.h"
#include "cmd/examples/account/account.h"
#include "cmd/examples/account/application.h"
#include "proto/troupe.pb-c.h"
#include "sharding/recover/catalog_rows.h"
#include "sharding/recover/recover.h"
#include "sharding/recover/recover_access.h"
#include "sharding/recover/recover_positions.h"
#include "sharding/replica/control_record.h"
#include "sharding/replica/restart_mark.h"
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
	uint8_t record[SH_CONTROL_BYTES];
	for (uint32_t i = 0; i < SHARDS; i++) {
		size_t size = sh_control_encode(
			&(struct sh_control_record){
				.term = term_of(store, i), .time_ms = 1, .members = &both},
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
	assert_err(sh_self_open(store, false, &before, NULL), RT_OK);
	assert_err(sh_recover(store, false, &done, NULL), RT_OK);
	assert_int_equal(done.missing_count, 0);
	assert_int_equal(done.shard_count, SHARDS);
	assert_err(sh_self_open(store, false, &after, NULL), RT_OK);
	assert_string_equal(after.cluster, done.cluster);
	assert_string_not_equal(after.cluster, before.cluster);
	assert_string_not_equal(after.key, before.key);
	assert_true(after.incarnation > before.incarnation);
	ps_store_close(store);
	then_serves();
	end(&done);
}

/* Stores a catalog mark of 1, recovers, and returns the example's state at the next start. */
static enum ac_example_state example_after_recovery(struct ps_store *store, struct rt_bytes key)
{
	const struct ps_meta_row row = {key, rt_bytes_of("\0\0\0\0\0\0\0\1", 8)};
	struct sh_recovered done;
	assert_err(ps_store_append(store, NULL, 0, &row, 1, NULL), RT_OK);
	assert_err(sh_recover(store, false, &done, NULL), RT_OK);
	free(done.missing);
	struct ac_registry *registry = ac_registry_new();
	assert_err(ac_registry_add_example(registry, &account_application, NULL), RT_OK);
	assert_err(sh_catalog_rows_load(store, registry, NULL), RT_OK);
	const enum ac_example_state example = ac_example_state(registry, rt_bytes_str("account"));
	ac_registry_free(registry);
	return example;
}

static void a_fence_beyond_the_catalog_ends_the_examples(void **state)
{
	(void)state;
	static const char fence[] = "catalog-mark\0\0\0f"; /* Without the f, it is a plain mark. */
	for (size_t is_fence = 0; is_fence < 2; is_fence++) {
		struct ps_store *store = given_data();
		assert_int_equal(example_after_recovery(
					 store, rt_bytes_of(fence, sizeof(fence) - 2 + is_fence)),
			is_fence ? AC_EXAMPLE_TAKEN : AC_EXAMPLE_FREE);
		ps_store_close(store);
		then_serves();
		end(&(struct sh_recovered){0});
	}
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

static void tell(const char *entity, const char *command, const char *json)
{
	assert_int_equal(t_call(&t, TROUPE__KIND__KIND_COMMAND, entity, command, json, NULL, 0), 0);
}

static void when_recovered(void)
{
	struct sh_recovered done;
	t_node_close(&t);
	struct ps_store *store = open_store();
	assert_err(sh_recover(store, false, &done, NULL), RT_OK);
	free(done.missing);
	ps_store_close(store);
	t_node_reopen(&t);
}

static void process_managers_go_on_where_they_were(void **state)
{
	(void)state;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	tell("process/ship", "Reach", "{\"shards\":[0],\"offsets\":[1]}");
	tell("process/pay", "Reach", "{\"shards\":[3],\"offsets\":[1]}");
	tell("process/ship", "Reach", "{\"shards\":[1,2],\"offsets\":[1,1]}");
	for (int i = 0; i < 2; i++) {
		when_recovered();
		then_is_at("ship", "{\"offsets\":[1,1,1],");
		then_is_at("pay", "{\"offsets\":[0,0,0,1],");
	}
	end(&(struct sh_recovered){0});
}

/* Not one beyond the end of a log: another event will stand there. */
static void what_is_to_be_skipped_still_is(void **state)
{
	(void)state;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	tell("process/ship", "Skip", "{\"shard\":0,\"offset\":1}");
	tell("process/ship", "Reach", "{\"shards\":[0],\"offsets\":[1]}");
	tell("process/ship", "Skip", "{\"shard\":1,\"offset\":1}");
	tell("process/ship", "Skip", "{\"shard\":2,\"offset\":999}");
	for (int i = 0; i < 2; i++) {
		when_recovered();
		then_is_at("ship", "{\"offsets\":[1],\"skipped\":[{\"shard\":1,\"offset\":1}],");
	}
	end(&(struct sh_recovered){0});
}

/* ---- logs of unequal age ---- */
#define STEP_MS UINT64_C(4000)

static void append(struct ps_store *store, uint32_t log, uint64_t step, const char *pid,
	const struct ps_event_out *event)
{
	uint8_t bytes[256];
	struct ps_log_row row = {.shard = log, .offset = ps_store_last_offset(store, log) + 1};
	const struct ps_record record = {.term = 1,
		.kind = PS_KIND_COMMAND,
		.time_ms = log == 1 && step == 12 ? 0 : step * STEP_MS,
		.pid = rt_bytes_str(pid),
		.first_seq = row.offset,
		.event_count = 1};
	row.record = rt_bytes_of(bytes, (size_t)(ps_record_encode(bytes, &record, event) - bytes));
	assert_err(ps_store_append(store, &row, 1, NULL, 0, NULL), RT_OK);
}

/* At each of 20 steps every shard got an event, and the process manager said that it is there. */
static struct ps_store *given_steps(void)
{
	struct ps_store *store;
	uint8_t packed[64];
	uint32_t shards[SHARDS] = {0, 1, 2, 3};
	t = (struct t_node){.dir = "/tmp/troupe-test-XXXXXX"};
	assert_non_null(mkdtemp(t.dir));
	const struct ps_store_options options = {
		.dir = t.dir, .create = true, .shard_count = SHARDS};
	assert_err(ps_store_open(&options, &store, NULL), RT_OK);
	for (uint64_t step = 1; step <= 20; step++) {
		uint64_t offsets[SHARDS] = {step, step, step, step};
		Troupe__Process__Reached reached = TROUPE__PROCESS__REACHED__INIT;
		reached.n_shards = reached.n_offsets = SHARDS;
		reached.shards = shards;
		reached.offsets = offsets;
		const struct ps_event_out event = {.manifest = rt_bytes_str("Reached"),
			.version = 1,
			.payload = rt_bytes_of(
				packed, troupe__process__reached__pack(&reached, packed))};
		for (uint32_t log = 0; log <= SHARDS; log++) {
			append(store, log, step, log < SHARDS ? "any|one" : "process|ship", &event);
		}
	}
	assert_err(ps_store_sync(store, NULL), RT_OK);
	return store;
}

static void then_places_are(
	struct ps_store *store, struct sh_positions places, const uint64_t *expected)
{
	struct ps_record record;
	struct ps_event event;
	uint64_t offsets[SHARDS] = {0};
	assert_err(sh_positions_read(store, &places, NULL), RT_OK);
	assert_int_equal(places.count, 1);
	struct sh_meta_log log = {.term = 2};
	sh_positions_record(&places, 0, &log);
	assert_err(ps_record_decode(log.records.at[0], &record), RT_OK);
	assert_true(ps_record_next_event(&record.events, &event));
	Troupe__Process__Reached *reached =
		troupe__process__reached__unpack(NULL, event.payload.size, event.payload.data);
	for (size_t k = 0; k < reached->n_shards; k++) {
		offsets[reached->shards[k]] = reached->offsets[k];
	}
	assert_memory_equal(offsets, expected, sizeof(offsets));
	troupe__process__reached__free_unpacked(reached, NULL);
	rt_byte_list_done(&log.records);
	sh_positions_done(&places);
}

static void they_go_back_to_where_all_logs_have_their_orders(void **state)
{
	(void)state;
	static const struct {
		uint64_t last[SHARDS];
		bool replicated;
		uint64_t window, expected[SHARDS];
	} cases[] = {
		{{20, 20, 20, 20}, false, 100, {20, 20, 20, 20}},
		{{20, 20, 20, 20}, true, 100, {18, 18, 18, 18}}, /* any may lag by a moment */
		{{20, 10, 20, 15}, false, 100, {20, 10, 20, 15}},
		{{20, 12, 20, 15}, true, 100, {9, 9, 9, 9}},   /* 12 has no time */
		{{20, 10, 20, 15}, true, 100, {8, 8, 8, 8}},   /* the shortest counts */
		{{20, 0, 20, 20}, true, 100, {18, 0, 18, 18}}, /* but not one that is missing */
		{{20, 10, 20, 15}, true, 7, {13, 10, 13, 13}}, /* older orders would double */
		{{20, 20, 20, 20}, true, 1, {19, 19, 19, 19}},
	};
	struct ps_store *store = given_steps();
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct sh_positions places = {.last = cases[i].last,
			.replicated = cases[i].replicated,
			.window = cases[i].window};
		then_places_are(store, places, cases[i].expected);
	}
	ps_store_close(store);
	t_node_remove(&t);
}

static void they_go_back_no_further_than_the_last_recovery(void **state)
{
	(void)state;
	t_node_open(&t, aggregates, &(struct sh_node_options){.shard_count = SHARDS});
	tell("process/ship", "Reach", "{\"shards\":[0],\"offsets\":[1]}");
	when_recovered();
	tell("process/ship", "Reach", "{\"shards\":[1,2],\"offsets\":[1,999]}");
	t_node_close(&t);
	struct ps_store *store = open_store();
	const uint64_t last[SHARDS] = {1, 1, 1, 1};
	then_places_are(store,
		(struct sh_positions){.last = last, .replicated = true, .window = 100},
		(const uint64_t[SHARDS]){1});
	ps_store_close(store);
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
	assert_string_equal(info.text, "this node has no complete replica of 4 of 4 shards");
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
	assert_string_equal(info.text, "shard 2: the restart marker is damaged");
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
	struct sh_meta_log log = {.term = 9};
	assert_err(sh_access_records(sh_meta_source_of(store), 1200, &log, NULL), RT_OK);
	struct rt_byte_list kept = log.records;
	assert_int_equal(kept.count, 2);
	for (uint32_t i = 0; i < kept.count; i++) {
		struct ps_record record;
		assert_err(ps_record_decode(kept.at[i], &record), RT_OK);
		assert_int_equal(record.first_seq, 1 + 2 * i);
		assert_int_equal(record.term, 9);
		assert_non_null(memmem(
			kept.at[i].data, kept.at[i].size, i == 0 ? "entry 3" : "entry 4", 7));
	}
	rt_byte_list_done(&kept);
	ps_store_close(store);
	t_node_remove(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(of_a_long_trail_the_newest_entries_are_kept),
		cmocka_unit_test(a_vote_that_was_lost_is_done_without),
		cmocka_unit_test(can_be_repeated),
		cmocka_unit_test(a_fence_beyond_the_catalog_ends_the_examples),
		cmocka_unit_test(process_managers_go_on_where_they_were),
		cmocka_unit_test(what_is_to_be_skipped_still_is),
		cmocka_unit_test(they_go_back_to_where_all_logs_have_their_orders),
		cmocka_unit_test(they_go_back_no_further_than_the_last_recovery),
		cmocka_unit_test(a_shard_that_is_not_whole_begins_empty_if_told_to),
		cmocka_unit_test(names_the_shard_that_is_damaged),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
