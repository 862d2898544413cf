#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/entity/event_versions.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define COMMAND TROUPE__KIND__KIND_COMMAND
#define SHARD   1u

static struct bed bed;
static struct rt_errinfo info;

static int setup(void **state)
{
	(void)state;
	bed_open(&bed);
	bed_lead(&bed, 1);
	info = (struct rt_errinfo){0};
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	bed_close(&bed);
	return 0;
}

static bool count_row(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	(void)key;
	(void)value;
	++*(unsigned *)arg;
	return true;
}

static unsigned rows(void)
{
	unsigned count = 0;
	assert_err(ps_store_meta_scan(
			   bed.host.store, rt_bytes_of("event", 6), count_row, &count, NULL),
		RT_OK);
	return count;
}

static rt_err check(void)
{
	return ac_versions_check(bed.host.store, bed.registry, &info);
}

/* A record of another node with two events. */
struct other {
	const char *pid;
	struct ps_event_out events[2];
	rt_err err;
};

static void receive(struct bed *of, void *arg)
{
	struct other *other = arg;
	uint8_t bytes[512];
	struct ac_host *host = &of->host;
	struct ps_record head = {.kind = PS_KIND_COMMAND,
		.pid = rt_bytes_str(other->pid),
		.first_seq = 1,
		.event_count = 2};
	size_t size = ps_record_size(&head, other->events);
	RT_ASSERT(size <= sizeof(bytes));
	ps_record_encode(bytes, &head, other->events);
	RT_ASSERT(ps_record_decode(rt_bytes_of(bytes, size), &head) == RT_OK);
	if (host->round == NULL) {
		host->round = ps_round_acquire(host->writer, host->thread);
	}
	other->err = ac_versions_record(
		&host->versions, host->round, host->codec.registry, &head, &info);
}

static rt_err receive_from(const char *pid, const char *manifest, uint32_t version)
{
	struct other other = {.pid = pid};
	other.events[0] =
		(struct ps_event_out){.manifest = rt_bytes_str("AccountOpened"), .version = 1};
	other.events[1] =
		(struct ps_event_out){.manifest = rt_bytes_str(manifest), .version = version};
	bed_do(&bed, receive, &other);
	bed_write(&bed);
	return other.err;
}

static void a_row_is_written_with_the_first_event_of_its_kind(void **state)
{
	(void)state;
	assert_int_equal(rows(), 0);
	assert_int_equal(bed_ask(&bed, COMMAND, "a", "Open", "", NULL), 0);
	assert_int_equal(rows(), 1);
	assert_int_equal(bed_ask(&bed, COMMAND, "b", "Open", "", NULL), 0);
	assert_int_equal(bed_ask(&bed, COMMAND, "a", "Deposit", "{\"amount\":1}", NULL), 0);
	assert_int_equal(bed_ask(&bed, COMMAND, "a", "Deposit", "{\"amount\":1}", NULL), 0);
	assert_int_equal(rows(), 2);
	assert_int_equal(bed.host.versions.written.count, 2);
	assert_err(check(), RT_OK);
}

static void what_others_write_is_known_too(void **state)
{
	(void)state;
	assert_err(receive_from("account|a", "MoneyDeposited", 1), RT_OK);
	assert_int_equal(rows(), 2);
	assert_err(check(), RT_OK);
}

static void events_that_cannot_be_read_are_named_each_time_and_at_the_start(void **state)
{
	(void)state;
	static const struct {
		const char *manifest;
		uint32_t version;
		const char *why;
	} unread[] = {
		{"MoneyDeposited", 2,
			"event MoneyDeposited has version 2, this node knows up to 1"},
		{"MoneyStolen", 1, "event type MoneyStolen is not known"},
		{"CheckWritten", 0, "event CheckWritten has version 0 and no upcaster leads to 1"},
	};
	for (size_t i = 0; i < sizeof(unread) / sizeof(unread[0]); i++) {
		setup(state);
		for (int again = 0; again < 2; again++) {
			info = (struct rt_errinfo){0};
			assert_err(receive_from("account|a", unread[i].manifest, unread[i].version),
				RT_E_VERSION);
			assert_non_null(strstr(info.text, "aggregate account: "));
			assert_non_null(strstr(info.text, unread[i].why));
		}
		assert_int_equal(rows(), 2); /* kept, all the same */
		info = (struct rt_errinfo){0};
		assert_err(check(), RT_E_VERSION);
		assert_non_null(strstr(info.text, unread[i].why));
		teardown(state);
	}
}

static void types_without_an_aggregate_are_no_obstacle(void **state)
{
	(void)state;
	assert_err(receive_from("garden|a", "RosePlanted", 77), RT_OK);
	assert_err(receive_from("no-bar", "RosePlanted", 77), RT_OK);
	assert_int_equal(rows(), 4);
	assert_false(ac_registry_has_events(bed.registry, rt_bytes_str("garden")));
	assert_err(check(), RT_OK);
	assert_true(ac_registry_has_events(bed.registry, rt_bytes_str("garden")));
	assert_true(ac_registry_has_events(bed.registry, rt_bytes_str("account")));
	assert_false(ac_registry_has_events(bed.registry, rt_bytes_str("gardens")));
}

static void a_row_that_makes_no_sense_is_told(void **state)
{
	(void)state;
	struct ps_meta_row row = {rt_bytes_of("event\0account\0X\0"
					      "123",
					  19),
		rt_bytes_of("", 1)};
	assert_err(ps_store_append(bed.host.store, NULL, 0, &row, 1, NULL), RT_OK);
	assert_err(check(), RT_E_CORRUPT);
}

/* More kinds than anybody has are not remembered, but written. */
static void add_many(struct bed *of, void *arg)
{
	struct ac_host *host = &of->host;
	const uint32_t *count = arg;
	if (host->round == NULL) {
		host->round = ps_round_acquire(host->writer, host->thread);
	}
	for (uint32_t version = 1; version <= *count; version++) {
		rt_err err = ac_versions_add(&host->versions, host->round,
			rt_bytes_str("account|a"), rt_bytes_str("X"), version);
		RT_ASSERT(err == RT_OK);
	}
}

static void the_number_that_is_remembered_is_bounded(void **state)
{
	(void)state;
	uint32_t count = 20000;
	bed_do(&bed, add_many, &count);
	assert_int_equal(bed.host.versions.written.count, 16384);
	bed_do(&bed, add_many, &count);
	bed_write(&bed);
	assert_int_equal(bed.host.versions.written.count, 16384);
	assert_int_equal(rows(), 20000);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_row_is_written_with_the_first_event_of_its_kind),
		TEST(what_others_write_is_known_too),
		cmocka_unit_test(events_that_cannot_be_read_are_named_each_time_and_at_the_start),
		TEST(types_without_an_aggregate_are_no_obstacle),
		TEST(a_row_that_makes_no_sense_is_told),
		TEST(the_number_that_is_remembered_is_bounded),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
