/* A new leader checks its clock against a second one, even if no clock frame has reached it. */
#include <string.h>

#include "runtime/base/clock.h"
#include "sharding/region/region_core.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

#define HOUR_MS UINT64_C(3600000)

/* The vote is for a shard of another worker, so that the regions need no replicas. */
static struct {
	struct sh_region voter, candidate;
	struct sh_group group;
	struct rt_random random;
	struct rt_sim_world world;
	struct rt_sim *sim;
} the;

static const struct sh_message vote = {.shard = 1,
	.head = {.type = SH_MSG_VOTE_RESULT,
		.flags = SH_FLAG_GRANTED,
		.from = 2,
		.to = 1,
		.term = 3}};

static uint64_t now_ns(void *arg)
{
	(void)arg;
	return UINT64_C(1000000000);
}

static rt_err deliver(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes frame)
{
	(void)arg;
	(void)to;
	sh_region_frame(&the.candidate, vote.head.from, lane, frame);
	return RT_OK;
}

static const struct sh_wire wire = {.send = deliver};

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.world = (struct rt_sim_world){.now_ns = now_ns, .random = &the.random};
	the.sim = rt_sim_join(&(struct rt_system_options){.threads = 1}, &the.world);
	the.candidate.host.thread = rt_system_thread(rt_sim_system(the.sim), 0);
	the.candidate.options.shard_count = the.candidate.options.thread_count = 2;
	the.voter.outgoing.wire = &wire;
	the.group.region = &the.voter;
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	sh_outgoing_done(&the.voter.outgoing);
	rt_sim_free(the.sim);
	return 0;
}

static void after_counts_from_the_clock_of_the_voter_if_the_own_is_behind(void **state)
{
	(void)state;
	struct ac_host *host = &the.candidate.host;
	uint64_t true_ms = rt_clock_wall_ms();
	sh_region_port.send(&the.group, &vote);
	sh_outgoing_flush(&the.voter.outgoing);
	struct ac_time time =
		ac_clocks_time(&host->clocks, true_ms - HOUR_MS, rt_thread_clock_ms(host->thread));
	assert_true(time.latest_ms > true_ms - HOUR_MS / 2);
}

static void a_vote_of_an_older_release_names_no_clock(void **state)
{
	(void)state;
	uint8_t frame[64];
	size_t size = (size_t)(sh_message_encode(frame, &vote) - frame);
	assert_err(deliver(NULL, 1, SH_LANE_RAFT, rt_bytes_of(frame, size)), RT_OK);
	assert_int_equal(the.candidate.frames.refused, 0);
	assert_int_equal(the.candidate.host.clocks.count, 0);
}

static void a_node_with_peers_trusts_no_clock_at_its_start(void **state)
{
	(void)state;
	sh_time_start(&the.candidate);
	assert_true(ac_host_time(&the.candidate.host)->earliest_ms > 0);
	the.candidate.had_peers = true;
	sh_time_start(&the.candidate);
	assert_int_equal(ac_host_time(&the.candidate.host)->earliest_ms, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			after_counts_from_the_clock_of_the_voter_if_the_own_is_behind, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_vote_of_an_older_release_names_no_clock, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_node_with_peers_trusts_no_clock_at_its_start, setup, teardown),
	};
	return cmocka_run_group_tests_name("sharding/vote_clock", tests, NULL, NULL);
}
