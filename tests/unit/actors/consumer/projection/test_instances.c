/* Several instances of one projection, and a server that dies: on PostgreSQL. */
#include <stdio.h>
#include <string.h>

#include "proto/shard_offsets.h"
#include "tests/support/postgres.h"
#include "tests/support/sums.h"

static const struct troupe_projection *const all[] = {&sums_projection, NULL};
static uint32_t places;

static void open_bed(struct readbed *bed)
{
	readbed_open(bed, all);
	postgres_fresh(bed->view_url, sizeof(bed->view_url), ++places);
}

static void shards_are_divided_among_instances(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_deposit_many(&bed, 1000, 50, 1);
	struct ac_projections *second = readbed_instance(&bed, "two");
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	readbed_deposit_many(&bed, 1000, 50, 1);
	/* A query of one waits for what the other writes. */
	sums_check(&bed, "sums", 2000, 2050);
	struct ac_projections *third = readbed_instance(&bed, "three");
	readbed_wait_status(&bed, "sums", "\"instances\":3");
	readbed_deposit_many(&bed, 1000, 50, 1);
	ac_projections_close(second);
	readbed_deposit_many(&bed, 1000, 50, 1);
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	ac_projections_close(third);
	readbed_wait_status(&bed, "sums", "\"instances\":1,\"shards\":4");
	sums_check(&bed, "sums", 4000, 4050);
	readbed_done(&bed);
}

/* Opens the account, or deposits 1. */
static struct pr_shard_offset send_after(
	struct readbed *bed, const char *id, const char *name, struct pr_shard_offset cause)
{
	char depends_on[40];
	snprintf(depends_on, sizeof(depends_on), "%u:%llu", cause.shard,
		(unsigned long long)cause.offset);
	const char *json = strcmp(name, "Open") == 0 ? "{}" : "{\"amount\":1}";
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "account",
		.id = id,
		.name = name,
		.payload = json,
		.payload_size = strlen(json),
		.json = true,
		.expected = -1,
		.depends_on = cause.offset != 0 ? depends_on : NULL};
	struct troupe_answer answer;
	assert_int_equal(troupe_client_call(bed->client, &call, &answer), TROUPE_OK);
	const struct pr_shard_offset place = {answer.shard, answer.offset};
	troupe_answer_free(&answer);
	return place;
}

/* The cycle passes through all four shards, and so through both instances. */
static void causes_that_wait_for_each_other_stop_no_instance(void **state)
{
	(void)state;
	struct readbed bed;
	char ids[4][16] = {""};
	uint64_t ends[4] = {0};
	uint32_t opened = 0;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	struct ac_projections *second = readbed_instance(&bed, "two");
	while (ends[0] == 0 || ends[1] == 0 || ends[2] == 0 || ends[3] == 0) {
		char id[16];
		snprintf(id, sizeof(id), "c%u", opened++);
		const struct pr_shard_offset at =
			send_after(&bed, id, "Open", (struct pr_shard_offset){0});
		memcpy(ids[at.shard], id, sizeof(id));
		ends[at.shard] = at.offset;
	}
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	struct pr_shard_offset cause = {3, ends[3] + 1};
	for (uint32_t i = 0; i < 4; i++) {
		cause = send_after(&bed, ids[i], "Deposit", cause);
	}
	sums_check(&bed, "sums", 4, 4 + opened);
	ac_projections_close(second);
	readbed_done(&bed);
}

static void pause_reaches_all_instances(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	struct ac_projections *first = bed.projections;
	struct ac_projections *second = readbed_instance(&bed, "two");
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	assert_err(readbed_call(&bed, "pause", "sums", NULL), RT_OK);
	bed.projections = second;
	readbed_wait_status(&bed, "sums", "\"state\":\"paused\"");
	readbed_deposit_many(&bed, 500, 50, 1);
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "events"), 0);
	assert_err(readbed_call(&bed, "resume", "sums", NULL), RT_OK);
	sums_check(&bed, "sums", 500, 550);
	bed.projections = first;
	ac_projections_close(second);
	readbed_done(&bed);
}

