/* test_forwarding.c - what becomes of forwarded calls whose frame cannot be sent. */
/* Threads: one. */
#include "proto/troupe.pb-c.h"
#include "sharding/region/region_core.h"
#include "tests/support/sim_threads.h"
#include "tests/support/test.h"

static struct {
	struct sh_region region;
	struct sh_group group;
	uint32_t stoppings, answered;
} the;

static uint64_t now_ns(void *arg)
{
	(void)arg;
	return 1000000;
}

static rt_err send_no_calls(void *arg, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	(void)arg;
	(void)node;
	(void)lane;
	the.stoppings += frame.data[0] == SH_FRAME_STOPPING;
	return frame.data[0] == SH_FRAME_CALLS ? RT_E_FULL : RT_OK;
}

static void answered(struct ac_host *host, struct ac_call *call)
{
	(void)host;
	assert_int_equal(call->out.code, TROUPE__CODE__CODE_UNAVAILABLE);
	assert_int_equal(the.stoppings, 1);
	the.answered++;
	ac_call_clear(call);
}

static void a_workers_call_fails_after_its_sessions_were_ended(void **state)
{
	(void)state;
	struct rt_random random;
	rt_random_seed(&random, 1);
	struct rt_sim_world world = {.now_ns = now_ns, .random = &random};
	struct rt_sim *sim = rt_sim_join(&(struct rt_system_options){.threads = 1}, &world);
	const struct sh_wire wire = {.send = send_no_calls};
	struct sh_region *region = the.group.region = &the.region;
	region->host.thread = rt_system_thread(rt_sim_system(sim), 0);
	region->host.answered = answered;
	region->options = (struct sh_region_options){.node = 1, .wire = &wire, .thread_count = 1};
	region->outgoing =
		(struct sh_outgoing){.wire = &wire, .lost = sh_region_lost, .arg = region};
	region->groups = &the.group;
	region->count = 1;
	region->calls.sweeping = true; /* The test needs no timer. */
	struct ac_call call = {.in.kind = TROUPE__KIND__KIND_WORK};
	sh_work_address(&call, 2, 1);
	sh_forwards_send(&the.group, &call, 2);
	sh_outgoing_flush(&region->outgoing);
	assert_int_equal(region->calls.held_count, 0);
	assert_int_equal(the.answered, 1);
	sh_forwards_done(&region->forwards);
	sh_outgoing_done(&region->outgoing);
	rt_sim_free(sim);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_workers_call_fails_after_its_sessions_were_ended),
	};
	return cmocka_run_group_tests_name("sharding/forwarding", tests, NULL, NULL);
}
