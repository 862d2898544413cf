/* processes.c - process managers in a test. Each event is handled twice, as after a crash, and both
 * runs must send the same commands. */
#include "actors/call/call.h"
#include "actors/call/timer_calls.h"
#include "actors/consumer/process/job.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "proto/troupe.pb-c.h"
#include "sdk/c/testkit/test.h"

#define RUNS          2
#define DELIVERED_MAX 10000u

struct tk_processes {
	size_t event, process; /* indexes of the next log event and process manager to run */
	bool is_open;
	struct ac_jobs jobs[RUNS];
	/* Each event is handled twice, as after a crash. This is the job of each of the two runs;
	 * NULL if it sent no command. */
	struct ac_job *job[RUNS];
};

void tk_processes_free(struct tk_processes *processes)
{
	if (processes == NULL || !processes->is_open) {
		return;
	}
	for (int run = 0; run < RUNS; run++) {
		if (processes->job[run] != NULL) {
			ac_job_free(processes->job[run]);
		}
		processes->job[run] = NULL;
		ac_jobs_done(&processes->jobs[run]);
	}
	processes->is_open = false;
}

static struct tk_call order_as_call(struct troupe_test *test, const struct ac_call *order)
{
	return (struct tk_call){.type = tk_copy(test, order->in.type),
		.id = tk_copy(test, order->in.id),
		.name = tk_copy(test, order->in.name),
		.payload = order->in.payload};
}

/* Decodes an effect that a process manager requested, and fails the test if it is invalid. A node
 * would refuse the effect, and tell only the process manager's `outcome` function. */
static struct ps_timer order_as_effect(struct troupe_test *test, const struct ac_call *order)
{
	struct rt_errinfo info = {0};
	struct ps_timer effect = {0};
	if (ac_effect_read(order->in.payload, &test->arena, &effect, &info) != RT_OK) {
		tk_fail("a process manager requests an invalid effect for %s/%s: %s",
			tk_copy(test, order->in.type), tk_copy(test, order->in.id), info.text);
	}
	return effect;
}

static const char *order_show_effect(struct troupe_test *test, const struct ac_call *order)
{
	const struct ps_timer effect = order_as_effect(test, order);
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "%s/%s effect %s", tk_copy(test, order->in.type),
		tk_copy(test, order->in.id), tk_effect_show(test, effect.what));
	if (effect.command.size > 0) {
		pr_buffer_printf(&text, " for %s: ", tk_copy(test, effect.command));
		pr_buffer_json_base64(&text, effect.payload);
	}
	return tk_take(test, &text);
}

/* Formats a process manager's command. The payload is decoded with the aggregate's message type if
 * the test has that aggregate, or else with the type of `expected`. */
static const char *order_show_command(
	struct troupe_test *test, const struct ac_call *order, const ProtobufCMessage *expected)
{
	const struct tk_call call = order_as_call(test, order);
	const struct ac_type *type = ac_registry_find(test->registry, order->in.type);
	const ProtobufCMessageDescriptor *descriptor =
		expected == NULL ? NULL : expected->descriptor;
	if (type != NULL) {
		int index = ac_type_command(type, order->in.name);
		if (index < 0) {
			tk_fail("a process manager sends %s the command \"%s\", which that "
				"aggregate does not have",
				call.type, call.name);
		}
		descriptor = ac_type_aggregate(type)->commands[index].message;
	}
	struct pr_buffer bytes = {0};
	if (descriptor == NULL) {
		pr_buffer_json_base64(&bytes, call.payload);
	}
	return tk_format(test, "%s/%s %s: %s", call.type, call.id, call.name,
		descriptor == NULL ? tk_take(test, &bytes)
				   : tk_show(test, tk_unpack(test, descriptor, call.payload)));
}

/* Formats the commands of a transaction as text. For an aggregate that the test has not loaded, the
 * payload's message type is taken from `expected`, which has `known` entries. */
static const char *order_show_parts(struct troupe_test *test, struct rt_bytes payload,
	const struct troupe_part *expected, size_t known)
{
	struct pr_call calls[PR_PARTS_MAX];
	struct pr_buffer text = {0};
	const size_t count = ac_parts_unpack(payload, calls);
	for (size_t i = 0; i < count; i++) {
		pr_buffer_str(&text, i == 0 ? "together " : " and ");
		pr_buffer_str(
			&text, order_show_command(test, &(struct ac_call){.in = calls[i]},
				       expected != NULL && i < known ? expected[i].message : NULL));
	}
	return tk_take(test, &text);
}

static const char *order_show(
	struct troupe_test *test, const struct ac_call *order, const ProtobufCMessage *expected)
{
	return order == NULL                          ? "no command"
	       : ac_effect_is_command(order->in.name) ? order_show_effect(test, order)
	       : pr_together_is_call(&order->in)
		       ? order_show_parts(test, order->in.payload, NULL, 0)
		       : order_show_command(test, order, expected);
}

