/* retention.c - applies the retention rules to the entities that a sweep has found in the log, a
 * few at a time, by sending them carry and delete commands. */
#include "actors/sweep/retention.h"

#include "actors/call/sweep_calls.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define TASKS        16u
#define LOOKS_MAX    4096u /* most entities to examine before yielding the thread */
/* After this many consecutive UNAVAILABLE responses, the type's remaining entities are skipped. */
#define UNSERVED_MAX TASKS

enum task_stage {
	TASK_READ_WHOLE,
	TASK_READ_CARRIED,
	TASK_COMMAND
};

struct task {
	struct ac_retention *retention;
	/* the entity that the task works on; NULL if this task slot is unused */
	struct ac_plan_entity *entity;
	enum task_stage stage;
	struct ac_request *request;
	json_t *state; /* the state that replaying all events gives */
	bool deletes;
};

struct ac_retention {
	struct ac_plan *plan;
	const struct ac_request_port *port;
	void (*done)(void *arg);
	void *arg;
	struct rt_timer timer;
	size_t cursor;
	/* For each retention rule: how many calls in a row to its entities got UNAVAILABLE. */
	uint32_t *unserved;
	struct task tasks[TASKS];
};

static void task_answered(void *owner, const struct ac_call *call);

static bool retention_is_older(const struct ac_plan *plan, uint64_t time_ms, uint64_t age_ms)
{
	return time_ms != 0 && age_ms != 0 && plan->now_ms >= age_ms &&
	       time_ms <= plan->now_ms - age_ms;
}

static bool retention_is_idle(const struct ac_plan *plan, const struct ac_plan_entity *entity)
{
	return entity->ends == 0 && !entity->may_be_repeated &&
	       retention_is_older(plan, entity->last_ms, entity->rule->idle_ms);
}

static bool retention_needs_carry(const struct ac_plan *plan, const struct ac_plan_entity *entity)
{
	return entity->ends == 0 &&
	       retention_is_older(plan, entity->first_ms, entity->rule->keep_ms / AC_CARRY_SHARE);
}

static uint32_t *task_unserved(const struct task *task)
{
	const Troupe__Sweeps__Start *request = task->retention->plan->request;
	size_t index = 0;
	while (request->rules[index] != task->entity->rule) {
		index++;
	}
	return &task->retention->unserved[index];
}

/* ---- one entity ---- */

static void task_send(struct task *task, struct pr_call in)
{
	ac_pid_split(task->entity->pid, &in.type, &in.id);
	in.by = rt_bytes_str(AC_RETENTION_BY);
	in.trace.maker = PR_TRACE_NODE;
	ac_request_send(task->retention->port, &task->request, &in, task_answered, task);
}

static void task_read_state(struct task *task, enum task_stage stage)
{
	Troupe__ReadState read = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	read.at_seq = task->entity->seq;
	read.from_seq = stage == TASK_READ_CARRIED ? task->entity->cut_seq : 0;
	task->stage = stage;
	task_send(task,
		(struct pr_call){.kind = TROUPE__KIND__KIND_STATE,
			.payload = rt_bytes_of(packed, troupe__read_state__pack(&read, packed))});
}

static void task_end(struct task *task)
{
	json_decref(task->state);
	*task = (struct task){.retention = task->retention};
}

/* Sends the entity the deletion or carry command that its retention rule requires, or else ends the
 * task. A deletion expects the sequence number that the sweep's scan saw, so it fails if the entity
 * is no longer idle. */
static void task_command(struct task *task)
{
	struct ac_plan *plan = task->retention->plan;
	const struct ac_plan_entity *entity = task->entity;
	task->deletes = retention_is_idle(plan, entity);
	const bool is_due = task->deletes || retention_needs_carry(plan, entity);
	if (!is_due || plan->request->dry_run) {
		*(task->deletes ? &plan->counts.idle : &plan->counts.carried) += is_due;
		task_end(task);
		return;
	}
	task->stage = TASK_COMMAND;
	task_send(task, (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
				.name = rt_bytes_str(
					task->deletes ? AC_DELETE_COMMAND : entity->rule->carry),
				.payload = rt_bytes_str("{}"),
				.json = true,
				.position = entity->owners,
				.expected = task->deletes ? entity->seq + 1 : 0});
}

static void task_keep_events(struct task *task, const char *what, struct rt_bytes detail)
{
	ac_plan_spare(task->retention->plan, task->entity->pid,
		"its old events stay, because %s%.*s", what, (int)detail.size,
		rt_bytes_chars(detail));
	task->entity->cut = 0;
}

