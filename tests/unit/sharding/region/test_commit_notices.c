/* When notices of commits leave, on a worker whose clock the test moves. */
#include <stdio.h>
#include <string.h>

#include "sharding/region/region_core.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

static struct {
	struct sh_region region;
	struct rt_random random;
	struct rt_sim_world world;
	struct rt_sim *sim;
	uint64_t now_ms;
	struct rt_post post;
	const char *words;
	char sent[128]; /* frames, as "node:bytes " */
} the;

static uint64_t now_ns(void *arg)
{
	(void)arg;
	return the.now_ms * 1000000;
}

static rt_err take(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes bytes)
{
	size_t at = strlen(the.sent);
	(void)arg;
	assert_int_equal(lane, SH_LANE_RAFT);
	(void)snprintf(the.sent + at, sizeof(the.sent) - at, "%u:%.*s ", (unsigned)to,
		(int)bytes.size, (const char *)bytes.data);
	return RT_OK;
}

static const struct sh_wire wire = {.send = take};

static void end_turn(struct rt_thread *worker, void *arg)
{
	(void)worker;
	(void)arg;
	sh_outgoing_flush(&the.region.outgoing);
	sh_notices_turn(&the.region);
}

static void say(struct rt_thread *worker, struct rt_post *post)
{
	(void)worker;
	(void)post;
	for (const char *at = the.words; at[0] != '\0'; at += 2) {
		uint64_t node = (uint64_t)(at[1] - '0');
		uint8_t *room = at[0] == 'n' ? sh_notices_alloc(&the.region, node, 1)
					     : sh_outgoing_alloc(&the.region.outgoing, node,
						       SH_OUTGOING_RAFT, 1);
		*room = (uint8_t)at[0];
	}
}

/* A turn so much later. words: "n2": a notice for node 2, "a3": an append for node 3. Returns the
 * frames that left. */
static const char *turn(uint64_t after_ms, const char *words)
{
	the.now_ms += after_ms;
	the.sent[0] = '\0';
	the.words = words;
	the.post = (struct rt_post){.run = say};
	if (words[0] != '\0') {
		rt_thread_post(the.region.host.thread, &the.post);
	}
	assert_true(rt_sim_drain(the.sim, 100));
	return the.sent;
}

static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	the.now_ms = 1000;
	the.world = (struct rt_sim_world){.now_ns = now_ns, .random = &the.random};
	the.sim = rt_sim_join(&(struct rt_system_options){.threads = 1}, &the.world);
	the.region.host.thread = rt_system_thread(rt_sim_system(the.sim), 0);
	the.region.outgoing.wire = &wire;
	sh_notices_open(&the.region.notices);
	rt_thread_set_flush_hook(the.region.host.thread, end_turn, NULL);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	sh_outgoing_done(&the.region.outgoing);
	rt_sim_free(the.sim);
	return 0;
}

static void a_lone_commit_is_told_at_once(void **state)
{
	(void)state;
	assert_string_equal(turn(0, "n2n3n2"), "2:nn 3:n ");
	assert_string_equal(turn(10, "n2n3"), "2:n 3:n ");
}

static void notices_of_a_busy_worker_go_with_the_next_frame(void **state)
{
	(void)state;
	assert_string_equal(turn(0, "n2"), "2:n ");
	assert_string_equal(turn(9, "n2n3"), "");
	assert_string_equal(turn(1, "a3"), "3:na ");
	assert_string_equal(turn(0, "a2n2"), "2:nan ");
	assert_int_equal(rt_sim_next_ms(the.sim), UINT64_MAX);
}

static void no_notice_waits_longer_than_two_milliseconds(void **state)
{
	(void)state;
	assert_string_equal(turn(0, "n2"), "2:n ");
	assert_string_equal(turn(1, "n2"), "");
	assert_string_equal(turn(1, "n2n3"), "");
	assert_string_equal(turn(1, ""), "2:nn 3:n ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_lone_commit_is_told_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(
			notices_of_a_busy_worker_go_with_the_next_frame, setup, teardown),
		cmocka_unit_test_setup_teardown(
			no_notice_waits_longer_than_two_milliseconds, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
