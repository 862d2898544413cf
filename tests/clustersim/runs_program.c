/*
 * runs_program.c - makes a random program for each trigger, and executes it as a package would.
 *
 * A program is a sequence of stages. A stage starts its branches together, and ends when all have ended.
 * In a race, the first branch that ends cancels the steps, sleeps and waits of the others. A transfer
 * that has begun is always completed or refunded, so the sum of all wallets returns to 0.
 */
#include "cmd/examples/account/account.pb-c.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/runs.h"

#define PATCH_STAGE  (CS_STAGES - 2)
#define CANCEL_STAGE (CS_STAGES - 1)
#define NO_SLOT      CS_SLOTS
#define STRICT       (1u << 2) /* ToNode.flags */
#define SHIELDED     (1u << 3)
#define AFTER_GIVEN  (1u << 6)

enum {
	DEBIT,
	CREDIT,
	REFUND
};

/* ---- making programs ---- */

static uint64_t program_any_duration_ms(struct cs *cs)
{
	const uint32_t what = cs_below(cs, 100);
	return what < 85   ? 1 + cs_below(cs, 10u << cs_below(cs, 8))
	       : what < 90 ? cs_between(cs, 10000, 20000)
			   : cs_between(cs, 2, 30) * CS_DAY_MS;
}

static struct cs_action program_any_step(struct cs *cs)
{
	struct cs_action step = {.kind = CS_STEP};
	step.failures = cs_chance(cs, 30) ? 1 + cs_below(cs, 3) : 0;
	step.tries = cs_chance(cs, 40) ? 1 + cs_below(cs, 3) : 0;
	step.work_max_us = cs_chance(cs, 10) ? 4000000u : 1000u << cs_below(cs, 10);
	step.duration_ms = cs_chance(cs, 20) ? 1 + cs_below(cs, 1000) : 0;
	step.limit = cs_chance(cs, 50) ? 1 + cs_below(cs, CS_LIMITS) : 0;
	step.limit = step.limit != 0 && cs->runs->concurrent[step.limit - 1] != 0 ? step.limit : 0;
	if (step.limit != 0) { /* A few outlast the lease of a permit. */
		step.work_max_us = cs_chance(cs, 10) ? 12000000u : 100000u << cs_below(cs, 4);
	}
	step.raises = cs_chance(cs, 30);
	step.is_shielded = cs_chance(cs, 20);
	return step;
}

/* Only a Placed leads to approvals, so that every chain of runs ends. */
static struct cs_action program_any_action(struct cs *cs, const struct cs_run *run, bool may_wait)
{
	const uint32_t what = cs_below(cs, 100);
	struct cs_action action = {.kind = CS_TRANSFER};
	action.to = cs_chance(cs, 50) ? run->order : cs_below(cs, cs->runs->order_count);
	if (may_wait && what < 40) {
		action.kind = CS_WAIT;
		action.names = 1 + cs_below(cs, (1u << CS_ORDER_EVENTS) - 1);
		action.duration_ms =
			cs_chance(cs, 10 + cs->runs->races / 2) ? 0 : program_any_duration_ms(cs);
	} else if (what % 10 < 4) {
		action = program_any_step(cs);
	} else if (what % 10 < 6) {
		action.kind = CS_SLEEP;
		action.duration_ms = program_any_duration_ms(cs);
	} else if (what % 10 < 7 && run->event == CS_PLACED) {
		action.kind = CS_APPROVE;
	} else {
		action.from = 1 + cs_below(cs, CS_WALLETS - 1);
		action.to = cs_below(cs, CS_WALLETS);
	}
	return action;
}

/* Waits that are alike cannot be told apart, so only one branch has waits. */
static void program_make_stage(struct cs *cs, const struct cs_run *run, struct cs_stage *stage)
{
	stage->branch_count = 1 + cs_below(cs, CS_BRANCHES);
	stage->is_race = cs_chance(cs, 50);
	const uint32_t waiting = cs_below(cs, stage->branch_count);
	for (uint32_t branch = 0; branch < stage->branch_count; branch++) {
		stage->lengths[branch] = cs_chance(cs, 30) ? CS_ACTIONS : 1;
		for (uint32_t i = 0; i < stage->lengths[branch]; i++) {
			stage->actions[branch][i] = program_any_action(cs, run, branch == waiting);
		}
	}
}