static void orders_compare_runs(struct troupe_test *test)
{
	struct ac_jobs *jobs = test->processes->jobs;
	while (jobs[0].fresh.count + jobs[1].fresh.count > 0) {
		tk_expect(
			tk_format(test,
				"%s sends different commands the second time it handles the event",
				jobs->process->name),
			order_show(test, ac_calls_take(&jobs[0].fresh), NULL),
			order_show(test, ac_calls_take(&jobs[1].fresh), NULL));
	}
}

static void orders_react(struct troupe_test *test, const struct troupe_process *process,
	const struct tk_event *event)
{
	struct tk_processes *all = test->processes;
	struct rt_errinfo info = {0};
	if (event->is_past ||
		!ac_projection_event_is(&event->stored, process->types, process->tag)) {
		return;
	}
	tk_processes_free(all);
	all->is_open = true;
	for (int run = 0; run < RUNS; run++) {
		ac_jobs_init(&all->jobs[run], process, test->registry, NULL);
		tk_must(ac_job_react(&all->jobs[run], &event->stored, &all->job[run], &info),
			&info);
	}
	orders_compare_runs(test);
}

/* Returns the oldest pending command of a process manager, and handles further events until there
 * is one. Returns NULL if all events have been handled and no command is pending. */
static const struct ac_call *orders_first(struct troupe_test *test)
{
	const struct troupe_process *const *list = test->application.processes;
	if (list == NULL || list[0] == NULL) {
		tk_fail("the test has no process manager");
	}
	if (test->processes == NULL) {
		test->processes = tk_alloc(test, sizeof(*test->processes));
	}
	struct tk_processes *all = test->processes;
	while (all->job[0] == NULL || all->job[0]->orders == NULL) {
		if (list[all->process] == NULL) {
			all->process = 0;
			all->event++;
		}
		if (all->event == test->log_count) {
			return NULL;
		}
		orders_react(test, list[all->process++], &test->log[all->event]);
	}
	return &all->job[0]->orders->call;
}

static struct rt_bytes order_pack_reply(
	struct troupe_test *test, const struct troupe_outcome *outcome)
{
	return outcome->reply == NULL ? rt_bytes_str("") : tk_pack(test, outcome->reply);
}

/* Returns the payload of the response that a node gives to a "$Together" with this outcome. */
static struct rt_bytes order_pack_parts(
	struct troupe_test *test, const struct pr_call *order, const struct troupe_outcome *outcome)
{
	struct pr_call calls[PR_PARTS_MAX];
	struct pr_buffer all = {0};
	const int count = (int)ac_parts_unpack(order->payload, calls);
	const bool has_parts = !outcome->refused && outcome->parts != NULL;
	if (outcome->refused && outcome->refused_part >= count) {
		tk_fail("refused_part is %d, but the transaction has %d parts",
			outcome->refused_part, count);
	}
	for (int i = 0; i < count; i++) {
		const struct troupe_outcome *part = has_parts ? &outcome->parts[i] : outcome;
		if (has_parts || i == (outcome->refused ? outcome->refused_part : 0)) {
			const struct pr_answer answer = {.call_id = (uint64_t)i,
				.code = outcome->refused ? TROUPE__CODE__CODE_REFUSED
							 : TROUPE__CODE__CODE_OK,
				.payload = order_pack_reply(test, part),
				.seq = part->seq};
			uint8_t *packed = tk_alloc(test, pr_answer_size(&answer));
			pr_buffer_add(&all, (const char *)packed,
				(size_t)(pr_answer_put(packed, &answer) - packed));
		}
	}
	const size_t size = all.size;
	return rt_bytes_of(tk_take(test, &all), size);
}

static void orders_end_first(struct troupe_test *test, const struct troupe_outcome *outcome)
{
	struct tk_processes *all = test->processes;
	struct rt_errinfo info = {0};
	for (int run = 0; run < RUNS; run++) {
		struct ac_job_command *order = all->job[run]->orders;
		order->over = true;
		order->call.out = (struct pr_answer){.code = outcome->refused
								     ? TROUPE__CODE__CODE_REFUSED
								     : TROUPE__CODE__CODE_OK,
			.error = rt_bytes_str(outcome->error == NULL ? "" : outcome->error),
			.payload = pr_together_is_call(&order->call.in)
					   ? order_pack_parts(test, &order->call.in, outcome)
					   : order_pack_reply(test, outcome),
			.seq = outcome->seq};
		tk_must(ac_job_deliver_outcomes(&all->jobs[run], all->job[run], &info), &info);
	}
	orders_compare_runs(test);
}

void troupe_then_ordered(struct troupe_test *test, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message)
{
	tk_expect("the command of the process manager differs",
		tk_format(test, "%s/%s %s: %s", type, id, command, tk_show(test, message)),
		order_show(test, orders_first(test), message));
}

