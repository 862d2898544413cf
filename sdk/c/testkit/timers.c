/* timers.c - timers in a test, and advancing the test's clock. */
#include <inttypes.h>

#include "actors/module/plans.h"
#include "runtime/base/assert.h"
#include "sdk/c/testkit/test.h"

#define FIRED_MAX 100000u

/* Formats a duration, for example as "3d 2h 5ms". */
static const char *timer_show_length(struct troupe_test *test, uint64_t ms)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"d", TROUPE_DAYS(1)}, {"h", TROUPE_HOURS(1)}, {"m", TROUPE_MINUTES(1)},
		{"s", TROUPE_SECONDS(1)}, {"ms", 1}};
	struct pr_buffer text = {0};
	for (size_t i = 0; ms > 0; ms %= units[i++].ms) {
		if (ms >= units[i].ms) {
			pr_buffer_printf(&text, "%s%" PRIu64 "%s", text.size > 0 ? " " : "",
				ms / units[i].ms, units[i].name);
		}
	}
	return text.size == 0 ? "0ms" : tk_take(test, &text);
}

const char *tk_timer_show(struct tk_entity *entity, const struct ps_timer *timer)
{
	struct troupe_test *test = entity->test;
	const char *name = tk_copy(test, timer->name);
	if (timer->due_ms == 0) {
		return tk_format(test, "no timer %s", name);
	}
	uint64_t in_ms = timer->due_ms > test->time_ms ? timer->due_ms - test->time_ms : 0;
	return tk_format(test, "timer %s in %s, %s", name, timer_show_length(test, in_ms),
		tk_plan_show_command(entity, timer));
}

/* ---- pending timers ---- */
static struct tk_plan *timer_find(struct tk_entity *entity, struct rt_bytes name)
{
	struct tk_plan *plan = TAILQ_FIRST(&entity->timers);
	while (plan != NULL && !rt_bytes_equal(plan->timer.name, name)) {
		plan = TAILQ_NEXT(plan, of_entity);
	}
	return plan;
}

static void timer_remove(struct tk_plan *plan)
{
	TAILQ_REMOVE(&plan->entity->timers, plan, of_entity);
	TAILQ_REMOVE(&plan->entity->test->timers, plan, by_time);
}

void tk_timer_set(struct tk_plan *plan)
{
	struct tk_plans *all = &plan->entity->test->timers;
	struct tk_plan *before = timer_find(plan->entity, plan->timer.name);
	if (before != NULL) {
		timer_remove(before);
	}
	if (plan->timer.due_ms == 0) {
		return;
	}
	before = TAILQ_LAST(all, tk_plans);
	while (before != NULL && before->timer.due_ms > plan->timer.due_ms) {
		before = TAILQ_PREV(before, tk_plans, by_time);
	}
	if (before == NULL) {
		TAILQ_INSERT_HEAD(all, plan, by_time);
	} else {
		TAILQ_INSERT_AFTER(all, before, plan, by_time);
	}
	TAILQ_INSERT_TAIL(&plan->entity->timers, plan, of_entity);
}

void tk_timers_end(struct tk_entity *entity)
{
	while (!TAILQ_EMPTY(&entity->timers)) {
		timer_remove(TAILQ_FIRST(&entity->timers));
	}
}

/* ---- steps ---- */

/* Returns the packed timer that `decide` would produce with troupe_timer_after. */
static struct rt_bytes timer_plan(struct tk_entity *entity, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message)
{
	struct troupe_out *out = &entity->test->out;
	ac_out_begin(out, entity->aggregate);
	troupe_timer_after(out, name, in_ms, command, message);
	tk_out_check(out);
	return tk_plans_read(
		entity, entity->aggregate->name, rt_bytes_of(out->plans, out->plans_size));
}

void troupe_given_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	tk_plans_keep(entity, timer_plan(entity, name, in_ms, command, message));
	test->records++;
}

static void timer_fire(struct tk_plan *plan)
{
	struct tk_entity *entity = plan->entity;
	struct troupe_test *test = entity->test;
	struct troupe_http_answer answer;
	timer_remove(plan);
	test->time_ms = plan->timer.due_ms > test->time_ms ? plan->timer.due_ms : test->time_ms;
	tk_plan_fire(plan, plan->timer.payload, &answer);
	if (!answer.refused || entity->end <= test->before) {
		entity->answer = answer;
	}
}

void troupe_when_time_passes(struct troupe_test *test, uint64_t ms)
{
	if (ms > AC_TIME_MAX_MS || test->time_ms > AC_TIME_MAX_MS - ms) {
		tk_fail("%" PRIu64 " ms after %" PRIu64 " is beyond the year 9999", ms,
			test->time_ms);
	}
	const uint64_t end_ms = test->time_ms + ms;
	tk_begin_when(test);
	test->is_per_entity = true;
	for (struct tk_entity *entity = test->entities; entity != NULL; entity = entity->next) {
		entity->answer = test->answer;
	}
	struct tk_plan *plan;
	for (uint32_t count = 0;
		(plan = TAILQ_FIRST(&test->timers)) != NULL && plan->timer.due_ms <= end_ms;
		count++) {
		if (count == FIRED_MAX) {
			tk_fail("timers are still firing after %u of them, with %s still to pass; "
				"the next belongs to %s/%s: %s",
				count, timer_show_length(test, end_ms - test->time_ms),
				plan->entity->aggregate->name, plan->entity->id,
				tk_timer_show(plan->entity, &plan->timer));
		}
		timer_fire(plan);
	}
	test->time_ms = end_ms;
	if (test->entity != NULL) {
		test->answer = test->entity->answer;
	}
}

/* Formats the named timer. If `name` is NULL or not found, formats all timers of the entity. */
static const char *timer_show_found(struct tk_entity *entity, const char *name)
{
	const struct tk_plan *plan = name == NULL ? NULL : timer_find(entity, rt_bytes_str(name));
	struct pr_buffer text = {0};
	if (plan != NULL) {
		return tk_timer_show(entity, &plan->timer);
	}
	TAILQ_FOREACH (plan, &entity->timers, of_entity) {
		pr_buffer_printf(&text, "%s%s", text.size > 0 ? "; " : "",
			tk_timer_show(entity, &plan->timer));
	}
	return text.size == 0 ? "no timer" : tk_take(entity->test, &text);
}

void troupe_then_timer(struct troupe_test *test, const char *name, uint64_t in_ms,
	const char *command, const ProtobufCMessage *message)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	struct rt_bytes plans = timer_plan(entity, name, in_ms, command, message), packed;
	struct ps_timer expected = {0};
	RT_ASSERT(ps_timers_next(&plans, &packed, &expected));
	tk_expect("the timer differs", tk_timer_show(entity, &expected),
		timer_show_found(entity, name));
}

void troupe_then_no_timer(struct troupe_test *test, const char *name)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	if (name == NULL || timer_find(entity, rt_bytes_str(name)) != NULL) {
		tk_expect("a timer is set", "no timer", timer_show_found(entity, name));
	}
}
