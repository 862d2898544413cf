/* Schedules on one real shard. The test sets the clocks, commits the log, and stands in for the
 * entities that get the commands. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "actors/call/operations.h"
#include "actors/timers/timers.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define HOUR_MS  UINT64_C(3600000)
#define START_MS (500000 * HOUR_MS + HOUR_MS / 2) /* half past an hour */
#define ROUNDS   12u /* of reading and committing: more than any run needs */

static struct {
	struct bed bed;
	uint64_t wall_ms;     /* changed only inside bed_do */
	atomic_bool unserved; /* while true, commands fail */
	/* The commands that got through, as "ENTITY PAYLOAD @MINUTES " since START_MS. Only the
	 * shard thread uses `sent`; the test reads the copy `seen`. */
	char sent[512], seen[512];
	char answer[512];
} the;

static uint64_t wall_ms(void)
{
	return the.wall_ms;
}

static bool is_open(const struct ac_shard *shard)
{
	(void)shard;
	return true;
}

static void submit(const struct ac_shard *shard, struct ac_call *call)
{
	char id[PR_COMMAND_ID_MAX + 1];
	size_t at = strlen(the.sent);
	(void)shard;
	if (the.unserved) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "no worker");
	} else {
		snprintf(id, sizeof(id), "%.*s", (int)call->in.command_id.size,
			(const char *)call->in.command_id.data);
		snprintf(the.sent + at, sizeof(the.sent) - at, "%.*s %.*s @%" PRIu64 " ",
			(int)call->in.id.size, (const char *)call->in.id.data,
			(int)call->in.payload.size, (const char *)call->in.payload.data,
			((uint64_t)strtoull(strrchr(id, ':') + 1, NULL, 10) - START_MS) / 60000);
	}
	call->done(call);
}

static const struct ac_timers_port port = {.is_open = is_open, .submit = submit};

static void lead(struct bed *bed, void *arg)
{
	(void)arg;
	bed->host.wall_clock_ms = wall_ms;
	bed->host.planned = ac_timers_note;
	bed->shard.timers = ac_timers_open(&bed->shard, 2, &port);
	ac_timers_lead(bed->shard.timers);
}

static void leave(struct bed *bed, void *arg)
{
	(void)arg;
	ac_timers_leave(bed->shard.timers);
}

static void committed(struct bed *bed, void *upto)
{
	ac_timers_committed(bed->shard.timers, *(const uint64_t *)upto);
	ac_timers_tick(bed->shard.timers);
}

static void commit(void)
{
	bed_write(&the.bed);
	uint64_t last = ps_store_last_offset(the.bed.host.store, the.bed.shard.index);
	bed_commit(&the.bed, last);
	bed_do(&the.bed, committed, &last);
	bed_index(&the.bed);
}

static void call_timers(struct bed *bed, void *call)
{
	ac_call_look_up(call);
	ac_timers_call(bed->shard.timers, call);
}

/* Returns the code, and leaves the JSON or the error in the.answer. */
static uint32_t ask(uint32_t kind, const char *name, const char *json)
{
	struct bed_call call;
	bed_call(&call, kind, AC_TIMERS_ALL, name, json);
	call.call.in.type = rt_bytes_str(AC_TIMERS_TYPE);
	bed_do(&the.bed, call_timers, &call);
	do {
		commit();
	} while (!bed_is_over(&call));
	uint32_t code = bed_wait(&call);
	memcpy(the.answer, call.text, sizeof(the.answer));
	bed_end(&call);
	return code;
}

static void copy_sent(struct bed *bed, void *arg)
{
	(void)bed;
	(void)arg;
	memcpy(the.seen, the.sent, sizeof(the.seen));
}

/* Returns what has been sent, once all that is due has had its turns. */
static const char *settle(void)
{
	for (uint32_t i = 0; i < ROUNDS; i++) {
		assert_int_equal(ask(TROUPE__KIND__KIND_QUERY, "Schedules", "{}"), 0);
	}
	bed_do(&the.bed, copy_sent, NULL);
	return the.seen;
}

static void add(const char *rule, const char *id, int amount, const char *missed)
{
	char json[256];
	snprintf(json, sizeof(json),
		"{\"name\":\"s\",\"rule\":\"%s\",\"entity\":\"account/%s\",\"command\":\"Deposit\","
		"\"payload\":\"{\\\"amount\\\":%d}\",\"missed\":\"%s\"}",
		rule, id, amount, missed);
	assert_int_equal(ask(TROUPE__KIND__KIND_COMMAND, "Add", json), 0);
}

