/* The state as it was after an event or at a time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "tests/support/shardbed.h"
#include "tests/support/test.h"

#define COMMAND   TROUPE__KIND__KIND_COMMAND
#define STATE     TROUPE__KIND__KIND_STATE
#define NOT_FOUND TROUPE__CODE__CODE_NOT_FOUND
#define BAD       TROUPE__CODE__CODE_BAD_REQUEST
#define BASE_MS   UINT64_C(1795953600000) /* 2026-11-29T12:00:00Z */
#define NEVER     UINT64_MAX
#define SHARD     1u

static struct bed bed;
static char text[512];

static _Atomic uint64_t clock_ms;

static uint64_t tell_clock(void)
{
	return clock_ms;
}

/* Event number seq, at so many seconds after BASE_MS. */
static void deposit(uint64_t seq, uint64_t at_s)
{
	clock_ms = BASE_MS + at_s * 1000;
	uint32_t code = seq == 1 ? bed_ask(&bed, COMMAND, "a", "Open", "", NULL)
				 : bed_ask(&bed, COMMAND, "a", "Deposit", "{\"amount\":1}", NULL);
	assert_int_equal(code, 0);
}

static uint32_t ask(uint64_t at_seq, uint64_t at_ms)
{
	Troupe__ReadState request = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	struct bed_call c;
	request.at_seq = at_seq;
	request.at_time_ms = at_ms;
	bed_call(&c, STATE, "a", "", "");
	c.call.in.payload = rt_bytes_of(packed, troupe__read_state__pack(&request, packed));
	bed_do(&bed, bed_submit, &c);
	uint32_t code = bed_wait(&c);
	strcpy(text, c.text);
	bed_end(&c);
	return code;
}

/* seq 0: there was nothing then. Each deposit is one cent, so the balance is one less than it. */
static void assert_then(uint64_t at_s, uint64_t seq)
{
	char expected[64];
	uint32_t code = ask(0, BASE_MS + at_s * 1000);
	if (seq == 0) {
		assert_int_equal(code, NOT_FOUND);
		return;
	}
	assert_int_equal(code, 0);
	snprintf(expected, sizeof(expected), "\"seq\":%u,", (unsigned)seq);
	assert_non_null(strstr(text, expected));
	snprintf(expected, sizeof(expected), "\"balance\":%u,", (unsigned)seq - 1);
	assert_non_null(strstr(text, expected));
}

static int setup(void **state)
{
	(void)state;
	bed_open(&bed);
	clock_ms = BASE_MS;
	bed.host.wall_clock_ms = tell_clock;
	bed_lead(&bed, 1);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	bed_close(&bed);
	return 0;
}

static void ten_events_in_ten_seconds(void)
{
	for (uint64_t seq = 1; seq <= 10; seq++) {
		deposit(seq, seq * 10);
	}
}

static void a_time_shows_the_last_event_of_then(void **state)
{
	(void)state;
	ten_events_in_ten_seconds();
	assert_then(10, 1);
	assert_then(19, 1);
	assert_then(20, 2);
	assert_then(55, 5);
	assert_then(99, 9);
	assert_then(100, 10);
	assert_then(150, 10);
	assert_int_equal(ask(0, 0), 0);
	assert_non_null(strstr(text, "\"seq\":10,"));
}

static void before_the_first_event_there_was_nothing(void **state)
{
	(void)state;
	assert_int_equal(ask(0, BASE_MS), NOT_FOUND);
	assert_string_equal(text, "the entity has no events");
	ten_events_in_ten_seconds();
	assert_int_equal(ask(0, BASE_MS + 9999), NOT_FOUND);
	assert_string_equal(text, "the entity had no events at 2026-11-29T12:00:09.999Z: its first "
				  "event was written at 2026-11-29T12:00:10.000Z");
}

static void after_the_newest_event_there_is_nothing_yet(void **state)
{
	(void)state;
	ten_events_in_ten_seconds();
	assert_int_equal(ask(10, 0), 0);
	assert_int_equal(ask(11, 0), NOT_FOUND);
	assert_string_equal(text, "there is no event 11: the entity is at sequence number 10");
	assert_int_equal(ask(0, NEVER), BAD);
	assert_string_equal(text, "field at_time_ms: lies in the future");
	assert_int_equal(ask(3, BASE_MS), BAD);
	assert_string_equal(text, "field at_time_ms: cannot be combined with at_seq or from_seq");
}

static void clocks_that_are_set_back_hide_nothing(void **state)
{
	(void)state;
	static const uint64_t at_s[] = {10, 50, 20, 60, 30};
	for (uint64_t i = 0; i < 5; i++) {
		deposit(i + 1, at_s[i]);
	}
	assert_then(9, 0);
	assert_then(15, 1);
	assert_then(25, 3);
	assert_then(30, 5);
	assert_then(55, 5);
}

/* With snapshots and without, from the index and from memory: the same. */
static void snapshots_change_nothing(void **state)
{
	(void)state;
	bed.host.snapshot_every = 3;
	ten_events_in_ten_seconds();
	for (int indexed = 0; indexed < 2; indexed++) {
		for (uint64_t at_s = 5; at_s <= 105; at_s += 5) {
			assert_then(at_s, at_s / 10);
		}
		for (uint64_t seq = 1; seq <= 10; seq++) {
			assert_int_equal(ask(seq, 0), 0);
			char expected[64];
			snprintf(expected, sizeof(expected), "\"balance\":%u,", (unsigned)seq - 1);
			assert_non_null(strstr(text, expected));
		}
		bed_index(&bed);
	}
	struct ps_snapshot snapshot;
	assert_err(ps_store_snapshot_get(
			   bed.host.store, SHARD, rt_bytes_str("account|a"), 10, &snapshot, NULL),
		RT_OK);
	assert_in_range(snapshot.seq, 3, 10);
	free((void *)(uintptr_t)snapshot.state.data);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			a_time_shows_the_last_event_of_then, setup, teardown),
		cmocka_unit_test_setup_teardown(
			before_the_first_event_there_was_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(
			after_the_newest_event_there_is_nothing_yet, setup, teardown),
		cmocka_unit_test_setup_teardown(
			clocks_that_are_set_back_hide_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(snapshots_change_nothing, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
