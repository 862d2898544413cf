/* The life of an actor: failures, alarms, neighbours. */
#include "runtime/sched/ask.h"
#include "tests/support/actorbed.h"
#include "tests/support/test.h"

/* ---- failures ---- */

static void a_failed_actor_harms_no_other(void **state)
{
	(void)state;
	FOR_SEEDS(seed)
	{
		bed_begin(seed, 0);
		struct rt_ref bad = bed_spawn(0, &bed_server, NULL);
		struct rt_ref good = bed_spawn(0, &bed_server, NULL);
		for (uint32_t i = 0; i < 3; i++) {
			bed_ask(i, good, ADD, 5);
		}
		bed_tell(bad, BOOM, 0);
		bed_run();
		assert_int_equal(bed.answers[15], 15);
		assert_int_equal(bed_stats().failures, 1);
		bed_end();
	}
}

/* ---- alarms ---- */

static struct rt_alarm alarms[4];

static enum rt_turn alarm_turn(struct rt_actor *self, struct rt_envelope *env)
{
	switch (env->type) {
	case GO:
		for (uint64_t i = 0; i < 4; i++) {
			assert_err(
				rt_alarm_start(self, bed.at_ms * (4 - i), RING, i + 1, &alarms[i]),
				RT_OK);
		}
		return RT_DONE;
	case QUIET:
		assert_true(rt_alarm_cancel(self, alarms[1]));
		assert_false(rt_alarm_cancel(self, alarms[1]));
		return RT_DONE;
	case RING:
		assert_true(rt_ref_equal(env->from, rt_actor_ref(self)));
		bed.value = bed.value * 10 + env->body.words[0];
		assert_false(rt_alarm_cancel(self, alarms[env->body.words[0] - 1]));
		return RT_DONE;
	case WAKE:
		return RT_DONE;
	default:
		return RT_STOP;
	}
}

static const struct rt_behaviour sleeper = {.name = "sleeper", .turn = alarm_turn};

static void alarms_ring_in_time_unless_cancelled(void **state)
{
	(void)state;
	FOR_SEEDS(seed)
	{
		bed_begin(seed, 1); /* a full mailbox does not refuse an alarm */
		struct rt_ref s = bed_spawn(0, &sleeper, NULL);
		uint64_t before = rt_sim_now_ms(bed.sim);
		bed.at_ms = 10;
		bed_tell(s, GO, 0);
		rt_sim_run(bed.sim, 2);
		while (bed_stats().pending == 0) {
			rt_sim_step(bed.sim);
		}
		bed_tell(s, QUIET, 0);
		bed_run();
		assert_int_equal(bed.value, 431);
		assert_true(rt_sim_now_ms(bed.sim) - before >= 40);
		assert_int_equal(bed_stats().pending, 0);
		bed_end();
	}
}

static void cancel_wins_over_an_alarm_in_the_mailbox(void **state)
{
	(void)state;
	FOR_SEEDS(seed)
	{
		bed_begin(seed, 0);
		struct rt_ref s = bed_spawn(0, &sleeper, NULL);
		/* All four are due at once: they come while WAKEs are handled, behind QUIET. */
		bed_tell(s, GO, 0);
		for (int i = 0; i < 1000; i++) {
			bed_tell(s, WAKE, 0);
		}
		bed_tell(s, QUIET, 0);
		bed_run();
		assert_int_equal(bed.value, 134);
		bed_end();
	}
}

static void alarms_end_with_the_actor(void **state)
{
	(void)state;
	bed_begin(1, 0);
	struct rt_ref s = bed_spawn(0, &sleeper, NULL);
	bed_tell(s, GO, 0);
	bed_tell(s, NOTHING, 0);
	bed_run();
	assert_int_equal(bed.value, 0);
	assert_int_equal(bed_stats().pending, 0);
	assert_int_equal(bed_stats().actors, 0);
	bed_end();
}

/* ---- fairness ---- */

static enum rt_turn hot_turn(struct rt_actor *self, struct rt_envelope *env)
{
	if (env->type == QUIET) {
		bed.at_ms = (uint64_t)bed.count; /* how much of the other went before */
		return RT_DONE;
	}
	bed.count++;
	/* Never empty: it sends itself what it has handled. */
	uint64_t again = env->body.words[0] - 1;
	if (again > 0) {
		assert_err(rt_tell(self, rt_actor_ref(self), ADD, &again, sizeof(again)), RT_OK);
	}
	return RT_DONE;
}

static const struct rt_behaviour hot = {.name = "hot", .turn = hot_turn};

static void a_hot_actor_delays_its_neighbour_by_one_turn(void **state)
{
	(void)state;
	FOR_SEEDS(seed)
	{
		bed_begin(seed, 0);
		struct rt_ref h = bed_spawn(0, &hot, NULL);
		struct rt_ref neighbour = bed_spawn(0, &hot, NULL);
		for (int i = 0; i < 500; i++) {
			bed_tell(h, ADD, 20);
		}
		bed_tell(neighbour, QUIET, 0);
		bed_run();
		assert_int_equal(bed.count, 10000);
		assert_in_range(bed.at_ms, 1, 8);
		bed_end();
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_failed_actor_harms_no_other),
		cmocka_unit_test(alarms_ring_in_time_unless_cancelled),
		cmocka_unit_test(cancel_wins_over_an_alarm_in_the_mailbox),
		cmocka_unit_test(alarms_end_with_the_actor),
		cmocka_unit_test(a_hot_actor_delays_its_neighbour_by_one_turn),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