struct clocks {
	uint64_t own_ms, others_ms[2]; /* 0: there is no such node */
};

static void apply_clocks(struct bed *bed, void *arg)
{
	const struct clocks *clocks = arg;
	the.wall_ms = clocks->own_ms;
	bed->host.clocks = (struct ac_clocks){0};
	for (uint32_t i = 0; i < 2 && clocks->others_ms[i] != 0; i++) {
		ac_clocks_heard(&bed->host.clocks, 2 + i, clocks->others_ms[i],
			rt_thread_now_ms(bed->worker));
	}
}

static void set_three_clocks(uint64_t own_ms, uint64_t second_ms, uint64_t third_ms)
{
	bed_do(&the.bed, apply_clocks, &(struct clocks){own_ms, {second_ms, third_ms}});
}

static void set_clocks(uint64_t own_ms, uint64_t other_ms)
{
	set_three_clocks(own_ms, other_ms, 0);
}

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.wall_ms = START_MS;
	bed_open(&the.bed);
	bed_lead(&the.bed, 1);
	bed_do(&the.bed, lead, NULL);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	struct ac_timers *timers = the.bed.shard.timers;
	(void)settle();
	bed_do(&the.bed, leave, NULL);
	bed_close(&the.bed);
	ac_timers_free(timers);
	return 0;
}

/* ---- after an outage, with two clocks that differ ---- */
static void catches_up_once_although_a_clock_was_behind(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "once");
	set_clocks(START_MS + 9 * HOUR_MS, START_MS + 10 * HOUR_MS);
	(void)settle();
	set_clocks(START_MS + 10 * HOUR_MS, 0);
	assert_string_equal(settle(), "a {\"amount\":1} @600 ");
}

static void skips_what_only_the_clock_that_was_behind_found_on_time(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "skip");
	set_clocks(START_MS + HOUR_MS / 2, START_MS + HOUR_MS);
	(void)settle();
	set_clocks(START_MS + HOUR_MS, 0);
	assert_string_equal(settle(), "");
}

static void loses_no_run_to_a_clock_that_was_ahead(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "skip");
	set_clocks(START_MS + HOUR_MS / 2, START_MS + 100 * HOUR_MS);
	(void)settle();
	set_clocks(START_MS + HOUR_MS / 2 + 5000, 0);
	assert_string_equal(settle(), "a {\"amount\":1} @30 ");
}

static void a_frequent_rule_does_not_wait_for_the_clocks(void **state)
{
	(void)state;
	add("every 1m", "a", 1, "once");
	set_clocks(START_MS + 60000, START_MS + HOUR_MS);
	assert_string_equal(settle(), "a {\"amount\":1} @1 ");
}

/* ---- the nodes were suspended: one reading is from before, and another clock is wrong ---- */
static void catches_up_once_although_the_middle_clock_was_wrong(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "once");
	set_three_clocks(START_MS + 10 * HOUR_MS, START_MS, START_MS + HOUR_MS);
	(void)settle();
	set_three_clocks(START_MS + 10 * HOUR_MS, START_MS + 10 * HOUR_MS, START_MS + HOUR_MS);
	assert_string_equal(settle(), "a {\"amount\":1} @600 ");
}

static void skips_what_only_the_middle_clock_found_on_time(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "skip");
	set_three_clocks(START_MS + HOUR_MS / 2, START_MS, START_MS + HOUR_MS);
	(void)settle();
	set_three_clocks(START_MS + HOUR_MS / 2, START_MS + HOUR_MS, START_MS + HOUR_MS);
	assert_string_equal(settle(), "");
}

static void one_clock_of_three_that_is_ahead_delays_no_run(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "skip");
	set_three_clocks(START_MS + 100 * HOUR_MS, START_MS + HOUR_MS / 2, START_MS + HOUR_MS / 2);
	assert_string_equal(settle(), "a {\"amount\":1} @30 ");
}

/* ---- retries, which timers and schedules share ---- */
static void a_backoff_does_not_grow_when_the_clock_is_set_back(void **state)
{
	(void)state;
	add("every 1d", "a", 1, "once");
	the.unserved = true;
	set_clocks(START_MS + 20 * HOUR_MS, 0);
	assert_string_equal(settle(), "");
	assert_non_null(strstr(the.answer, "no worker"));
	the.unserved = false;
	set_clocks(START_MS + 19 * HOUR_MS, 0);
	assert_string_equal(settle(), "a {\"amount\":1} @930 ");
}

