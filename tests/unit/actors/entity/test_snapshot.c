/* States that go from one leader of a shard to the next. */
#include <string.h>

#include "actors/entity/entity.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define COMMAND TROUPE__KIND__KIND_COMMAND
#define QUERY   TROUPE__KIND__KIND_QUERY

static struct bed bed;
/* What the shard handed over last, and for whom it is known to the next leader. */
static struct {
	struct ps_snapshot snapshot;
	uint8_t state[256];
	char pid[64], known_as[64];
	uint32_t handed;
} next;

static void take(struct ac_host *host, struct ac_shard *shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot)
{
	(void)host;
	(void)shard;
	assert_true(snapshot->state.size <= sizeof(next.state) && pid.size < sizeof(next.pid));
	next.snapshot = *snapshot;
	memcpy(next.state, snapshot->state.data, snapshot->state.size);
	next.snapshot.state.data = next.state;
	memcpy(next.pid, pid.data, pid.size);
	next.pid[pid.size] = '\0';
	next.handed++;
}

static const struct ps_snapshot *known(
	struct ac_host *host, const struct ac_shard *shard, struct rt_bytes pid)
{
	(void)host;
	(void)shard;
	return rt_bytes_equal(pid, rt_bytes_str(next.known_as)) ? &next.snapshot : NULL;
}

static void run(const char *id, const char *name, const char *payload)
{
	assert_int_equal(bed_ask(&bed, COMMAND, id, name, payload, NULL), 0);
}

static void assert_balance(const char *id, const char *expected)
{
	char text[512];
	assert_int_equal(bed_ask(&bed, QUERY, id, "Balance", "", text), 0);
	assert_string_equal(text, expected);
}

/* "old" has 7, "a" has 100; both with two events. */
static int setup(void **state)
{
	(void)state;
	memset(&next, 0, sizeof(next));
	bed_open(&bed);
	bed.host.snapshot = take;
	bed.host.known = known;
	bed_lead(&bed, 1);
	run("old", "Open", "");
	run("old", "Deposit", "{\"amount\":7}");
	run("a", "Open", "");
	run("a", "Deposit", "{\"amount\":100}");
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	bed_close(&bed);
	return 0;
}

/* The coldest was used long ago. */
static void hand(struct bed *of, void *arg)
{
	(void)arg;
	TAILQ_LAST(&of->host.uses, ac_uses)->used_ms = 0;
	ac_shard_snapshot_hot(&of->shard);
}

static void lead_anew(const char *known_as)
{
	bed_drop(&bed);
	strcpy(next.known_as, known_as);
	bed_lead(&bed, 2);
}

static void what_was_used_lately_is_handed_over(void **state)
{
	(void)state;
	bed_do(&bed, hand, NULL);
	assert_int_equal(next.handed, 1);
	assert_string_equal(next.pid, "account|a");
	assert_int_equal(next.snapshot.seq, 2);
	assert_int_equal(next.snapshot.offset, 4);
}

/* Told that a's state was that of "old", the next leader believes it: it reads no event of it. */
static void a_known_state_stands_for_its_events(void **state)
{
	(void)state;
	bed_do(&bed, hand, NULL);
	lead_anew("account|old");
	assert_balance("a", "{\"balance\":100}");
	assert_balance("old", "{\"balance\":100}");
	run("old", "Deposit", "{\"amount\":1}");
	assert_balance("old", "{\"balance\":101}");
	/* And may hand it on, although nothing was read. */
	bed_do(&bed, hand, NULL);
	assert_string_equal(next.pid, "account|old");
	assert_int_equal(next.snapshot.seq, 3);
	assert_int_equal(next.snapshot.offset, 5);
}

static void newer_events_are_read(void **state)
{
	(void)state;
	bed_do(&bed, hand, NULL);
	run("a", "Deposit", "{\"amount\":5}");
	lead_anew("account|a");
	assert_balance("a", "{\"balance\":105}");
	bed_index(&bed);
	lead_anew("account|a");
	assert_balance("a", "{\"balance\":105}");
}

static void a_known_state_that_cannot_be_read_is_left_alone(void **state)
{
	(void)state;
	bed_do(&bed, hand, NULL);
	next.snapshot.version++;
	lead_anew("account|a");
	assert_balance("a", "{\"balance\":100}");
	next.snapshot.version--;
	next.snapshot.state.size = 1;
	lead_anew("account|a");
	assert_balance("a", "{\"balance\":100}");
}

/* What its worker has begun is done. */
static void nothing(struct bed *of, void *arg)
{
	(void)of;
	(void)arg;
}

/* Not only the next command: until then each start would read them again. */
static void many_events_that_were_read_are_a_snapshot(void **state)
{
	(void)state;
	for (int i = 0; i < 8; i++) {
		run("a", "Deposit", "{\"amount\":1}");
	}
	bed_drop(&bed);
	bed.host.snapshot_every = 10;
	bed_lead(&bed, 2);
	assert_balance("old", "{\"balance\":7}"); /* few */
	bed_do(&bed, nothing, NULL);
	assert_int_equal(next.handed, 0);
	assert_balance("a", "{\"balance\":108}");
	bed_do(&bed, nothing, NULL);
	assert_int_equal(next.handed, 1);
	assert_string_equal(next.pid, "account|a");
	assert_int_equal(next.snapshot.seq, 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			what_was_used_lately_is_handed_over, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_known_state_stands_for_its_events, setup, teardown),
		cmocka_unit_test_setup_teardown(newer_events_are_read, setup, teardown),
		cmocka_unit_test_setup_teardown(
			many_events_that_were_read_are_a_snapshot, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_known_state_that_cannot_be_read_is_left_alone, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