/* Who sets the offsets has all shards while it does. */
static void reset_and_rebuild_go_with_several_instances(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	struct ac_projections *second = readbed_instance(&bed, "two");
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	readbed_deposit_many(&bed, 2000, 50, 1);
	sums_check(&bed, "sums", 2000, 2050);
	assert_err(readbed_call(&bed, "reset", "sums", "\"to\":\"beginning\""), RT_OK);
	readbed_deposit_many(&bed, 500, 50, 1);
	sums_check(&bed, "sums", 2500, 2550);
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	rt_err err = readbed_call(&bed, "rebuild", "sums", NULL);
	assert_err(err, RT_OK);
	readbed_deposit_many(&bed, 500, 50, 1);
	readbed_wait_status(&bed, "sums", "\"rebuild\":\"done\"");
	readbed_deposit_many(&bed, 500, 50, 1);
	sums_check(&bed, "sums", 3500, 3550);
	readbed_wait_status(&bed, "sums", "\"instances\":2,\"shards\":2");
	ac_projections_close(second);
	readbed_done(&bed);
}

static void a_server_that_dies_is_waited_for(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_deposit_many(&bed, 500, 50, 1);
	sums_check(&bed, "sums", 500, 550);
	for (int round = 1; round <= 3; round++) {
		postgres_kill();
		readbed_deposit_many(&bed, 500, 50, 1);
		readbed_wait_status(&bed, "sums", "\"state\":\"waiting for the database\"");
		postgres_restart();
		readbed_deposit_many(&bed, 500, 50, 1);
		sums_check(&bed, "sums", 500 + round * 1000, 550 + round * 1000);
	}
	assert_err(readbed_call(&bed, "parked", "sums", NULL), RT_OK);
	assert_int_equal(readbed_number(&bed, "count"), 0);
	readbed_done(&bed);
}

static void set_read_only(bool on)
{
	postgres_sql(places, on ? "ALTER SYSTEM SET default_transaction_read_only = on"
				: "ALTER SYSTEM RESET default_transaction_read_only");
	postgres_sql(places, "SELECT pg_reload_conf()");
}

/* As managed servers are while their disk is full: no event is to blame. */
static void a_server_that_only_reads_parks_nothing(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_deposit_many(&bed, 500, 50, 1);
	sums_check(&bed, "sums", 500, 550);
	for (int round = 1; round <= 2; round++) {
		set_read_only(true);
		do { /* the server hears of it in its own time */
			readbed_deposit_many(&bed, 50, 50, 1);
			assert_err(readbed_call(&bed, "status", "sums", NULL), RT_OK);
		} while (strstr(bed.text.data, "waiting for the database") == NULL &&
			 strstr(bed.text.data, "\"parked\":0") != NULL);
		set_read_only(false);
		char end[128];
		readbed_at_end(&bed, end, sizeof(end));
		assert_err(readbed_ask(&bed, "sums", "wrong", "", end), RT_OK);
		assert_int_equal(readbed_number(&bed, "wrong"), 0);
		assert_err(readbed_call(&bed, "parked", "sums", NULL), RT_OK);
		assert_int_equal(readbed_number(&bed, "count"), 0);
	}
	readbed_done(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shards_are_divided_among_instances),
		cmocka_unit_test(causes_that_wait_for_each_other_stop_no_instance),
		cmocka_unit_test(pause_reaches_all_instances),
		cmocka_unit_test(reset_and_rebuild_go_with_several_instances),
		cmocka_unit_test(a_server_that_dies_is_waited_for),
		cmocka_unit_test(a_server_that_only_reads_parks_nothing),
	};
	if (!postgres_start()) {
		print_message("no PostgreSQL here: nothing is tested\n");
		return 0;
	}
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	postgres_stop();
	return failed;
}