void cs_program_make(struct cs *cs, struct cs_run *run)
{
	struct cs_program *program = &run->program;
	const struct cs_stage transfer = {.branch_count = 1,
		.lengths = {1},
		.actions = {{{.kind = CS_TRANSFER, .from = 1, .to = 2}}}};
	if (cs_chance(cs, run->event == CS_PLACED ? 90 : 15)) {
		program->stage_count = 1 + cs_below(cs, PATCH_STAGE - 1);
	}
	for (uint32_t i = 0; i < program->stage_count; i++) {
		program_make_stage(cs, run, &program->stages[i]);
	}
	program->stages[PATCH_STAGE] = program->stages[CANCEL_STAGE] = transfer;
	program->stages[CANCEL_STAGE].lengths[0] = 1 + cs_below(cs, CS_ACTIONS);
	program->stages[CANCEL_STAGE].actions[0][1] = program_any_step(cs);
	program->has_patch = program->stage_count > 1 && cs_chance(cs, 30);
	program->has_result = cs_chance(cs, program->stage_count > 0 ? 50 : 10);
	if (cs_chance(cs, cs->runs->poisons)) {
		program->poison = 1 + cs_below(cs, program->stage_count + 1);
	}
}

const struct cs_action *cs_program_action(const struct cs_run *run, uint32_t slot)
{
	const uint32_t action = slot / CS_PHASES, branch = action / CS_ACTIONS;
	return &run->program.stages[branch / CS_BRANCHES]
			.actions[branch % CS_BRANCHES][action % CS_ACTIONS];
}

struct cs_origin cs_program_origin(struct cs *cs, struct rt_bytes payload)
{
	Account__Deposit *command = CS_UNPACK(cs, account__deposit, payload);
	struct cs_origin origin = {0};
	if (command->ref[0] != '\0') {
		char *rest;
		origin.run = cs->runs->runs[strtoul(command->ref, &rest, 10)];
		origin.slot = (uint32_t)strtoul(rest, &rest, 10);
		origin.history = strtoull(rest, NULL, 16);
	}
	CS_FREE(command);
	return origin;
}

/* ---- starting operations ---- */

static struct cs *execution_world(const struct cs_execution *execution)
{
	return execution->session->worker->cs;
}

static void execution_send(struct cs_execution *execution, Troupe__Runs__ToNode *message)
{
	message->run = execution->id;
	message->seen = execution->seen;
	cs_session_send(execution->session, message);
}

static void execution_send_command(
	struct cs_execution *execution, uint32_t slot, Troupe__Runs__ToNode *message)
{
	const struct cs_action *action = cs_program_action(execution->run, slot);
	const uint32_t phase = slot % CS_PHASES;
	const bool pays = action->kind == CS_TRANSFER;
	const uint32_t target = pays && phase != CREDIT ? action->from : action->to;
	const int64_t amount = 1 + (execution->run->number * 7 + slot / CS_PHASES) % 60;
	Account__Deposit command = ACCOUNT__DEPOSIT__INIT;
	char id[12], ref[48];
	uint8_t payload[80];
	snprintf(id, sizeof(id), "%u", target);
	snprintf(ref, sizeof(ref), "%u %u %" PRIx64, execution->run->number, slot,
		execution->history);
	command.amount = !pays ? 1 : phase == DEBIT ? -amount : amount;
	command.ref = ref;
	message->kind = CS_TO_NODE(COMMAND);
	message->type = CS_TEXT(pays ? CS_WALLET : CS_ORDER);
	message->id = (ProtobufCBinaryData){strlen(id), (uint8_t *)id};
	message->name = CS_TEXT(!pays ? "Approve" : target == 0 ? "Bounce" : "Pay");
	message->payload =
		(ProtobufCBinaryData){account__deposit__pack(&command, payload), payload};
	execution_send(execution, message);
}

