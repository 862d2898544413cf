/* A read that an edit of stored events (a patch) overtakes. */
#include "actors/entity/read.h"
#include "persistence/db.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/hash.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

static struct bed bed;
static struct ac_read reading;
static uv_sem_t over;

static void command(const char *name, const char *payload)
{
	assert_int_equal(bed_ask(&bed, TROUPE__KIND__KIND_COMMAND, "a", name, payload, NULL), 0);
	bed_index(&bed);
}

static void note_patch(void)
{
	const struct ps_record patch = {.kind = PS_KIND_PATCH};
	ps_sweep_state_note(&bed.host.store->shards[bed.shard.index].sweep, bed.staged + 1, &patch);
}

static void read_is_over(struct ac_read *read)
{
	(void)read;
	uv_sem_post(&over);
}

static void prepare(struct bed *of, void *arg)
{
	const struct rt_bytes pid = rt_bytes_str("account|a");
	(void)arg;
	ac_read_init(&reading, &of->shard, pid, rt_hash(pid.data, pid.size));
	reading.done = read_is_over;
}

static void start(struct bed *of, void *arg)
{
	(void)arg;
	ac_read_start(&reading, &of->host);
}

static rt_err finish_read(void)
{
	bed_do(&bed, start, NULL);
	uv_sem_wait(&over);
	return reading.load.err;
}

/* The read has begun, but has not reached the disk. */
static int setup(void **state)
{
	(void)state;
	assert_int_equal(uv_sem_init(&over, 0), 0);
	bed_open(&bed);
	bed_lead(&bed, 1);
	command("Open", "");
	bed_do(&bed, prepare, NULL);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	ac_read_done(&reading);
	bed_close(&bed);
	uv_sem_destroy(&over);
	return 0;
}

static void a_read_with_events_from_both_sides_of_a_patch_is_repeated(void **state)
{
	(void)state;
	note_patch();
	command("Deposit", "{\"amount\":1}");
	assert_err(finish_read(), RT_E_AGAIN);
}

static void a_patch_alone_does_not_fail_a_read(void **state)
{
	(void)state;
	note_patch();
	assert_err(finish_read(), RT_OK);
	assert_int_equal(reading.load.record_count, 1);
}

static void a_newer_event_alone_does_not_fail_a_read(void **state)
{
	(void)state;
	command("Deposit", "{\"amount\":1}");
	assert_err(finish_read(), RT_OK);
	assert_int_equal(reading.load.record_count, 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_read_with_events_from_both_sides_of_a_patch_is_repeated),
		TEST(a_patch_alone_does_not_fail_a_read),
		TEST(a_newer_event_alone_does_not_fail_a_read),
	};
	return cmocka_run_group_tests_name("actors/read", tests, NULL, NULL);
}
