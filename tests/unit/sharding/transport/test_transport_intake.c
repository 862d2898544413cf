/* Another thread than the transport's waits for frames and reads them. */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/support/test.h"
#include "tests/support/transportbed.h"

#define NEVER_MS 3600000u /* a silence so long that no clock wakes the transport's thread */

static struct bed_node one, two;

/* Returns the descriptor that `two` lends. */
static int pair_open(void)
{
	bed_log_begin();
	bed_prepare(&one, 1);
	bed_prepare(&two, 2);
	one.options.silence_ms = two.options.silence_ms = NEVER_MS;
	bed_start(&one);
	bed_start(&two);
	int fd = sh_transport_lend(two.transport);
	bed_connect(&one, &two);
	return fd;
}

static int pair_done(void **state)
{
	(void)state;
	bed_done(&one);
	bed_done(&two);
	return 0;
}

/* The transport's thread takes some too, when it wakes for the last steps of connecting. */
static void the_borrower_is_told_of_frames_and_reads_them(void **state)
{
	(void)state;
	struct pollfd poller = {.fd = pair_open(), .events = POLLIN};
	uint32_t taken = 0;
	for (uint64_t i = 0; i < 200; i++) {
		enum sh_lane lane = i % 2 == 0 ? SH_LANE_RAFT : SH_LANE_CALL;
		assert_err(bed_send(&one, 2, lane, i / 2, 100), RT_OK);
		for (int tries = 0; bed_frames(&two, 1, lane) == i / 2; tries++) {
			assert_true(tries < 1000);
			if (poll(&poller, 1, 10) == 1 && bed_frames(&two, 1, lane) == i / 2) {
				sh_transport_take(two.transport);
				taken++;
			}
		}
	}
	assert_true(taken > 180);
	assert_false(two.disordered || two.twice);
}

/* Node 2 has no clock of its own to wake it, since it dials nobody. */
static void frames_come_although_the_borrower_is_busy(void **state)
{
	(void)state;
	bed_log_begin();
	bed_prepare(&one, 1);
	bed_prepare(&two, 2);
	one.options.silence_ms = two.options.silence_ms = 1000;
	bed_start(&one);
	bed_start(&two);
	(void)sh_transport_lend(two.transport);
	bed_dial(&one, &two);
	bed_wait_up(&one, 2, true);
	for (uint64_t i = 0; i < 12; i++) {
		assert_err(bed_send(&one, 2, SH_LANE_RAFT, i, 100), RT_OK);
		bed_wait_frames(&two, 1, SH_LANE_RAFT, i + 1);
	}
	assert_int_equal(bed_changes(&one, 2), 1);
}

static void after_a_recall_nobody_has_to_take(void **state)
{
	(void)state;
	(void)pair_open();
	sh_transport_recall(two.transport);
	for (uint64_t i = 0; i < 100; i++) {
		assert_err(bed_send(&one, 2, SH_LANE_CALL, i, 100), RT_OK);
		bed_wait_frames(&two, 1, SH_LANE_CALL, i + 1);
	}
}

static void both_threads_read_in_order(void **state)
{
	(void)state;
	(void)pair_open();
	for (uint64_t i = 0; i < 2000; i++) {
		assert_err(bed_send(&one, 2, SH_LANE_CALL, i, 8 + i * 7), RT_OK);
		if (i % 50 == 0) {
			sh_transport_recall(two.transport);
		} else if (i % 50 == 25) {
			(void)sh_transport_lend(two.transport);
		}
		sh_transport_take(two.transport);
	}
	sh_transport_recall(two.transport);
	bed_wait_frames(&two, 1, SH_LANE_CALL, 2000);
	assert_false(two.disordered || two.twice);
}

/* A local socket holds all of the frame, which is more than one read takes. */
static void what_a_node_said_before_it_hung_up_is_read(void **state)
{
	(void)state;
	static uint8_t frame[4 + 0x22000] = {0, 0x20, 0x02};
	struct bed_fake fake = {0};
	char folder[] = "/tmp/transport-XXXXXX";
	char url[64];
	assert_non_null(mkdtemp(folder));
	(void)snprintf(url, sizeof(url), "ipc://%s/one", folder);
	bed_log_begin();
	bed_prepare(&one, 1);
	one.options.listen = url;
	one.options.silence_ms = NEVER_MS;
	bed_start(&one);
	(void)sh_transport_lend(one.transport);
	for (enum sh_lane lane = SH_LANE_RAFT; lane <= SH_LANE_CALL; lane++) {
		bed_fake_dial(&fake, &one, lane);
		bed_fake_greet(&fake, lane, bed_hello(3, 1, lane));
	}
	bed_fake_send(&fake, SH_LANE_CALL, frame, sizeof(frame));
	nng_stream_close(fake.lane[SH_LANE_RAFT]);
	sh_transport_take(one.transport);
	assert_int_equal(bed_frames(&one, 3, SH_LANE_CALL), 1);
	bed_fake_done(&fake);
	bed_done(&one);
	assert_int_equal(rmdir(folder), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(the_borrower_is_told_of_frames_and_reads_them, pair_done),
		cmocka_unit_test_teardown(frames_come_although_the_borrower_is_busy, pair_done),
		cmocka_unit_test_teardown(after_a_recall_nobody_has_to_take, pair_done),
		cmocka_unit_test_teardown(both_threads_read_in_order, pair_done),
		cmocka_unit_test(what_a_node_said_before_it_hung_up_is_read),
	};
	(void)signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
