/* plans.c - validates the timers and effects of a decision with the node's own code, and keeps them
 * pending. */
#include "actors/module/plans.h"

#include <inttypes.h>

#include "sdk/c/testkit/test.h"

const char *tk_plan_show_command(struct tk_entity *entity, const struct ps_timer *plan)
{
	struct troupe_test *test = entity->test;
	const struct troupe_command_type *type =
		&entity->aggregate->commands[ac_type_command(entity->type, plan->command)];
	return tk_format(test, "%s: %s", type->name,
		tk_show(test, tk_unpack(test, type->message, plan->payload)));
}

static bool plan_is_effect(const struct ps_timer *plan)
{
	return rt_bytes_is(plan->pid, AC_EFFECTS_PID);
}

struct rt_bytes tk_plans_read(struct tk_entity *entity, const char *who, struct rt_bytes outcome)
{
	struct troupe_test *test = entity->test;
	struct rt_errinfo info = {0};
	struct rt_bytes plans = {0};
	if (outcome.size == 0) {
		return plans;
	}
	const struct ac_planning planning = {.type = entity->type,
		.pid = rt_bytes_str(tk_format(test, "%s|%s", entity->aggregate->name, entity->id)),
		.by = rt_bytes_str(test->caller != NULL ? test->caller : ""),
		.metadata = rt_bytes_str(test->metadata != NULL ? test->metadata : ""),
		.time_ms = test->time_ms,
		.after_ms = test->time_ms};
	if (ac_plans_read(&planning, outcome, &test->arena, &plans, &info) != RT_OK) {
		tk_fail("%s: %s", who, info.text);
	}
	return plans;
}

void tk_plans_show(struct tk_entity *entity, struct rt_bytes plans, struct pr_buffer *out)
{
	struct ps_timer plan;
	struct rt_bytes packed;
	while (ps_timers_next(&plans, &packed, &plan)) {
		if (!plan_is_effect(&plan)) {
			pr_buffer_printf(out, ", %s", tk_timer_show(entity, &plan));
			continue;
		}
		pr_buffer_printf(out, ", effect %s", tk_effect_show(entity->test, plan.what));
		if (plan.command.size > 0) {
			pr_buffer_printf(out, " for %s", tk_plan_show_command(entity, &plan));
		}
	}
}

void tk_plans_keep(struct tk_entity *entity, struct rt_bytes plans)
{
	struct troupe_test *test = entity->test;
	struct ps_timer timer;
	struct rt_bytes packed;
	for (uint32_t index = 0; ps_timers_next(&plans, &packed, &timer); index++) {
		struct tk_plan *plan = tk_alloc(test, sizeof(*plan));
		*plan = (struct tk_plan){.entity = entity,
			.timer = timer,
			.command_id = tk_format(
				test, "timer:0:%" PRIu64 ":%" PRIu32, test->records + 1, index)};
		if (plan_is_effect(&timer)) {
			plan->timer.name =
				rt_bytes_str(tk_format(test, "k-%" PRIu64, ++test->effects));
			TAILQ_INSERT_TAIL(&entity->effects, plan, of_entity);
		} else {
			tk_timer_set(plan);
		}
	}
}

void tk_plan_fire(
	const struct tk_plan *plan, struct rt_bytes payload, struct troupe_http_answer *out)
{
	struct troupe_test *test = plan->entity->test;
	struct rt_errinfo info = {0};
	const char *caller = test->caller, *metadata = test->metadata;
	const struct tk_call call = {.type = plan->entity->aggregate->name,
		.id = plan->entity->id,
		.name = tk_copy(test, plan->timer.command),
		.payload = payload,
		.command_id = plan->command_id};
	test->caller = plan->timer.by.size > 0 ? tk_copy(test, plan->timer.by) : NULL;
	test->metadata = tk_copy(test, plan->timer.metadata);
	tk_must(tk_entity_call(test, &call, out, &info), &info);
	test->caller = caller;
	test->metadata = metadata;
}