static void a_retry_is_not_early_when_the_clock_is_set_back(void **state)
{
	(void)state;
	add("every 1d", "a", 1, "once");
	the.unserved = true;
	set_clocks(START_MS + 20 * HOUR_MS, 0);
	(void)settle();
	the.unserved = false;
	set_clocks(START_MS + HOUR_MS, 0);
	assert_string_equal(settle(), "");
}

/* ---- a schedule is added again ---- */
static void add_and_miss_a_run_for_lack_of_a_worker(void)
{
	add("every 1h", "a", 1, "once");
	the.unserved = true;
	set_clocks(START_MS + HOUR_MS * 3 / 4, 0);
	assert_string_equal(settle(), "");
}

static const char *serve(void)
{
	the.unserved = false;
	set_clocks(the.wall_ms + 20000, 0); /* beyond any backoff */
	return settle();
}

static void an_unchanged_add_writes_nothing_and_keeps_the_run_that_is_due(void **state)
{
	(void)state;
	add_and_miss_a_run_for_lack_of_a_worker();
	uint64_t last = ps_store_last_offset(the.bed.host.store, the.bed.shard.index);
	add("Every 60 min", "a", 1, "once");
	assert_int_equal(ps_store_last_offset(the.bed.host.store, the.bed.shard.index), last);
	assert_string_equal(serve(), "a {\"amount\":1} @30 ");
}

static void a_new_payload_and_target_keep_the_run_that_is_due(void **state)
{
	(void)state;
	add_and_miss_a_run_for_lack_of_a_worker();
	add("every 1h", "b", 2, "once");
	assert_string_equal(serve(), "b {\"amount\":2} @30 ");
}

static void a_new_rule_keeps_the_run_that_is_due_and_then_counts(void **state)
{
	(void)state;
	add_and_miss_a_run_for_lack_of_a_worker();
	add("10 * * * *", "a", 1, "once");
	assert_string_equal(serve(), "a {\"amount\":1} @30 ");
	set_clocks(START_MS + 100 * 60000, 0);
	assert_string_equal(settle(), "a {\"amount\":1} @30 a {\"amount\":1} @100 ");
}

static void a_new_rule_replaces_a_time_that_has_not_come(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "once");
	add("10 * * * *", "a", 1, "once");
	set_clocks(START_MS + 40 * 60000, 0);
	assert_string_equal(settle(), "a {\"amount\":1} @40 ");
}

static void a_paused_schedule_stays_paused_when_it_is_added_again(void **state)
{
	(void)state;
	add("every 1h", "a", 1, "once");
	assert_int_equal(ask(TROUPE__KIND__KIND_COMMAND, "Pause", "{\"name\":\"s\"}"), 0);
	add("every 1h", "a", 1, "once");
	add("every 30m", "a", 2, "once");
	set_clocks(START_MS + HOUR_MS, 0);
	assert_string_equal(settle(), "");
	assert_int_equal(ask(TROUPE__KIND__KIND_COMMAND, "Resume", "{\"name\":\"s\"}"), 0);
	set_clocks(START_MS + 90 * 60000, 0);
	assert_string_equal(settle(), "a {\"amount\":2} @90 ");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(catches_up_once_although_a_clock_was_behind),
		CASE(skips_what_only_the_clock_that_was_behind_found_on_time),
		CASE(loses_no_run_to_a_clock_that_was_ahead),
		CASE(a_frequent_rule_does_not_wait_for_the_clocks),
		CASE(catches_up_once_although_the_middle_clock_was_wrong),
		CASE(skips_what_only_the_middle_clock_found_on_time),
		CASE(one_clock_of_three_that_is_ahead_delays_no_run),
		CASE(a_backoff_does_not_grow_when_the_clock_is_set_back),
		CASE(a_retry_is_not_early_when_the_clock_is_set_back),
		CASE(an_unchanged_add_writes_nothing_and_keeps_the_run_that_is_due),
		CASE(a_new_payload_and_target_keep_the_run_that_is_due),
		CASE(a_new_rule_keeps_the_run_that_is_due_and_then_counts),
		CASE(a_new_rule_replaces_a_time_that_has_not_come),
		CASE(a_paused_schedule_stays_paused_when_it_is_added_again),
	};
	return cmocka_run_group_tests_name("actors/schedules", tests, NULL, NULL);
}
