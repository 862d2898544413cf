/* plan.c - reads a shard's log in steps for the two phases of planning a sweep: the survey finds
 * the affected entities, and the describe phase lists the records to remove. */
#include "actors/sweep/plan.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "actors/call/call.h"

#define STEP_RECORDS 8192u
#define STEP_BYTES   (16u << 20)

struct plan_step {
	struct ac_plan *plan;
	ac_plan_take_fn *take;
	void *arg;
	uint32_t records_left;
	size_t bytes;
	rt_err err;
};

static bool plan_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct plan_step *step = arg;
	struct ac_plan *plan = step->plan;
	struct ps_record record;
	step->err = ps_record_decode(bytes, &record) == RT_OK
			    ? step->take(step->arg, offset, bytes, &record)
			    : rt_errinfo_set(&plan->info, RT_E_CORRUPT,
				      "shard %u offset %" PRIu64 ": the log record is damaged",
				      plan->shard, offset);
	plan->next = offset + 1;
	step->bytes += bytes.size;
	return step->err == RT_OK && --step->records_left > 0 && step->bytes < STEP_BYTES;
}

rt_err ac_plan_read(struct ac_plan *plan, uint64_t upto, ac_plan_take_fn *take, void *arg)
{
	const uint32_t records = plan->request->range_records;
	const struct ps_span span = {plan->shard, plan->next, upto, 1u << 20, PS_GAPS_LAST};
	struct plan_step step = {plan, take, arg,
		records == 0 || records > STEP_RECORDS ? STEP_RECORDS : records, 0, RT_OK};
	RT_TRY(ps_store_read_span(plan->store, &span, plan_visit, &step, &plan->info));
	if (plan->next == span.from && span.from <= upto) {
		return rt_errinfo_set(&plan->info, RT_E_NOTFOUND, "the log was replaced");
	}
	return step.err == RT_E_FULL ? RT_OK : step.err;
}

void ac_plan_spare(struct ac_plan *plan, struct rt_bytes pid, const char *format, ...)
{
	struct rt_bytes type, id;
	va_list arguments;
	if (plan->counts.spared++ > 0) {
		return;
	}
	ac_pid_split(pid, &type, &id);
	const int size = snprintf(plan->spared_why, sizeof(plan->spared_why),
		"%.*s/%.*s: ", RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	va_start(arguments, format);
	vsnprintf(plan->spared_why + size, sizeof(plan->spared_why) - (size_t)size, format,
		arguments);
	va_end(arguments);
}

void ac_plan_warn(struct ac_plan *plan, const char *format, ...)
{
	const size_t used = strlen(plan->warnings);
	char line[RT_ERRINFO_TEXT];
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	if (used + strlen(line) + 1 < sizeof(plan->warnings) &&
		strstr(plan->warnings, line) == NULL) {
		(void)snprintf(plan->warnings + used, sizeof(plan->warnings) - used, "%s\n", line);
	}
}

bool ac_plan_ends_history(const struct ac_plan *plan, struct rt_bytes pid)
{
	const struct ac_plan_entity *entity = ps_pid_table_find(&plan->entities, pid);
	return entity != NULL && entity->ends != 0 && entity->cut >= entity->ends;
}

void ac_plan_extend(struct ac_plan *plan, uint64_t committed)
{
	plan->next = plan->committed + 1;
	plan->committed = committed;
}

void ac_plan_count_patch(struct ac_plan *plan, struct ac_plan_touched *entity, uint64_t events)
{
	plan->counts.changed += !entity->is_changed;
	plan->counts.changed_events += events;
	entity->events += events;
	entity->is_changed = true;
}

void ac_plan_done(struct ac_plan *plan)
{
	const struct ac_plan_touched *entity;
	for (size_t cursor = 0; (entity = ps_pid_table_next(&plan->touched, &cursor)) != NULL;) {
		free(entity->pin);
		rt_bytes_free(entity->owners);
	}
	const struct ac_plan_entity *ruled;
	for (size_t cursor = 0; (ruled = ps_pid_table_next(&plan->entities, &cursor)) != NULL;) {
		rt_bytes_free(ruled->owners);
	}
	ac_subjects_done(&plan->subjects);
	ps_pid_table_clear(&plan->sagas.runs);
	ps_pid_table_clear(&plan->touched);
	ac_removals_done(&plan->removals);
	ps_pid_table_clear(&plan->entities);
	ac_replaced_done(&plan->replaced);
	free(plan->stops);
	rt_bytes_free(plan->packed);
	plan->stops = NULL;
	plan->packed = (struct rt_bytes){0};
}