static void task_take_state(struct task *task, const struct ac_call *call)
{
	struct rt_errinfo info = {0};
	json_t *state = NULL;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		task_keep_events(task, "its state cannot be read: ", call->out.error);
	} else if (pr_json_load(call->out.payload, &state, &info) != RT_OK) {
		task_keep_events(task, "its state cannot be compared: ", rt_bytes_str(info.text));
	} else if (task->stage == TASK_READ_WHOLE) {
		task->state = state;
		task_read_state(task, TASK_READ_CARRIED);
		return;
	} else if (!json_equal(state, task->state)) {
		task_keep_events(task,
			"its state would be different without them; check the events of ",
			rt_bytes_str(task->entity->rule->carry));
	}
	json_decref(state);
	task_command(task);
}

static void task_take_outcome(struct task *task, const struct ac_call *call)
{
	struct ac_plan *plan = task->retention->plan;
	const struct pr_answer *out = &call->out;
	if (out->code == TROUPE__CODE__CODE_OK && out->events > 0) {
		*(task->deletes ? &plan->counts.idle : &plan->counts.carried) += 1;
	} else if (out->code == TROUPE__CODE__CODE_OK) {
		ac_plan_spare(plan, task->entity->pid, "the command %s emitted no event",
			task->entity->rule->carry);
	} else if (out->code != TROUPE__CODE__CODE_CONFLICT) {
		ac_plan_spare(plan, task->entity->pid, "the command %.*s failed: %.*s",
			RT_BYTES_ARG(call->in.name), (int)out->error.size,
			rt_bytes_chars(out->error));
	}
	task_end(task);
}

static void task_begin(struct task *task, struct ac_plan_entity *entity)
{
	const struct ac_plan *plan = task->retention->plan;
	/* Check that the state is the same without the events to be removed. Skip that in the meta
	 * group: there the carry command builds its events from the state itself, and the state may
	 * be too large to read. */
	const bool checks =
		entity->cut != 0 && entity->cut_seq != 0 && plan->shard < plan->shard_count;
	task->entity = entity;
	if (*task_unserved(task) >= UNSERVED_MAX) {
		task->retention->plan->counts.spared += checks || retention_is_idle(plan, entity) ||
							retention_needs_carry(plan, entity);
		entity->cut = checks ? 0 : entity->cut;
		task_end(task);
	} else if (checks) {
		task_read_state(task, TASK_READ_WHOLE);
	} else {
		task_command(task);
	}
}

/* ---- all entities ---- */

static void retention_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_retention *retention = RT_CONTAINER(timer, struct ac_retention, timer);
	const struct ps_pid_table *entities = &retention->plan->entities;
	uint32_t looks = 0;
	bool busy = false;
	for (struct task *task = retention->tasks; task < retention->tasks + TASKS; task++) {
		struct ac_plan_entity *entity;
		while (task->entity == NULL && looks++ < LOOKS_MAX &&
			(entity = ps_pid_table_next(entities, &retention->cursor)) != NULL) {
			if (entity->rule != NULL) {
				task_begin(task, entity);
			}
		}
		busy = busy || task->entity != NULL;
	}
	if (looks > LOOKS_MAX) {
		rt_timer_start(thread, timer, 1);
	} else if (!busy) {
		retention->done(retention->arg);
	}
}

static void task_answered(void *owner, const struct ac_call *call)
{
	struct task *task = owner;
	struct ac_retention *retention = task->retention;
	uint32_t *unserved = task_unserved(task);
	*unserved = call->out.code == TROUPE__CODE__CODE_UNAVAILABLE ? *unserved + 1 : 0;
	(task->stage == TASK_COMMAND ? task_take_outcome : task_take_state)(task, call);
	rt_timer_stop(retention->port->thread, &retention->timer);
	retention_run(retention->port->thread, &retention->timer);
}

struct ac_retention *ac_retention_start(struct ac_plan *plan, const struct ac_request_port *port,
	void (*done)(void *arg), void *arg)
{
	struct ac_retention *retention = RT_MUST(malloc(sizeof(*retention)));
	*retention = (struct ac_retention){.plan = plan, .port = port, .done = done, .arg = arg};
	retention->unserved = RT_MUST(calloc(plan->request->n_rules + 1, sizeof(uint32_t)));
	for (uint32_t i = 0; i < TASKS; i++) {
		retention->tasks[i].retention = retention;
	}
	rt_timer_init(&retention->timer, retention_run);
	rt_timer_start(port->thread, &retention->timer, 0);
	return retention;
}

void ac_retention_free(struct ac_retention *retention)
{
	if (retention == NULL) {
		return;
	}
	for (uint32_t i = 0; i < TASKS; i++) {
		ac_request_cancel(&retention->tasks[i].request);
		task_end(&retention->tasks[i]);
	}
	rt_timer_stop(retention->port->thread, &retention->timer);
	free(retention->unserved);
	free(retention);
}