static void execution_send_step(
	struct cs_execution *execution, const struct cs_action *step, Troupe__Runs__ToNode *message)
{
	Troupe__Runs__StepOptions options = TROUPE__RUNS__STEP_OPTIONS__INIT;
	Troupe__Runs__Limit limit = TROUPE__RUNS__LIMIT__INIT;
	options.tries = step->tries;
	options.backoff_ms = 20;
	options.backoff_max_ms = 200;
	if (step->limit != 0) {
		limit.name = CS_TEXT("bank");
		limit.key = CS_TEXT(step->limit == 1 ? "a" : "b");
		limit.concurrent = execution_world(execution)->runs->concurrent[step->limit - 1];
		limit.interval_us = step->limit == 1 ? 0 : 5000;
		options.limit = &limit;
	}
	message->kind = CS_TO_NODE(STEP);
	message->step = &options;
	message->payload =
		(ProtobufCBinaryData){sizeof(execution->history), (uint8_t *)&execution->history};
	execution_send(execution, message);
	message->step = NULL;
}

/* A repeated wait begins after the last match that the function has got. */
static void execution_send_wait(
	struct cs_execution *execution, const struct cs_action *wait, Troupe__Runs__ToNode *message)
{
	const struct cs_run *run = execution->run;
	struct cs_started *started = &execution->ops[message->op];
	char id[12], names[40] = "";
	started->after = wait->to == run->order ? run->seq : 0;
	for (const struct cs_started *op = execution->ops; op < started; op++) {
		const struct cs_action *other =
			op->slot == NO_SLOT ? NULL : cs_program_action(run, op->slot);
		if (other != NULL && other->kind == CS_WAIT && other->to == wait->to &&
			other->names == wait->names) {
			started->after = op->match != 0 ? op->match : started->after;
			message->flags |= op->match != 0 ? AFTER_GIVEN : 0;
		}
	}
	for (uint32_t i = 0; i < CS_ORDER_EVENTS; i++) {
		const size_t size = strlen(names);
		if ((wait->names >> i & 1) != 0) {
			snprintf(names + size, sizeof(names) - size, "%s%s", size > 0 ? "," : "",
				cs_order_events[i]);
		}
	}
	snprintf(id, sizeof(id), "%u", wait->to);
	message->kind = CS_TO_NODE(WAIT);
	message->type = CS_TEXT(CS_ORDER);
	message->id = (ProtobufCBinaryData){strlen(id), (uint8_t *)id};
	message->name = names;
	message->after = (message->flags & AFTER_GIVEN) != 0 ? started->after : 0;
	execution_send(execution, message);
}

static uint32_t execution_slot(const struct cs_execution *execution, uint32_t index)
{
	const struct cs_branch *branch = &execution->branches[index];
	return ((execution->stage * CS_BRANCHES + index) * CS_ACTIONS + branch->action) *
		       CS_PHASES +
	       branch->phase;
}

static void execution_start_op(struct cs_execution *execution, uint32_t index)
{
	const uint32_t slot = execution_slot(execution, index);
	const struct cs_action *action = cs_program_action(execution->run, slot);
	struct cs_slot *known = &execution->run->slots[slot];
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	char name[12];
	snprintf(name, sizeof(name), "%u", slot);
	message.name = name;
	message.op = execution->branches[index].op = execution->op_count++;
	message.duration_ms = action->duration_ms;
	if (action->is_shielded || execution->stage == CANCEL_STAGE || slot % CS_PHASES != DEBIT) {
		message.flags = SHIELDED;
	}
	execution->ops[message.op] = (struct cs_started){
		.slot = slot, .history = execution->history, .is_shielded = message.flags != 0};
	known->sent_ms = known->sent_ms != 0 ? known->sent_ms
					     : cs_effects_earliest_ms(execution_world(execution));
	known->holds_back = !execution->run->may_release;
	if (action->kind == CS_STEP) {
		execution_send_step(execution, action, &message);
	} else if (action->kind == CS_WAIT) {
		execution_send_wait(execution, action, &message);
	} else if (action->kind == CS_SLEEP) {
		message.kind = CS_TO_NODE(SLEEP);
		execution_send(execution, &message);
	} else {
		execution_send_command(execution, slot, &message);
	}
}