/* NOLINTNEXTLINE(readability-function-size): the parameters are those of <troupe/given.h> */
void troupe_then_ordered_effect(struct troupe_test *test, const char *type, const char *id,
	const char *method, const char *url, const char *body)
{
	const struct tk_request expected = {tk_format(test, "%s/%s effect ", type, id),
		method != NULL ? method : "POST", url, body};
	const struct ac_call *order = orders_first(test);
	if (order == NULL || !ac_effect_is_command(order->in.name)) {
		tk_effect_expect(test, &expected, order_show(test, order, NULL), rt_bytes_str(""));
		return;
	}
	const struct tk_call call = order_as_call(test, order);
	tk_effect_expect(test, &expected, tk_format(test, "%s/%s effect ", call.type, call.id),
		order_as_effect(test, order).what);
}

void troupe_then_ordered_together(
	struct troupe_test *test, const struct troupe_part *parts, size_t count)
{
	const struct ac_call *order = orders_first(test);
	tk_expect("the commands of the process manager differ",
		order_show_parts(test, tk_together_pack(test, parts, count), parts, count),
		order != NULL && pr_together_is_call(&order->in)
			? order_show_parts(test, order->in.payload, parts, count)
			: order_show(test, order, NULL));
}

void troupe_then_no_orders(struct troupe_test *test)
{
	tk_expect("a command of a process manager is pending", "no command",
		order_show(test, orders_first(test), NULL));
}

void troupe_when_outcome(struct troupe_test *test, const struct troupe_outcome *outcome)
{
	const struct ac_call *order = orders_first(test);
	if (order == NULL) {
		tk_fail("no command of a process manager is waiting for an outcome");
	}
	if (outcome != NULL && outcome->reply != NULL &&
		ac_registry_find(test->registry, order->in.type) == NULL) {
		tk_fail("cannot read the reply: the test's application does not include the "
			"aggregate %s",
			tk_copy(test, order->in.type));
	}
	tk_begin_when(test);
	orders_end_first(test, outcome != NULL ? outcome : &(struct troupe_outcome){0});
}

static rt_err order_deliver_effect(struct troupe_test *test, const struct tk_call *call,
	struct troupe_http_answer *out, struct rt_errinfo *info)
{
	if (!ac_id_is_good(rt_bytes_str(call->id))) {
		return rt_errinfo_set(info, RT_E_INVAL, AC_ID_NEEDS, PR_ID_MAX);
	}
	struct tk_entity *entity = tk_entity_of(test, call->type, call->id);
	const char *who =
		tk_format(test, "a process manager's effect for %s/%s", call->type, call->id);
	size_t size = pr_bytes_size(call->payload);
	uint8_t *outcome = tk_alloc(test, size);
	pr_bytes_put(outcome, AC_OUTCOME_EFFECT, call->payload);
	tk_plans_keep(entity, tk_plans_read(entity, who, rt_bytes_of(outcome, size)));
	test->records++;
	*out = (struct troupe_http_answer){.found = true, .error = "", .seq = entity->seq};
	return RT_OK;
}

static struct troupe_outcome order_outcome_of(const struct troupe_http_answer *answer)
{
	return (struct troupe_outcome){.refused = answer->refused,
		.error = answer->error,
		.reply = answer->message,
		.seq = answer->seq};
}

static void order_deliver(struct troupe_test *test, const struct ac_call *order)
{
	const struct tk_call call = order_as_call(test, order);
	struct rt_errinfo info = {0};
	struct tk_together result = {0};
	struct troupe_outcome parts[PR_PARTS_MAX];
	struct pr_call calls[PR_PARTS_MAX];
	const rt_err err = pr_together_is_call(&order->in)
				   ? tk_together_call(test, &call, &result, &info)
			   : ac_effect_is_command(order->in.name)
				   ? order_deliver_effect(test, &call, &result.answer, &info)
				   : tk_entity_call(test, &call, &result.answer, &info);
	struct troupe_outcome outcome = order_outcome_of(&result.answer);
	outcome.refused_part = (int)result.refused_part;
	if (err != RT_OK) {
		outcome = (struct troupe_outcome){
			.refused = true, .error = info.text, .refused_part = -1};
	} else if (result.parts != NULL) {
		for (size_t i = ac_parts_unpack(call.payload, calls); i-- > 0;) {
			parts[i] = order_outcome_of(&result.parts[i]);
		}
		outcome.parts = parts;
	}
	orders_end_first(test, &outcome);
}

void troupe_when_delivered(struct troupe_test *test)
{
	const struct ac_call *order;
	const char *metadata = test->metadata;
	tk_begin_when(test);
	for (uint32_t count = 0; (order = orders_first(test)) != NULL; count++) {
		if (count == DELIVERED_MAX) {
			tk_fail("process managers are still sending after %u commands, probably in "
				"a loop; the next is %s",
				count, order_show(test, order, NULL));
		}
		test->metadata = tk_copy(test, order->in.metadata);
		order_deliver(test, order);
	}
	test->metadata = metadata;
}