/* ---- stages ---- */

static void execution_end(struct cs_execution *execution)
{
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	char result[24];
	message.kind = CS_TO_NODE(END);
	if (execution->is_cancelled) {
		message.ending = CS_ENDING(CANCELLED);
	} else if (execution->has_failed) {
		message.ending = CS_ENDING(FAILED);
		message.error = CS_TEXT("a step has failed");
	} else if (execution->run->program.has_result) {
		snprintf(result, sizeof(result), "\"%" PRIx64 "\"", execution->history);
		message.payload = (ProtobufCBinaryData){strlen(result), (uint8_t *)result};
	}
	execution->is_over = execution->run->may_end = execution->run->may_release = true;
	execution_send(execution, &message);
}

/* Releases from the second on have a patch after the first stage. */
static bool execution_is_patched(struct cs_execution *execution)
{
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	if (!execution->run->program.has_patch || execution->session->worker->release < 2 ||
		(!execution->has_patch && execution->op_count < execution->journal_ops)) {
		return false;
	}
	message.kind = CS_TO_NODE(PATCH);
	message.name = CS_TEXT(CS_PATCH);
	message.op = execution->op_count++;
	execution->ops[message.op] = (struct cs_started){.slot = NO_SLOT};
	execution_send(execution, &message);
	return true;
}

static bool execution_halts(struct cs_execution *execution, uint32_t stage)
{
	const struct cs_worker *worker = execution->session->worker;
	const uint32_t fixing = worker->cs->runs->fixing_release;
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	if (execution->run->program.poison != stage + 1 ||
		(fixing != 0 && worker->release >= fixing)) {
		return false;
	}
	message.kind = CS_TO_NODE(HALT);
	message.error = CS_TEXT("poison");
	execution->is_over = true;
	execution_send(execution, &message);
	return true;
}

static void execution_enter(struct cs_execution *execution, uint32_t stage)
{
	const struct cs_program *program = &execution->run->program;
	if (stage < PATCH_STAGE && execution_halts(execution, stage)) {
		return;
	}
	if (stage == program->stage_count) {
		execution_end(execution);
		return;
	}
	execution->stage = stage;
	execution->is_stopping = false;
	for (uint32_t i = 0; i < CS_BRANCHES; i++) {
		execution->branches[i] =
			(struct cs_branch){.is_done = i >= program->stages[stage].branch_count};
		if (!execution->branches[i].is_done) {
			execution_start_op(execution, i);
		}
	}
}

static void execution_leave_stage(struct cs_execution *execution)
{
	const uint32_t stage = execution->stage;
	if (execution->is_cancelled && stage != CANCEL_STAGE) {
		execution_enter(execution, CANCEL_STAGE);
	} else if (execution->is_cancelled || execution->has_failed) {
		execution_end(execution);
	} else if (stage == 0 && execution_is_patched(execution)) {
		execution_enter(execution, PATCH_STAGE);
	} else {
		execution_enter(execution, stage == PATCH_STAGE ? 1 : stage + 1);
	}
}

static enum cs_action_kind execution_pending(const struct cs_execution *execution, uint32_t index)
{
	return cs_program_action(execution->run, execution_slot(execution, index))->kind;
}

/* Cancels all that can be cancelled. The other branches end after their commands. */
static void execution_stop_branches(struct cs_execution *execution)
{
	execution->is_stopping = true;
	for (uint32_t i = 0; i < CS_BRANCHES; i++) {
		struct cs_branch *branch = &execution->branches[i];
		if (!branch->is_done && execution_pending(execution, i) >= CS_STEP) {
			Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
			message.kind = CS_TO_NODE(CANCEL);
			message.op = branch->op;
			branch->is_done = execution->ops[branch->op].is_abandoned = true;
			execution->run->slots[execution_slot(execution, i)].is_abandoned = true;
			execution_send(execution, &message);
		}
	}
}

static void execution_resume(struct cs_execution *execution, uint32_t index, uint32_t outcome)
{
	const struct cs_stage *stage = &execution->run->program.stages[execution->stage];
	struct cs_branch *branch = &execution->branches[index];
	const struct cs_action *action = &stage->actions[index][branch->action];
	const bool is_cancelled = outcome == CS_OUTCOME(CANCELLED);
	const bool raises = !is_cancelled && outcome != CS_OUTCOME(OK) && action->raises;
	if (action->kind == CS_TRANSFER &&
		((branch->phase == DEBIT && outcome == CS_OUTCOME(OK)) ||
			(branch->phase == CREDIT && outcome == CS_OUTCOME(REFUSED)))) {
		branch->phase++;
		execution_start_op(execution, index);
		return;
	}
	execution->is_cancelled |= is_cancelled;
	execution->has_failed |= raises;
	if (is_cancelled || raises || execution->is_stopping ||
		branch->action + 1 == stage->lengths[index]) {
		branch->is_done = true;
		if (is_cancelled || raises || stage->is_race) {
			execution_stop_branches(execution);
		}
	} else {
		*branch = (struct cs_branch){.action = branch->action + 1};
		execution_start_op(execution, index);
	}
}

/* Goes on to the next stage if it can, and notes if only sleeps and waits are outstanding then. */
static void execution_settle(struct cs_execution *execution)
{
	bool is_done = true, only_waits = true;
	for (uint32_t i = 0; i < CS_BRANCHES; i++) {
		is_done = is_done && execution->branches[i].is_done;
	}
	if (is_done && !execution->is_over) {
		execution_leave_stage(execution);
	}
	for (uint32_t i = 0; i < CS_BRANCHES; i++) {
		only_waits = only_waits && (execution->branches[i].is_done ||
						   execution_pending(execution, i) >= CS_SLEEP);
	}
	execution->run->may_release |= only_waits && !execution->is_over;
	execution->owes_idle = true;
}

void cs_execution_start(struct cs_execution *execution)
{
	execution->history = 1;
	execution_enter(execution, 0);
	execution_settle(execution);
}

static uint64_t execution_hash_outcome(uint32_t slot, const Troupe__Runs__ToWorker *outcome)
{
	const uint64_t words[] = {slot, outcome->outcome, outcome->time_ms, outcome->offset,
		rt_hash(outcome->payload.data, outcome->payload.len)};
	return rt_hash(words, sizeof(words));
}

void cs_execution_take(struct cs_execution *execution, const Troupe__Runs__ToWorker *outcome)
{
	struct cs *cs = execution_world(execution);
	struct cs_run *run = execution->run;
	if (execution->is_over) {
		return;
	}
	CS_CHECK(cs, outcome->op < execution->op_count && !execution->ops[outcome->op].has_outcome,
		"run %u gets AN OUTCOME OF NO PENDING OPERATION: %u", run->number, outcome->op);
	struct cs_started *op = &execution->ops[outcome->op];
	op->has_outcome = execution->owes_idle = true;
	execution->seen++;
	if (op->is_abandoned) {
		return;
	}
	CS_CHECK(cs, outcome->outcome != CS_OUTCOME(ABANDONED),
		"THE REPLAY OF run %u HAS ANOTHER ORDER: it has not cancelled slot %u", run->number,
		op->slot);
	cs_effects_outcome_seen(execution, outcome);
	execution->history = cs_history_extend(
		run, execution->history, execution_hash_outcome(op->slot, outcome));
	execution_resume(
		execution, op->slot / CS_PHASES / CS_ACTIONS % CS_BRANCHES, outcome->outcome);
	execution_settle(execution);
}

void cs_execution_idle(struct cs_execution *execution)
{
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	message.kind = CS_TO_NODE(IDLE);
	message.flags = STRICT;
	if (execution->owes_idle && !execution->is_over) {
		execution_send(execution, &message);
	}
	execution->owes_idle = false;
}
