/*
 * redo.c - repeats the operations of a run whose effects a recovery or restore has lost. The
 * recovery flags them in the run's rows (sharding/recover/recover_runs.h).
 *
 * Such a run (Head.redo) waits for its entity's earlier runs, and blocks the later ones. It resends
 * its lost commands one at a time, with their old ids. If a command now has a different outcome,
 * that replaces the stored one. But if the run has already acted on the stored outcome, it halts
 * until an operator decides. Only after all this does a worker execute the run's function again.
 */
#include "actors/consumer/process/job.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/system/stored_run.h"

#define TURN_MS 50u /* how often a run checks whether its entity's earlier runs are done */

static bool redo_is_relied_on(const struct ac_op *op)
{
	const struct ac_run *run = op->run;
	for (uint32_t i = op->row.index + 1; op->row.order != 0 && i < run->op_count; i++) {
		if (run->ops[i]->row.seen >= op->row.order || run->ops[i]->row.by_worker) {
			return true;
		}
	}
	return run->head.ending == AC_ENDING(SKIPPED);
}

static void redo_hold(struct ac_op *op, const char *what, struct rt_bytes detail)
{
	struct ac_run *run = op->run;
	char label[AC_RUN_LABEL];
	char text[AC_ENTRY_TEXT];
	ac_op_describe(op, NULL, text);
	run->head.held = true;
	ac_run_halt(run, true,
		"the run has gone on after %s, which a recovery has lost, and %s%.*s. Check its "
		"entities. Then go on as if nothing had changed: troupe process continue %s, "
		"or leave out the rest: troupe process skip %s",
		text, what, (int)(detail.size < 200 ? detail.size : 0), rt_bytes_chars(detail),
		ac_run_label(run, label), label);
}

static void redo_answered(void *owner, const struct ac_call *call)
{
	struct ac_op *op = owner;
	struct ac_run *run = op->run;
	const struct pr_answer *out = &call->out;
	const bool is_accepted = out->code == TROUPE__CODE__CODE_OK;
	if (!ac_job_command_is_decided(&call->in, out->code)) {
		ac_op_failed(op, call);
		return;
	}
	if (!ac_op_can_keep(op, out->payload)) {
		return;
	}
	const bool is_same =
		out->code == op->row.code &&
		rt_bytes_equal(out->payload, ac_bytes(op->row.result)) &&
		rt_bytes_is(ac_runs_valid_text(out->error, PS_REFUSAL_MAX), op->row.error);
	if (!is_same && redo_is_relied_on(op)) {
		op->row.shard = out->shard;
		op->row.offset = out->offset;
		ac_partition_add_cause(run->partition, out->shard, out->offset);
		redo_hold(op,
			!is_accepted                        ? "that is now refused: "
			: op->row.outcome == AC_OUTCOME(OK) ? "that now has another reply"
							    : "that is now accepted",
			out->error);
	} else {
		ac_command_take_response(op, out);
		op->row.outcome = is_accepted ? AC_OUTCOME(OK) : AC_OUTCOME(REFUSED);
		run->head.had_ended = run->head.had_ended && is_same;
	}
	op->row.lost = false;
	op->failing_ms = 0;
	ac_op_changed(op, true);
	ac_run_wake(run);
}

static void redo_wait(struct ac_op *op)
{
	struct ac_run *run = op->run;
	if (redo_is_relied_on(op) || op->row.order != run->last_order) {
		redo_hold(op, "that event is gone", (struct rt_bytes){0});
	} else {
		op->row.outcome = op->row.order = 0;
		ac_runs_keep_bytes(&op->row.result, (struct rt_bytes){0});
		run->last_order--;
		run->head.had_ended = false;
	}
	op->row.offset = 0;
}

/* Repeats the run's operations whose command record or awaited event a recovery has lost, and
 * returns true when none is left. For a command without a stored outcome it only clears the flag
 * `lost`, because commands.c sends all pending commands. */
static bool redo_ops(struct ac_run *run)
{
	for (uint32_t i = 0; i < run->op_count && !run->head.held; i++) {
		struct ac_op *op = run->ops[i];
		if (!op->row.lost) {
			continue;
		}
		if (op->row.kind == AC_OP(COMMAND) && !ac_op_is_pending(op)) {
			if (op->request == NULL && ac_run_is_after(run, op->retry_ms)) {
				ac_command_send(op, redo_answered);
			}
			return false;
		}
		if (!ac_op_is_pending(op)) {
			redo_wait(op);
		}
		op->row.lost = false;
		ac_op_changed(op, true);
	}
	return !run->head.held;
}

static void redo_finish(struct ac_run *run)
{
	const uint64_t time_ms = ac_runs_time(ac_run_engine(run))->wall_ms;
	const bool had_ended = run->head.had_ended;
	run->head.redo = run->head.had_ended = false;
	ac_run_changed(run, true);
	if (had_ended && run->head.ending == AC_ENDING(SKIPPED)) {
		ac_run_skip(run);
	} else if (had_ended) {
		run->keep_ms = run->head.expires_ms > time_ms ? run->head.expires_ms - time_ms : 0;
		ac_run_end(run, (Troupe__Runs__Ending)run->head.ending);
	} else if (run->head.released) {
		ac_partition_release(run);
	}
}

bool ac_redo_is_done(struct ac_run *run)
{
	if (run->is_holder && run->session == NULL &&
		(run != TAILQ_FIRST(&run->entity->holders) || run->offset > run->partition->read)) {
		(void)ac_run_is_after(run, ac_runs_now_ms(ac_run_engine(run)) + TURN_MS);
		return false;
	}
	if (run->head.redo && redo_ops(run)) {
		redo_finish(run);
	}
	return !run->head.redo && !ac_run_has_ended(run);
}

/* ---- commands that took effect, but whose stored operations are lost ---- */

static uint32_t redo_slot_at(const struct ac_run *run, size_t at)
{
	return (uint32_t)rt_get_le(run->head.unjournaled.data + at, 2);
}

static void redo_differ(struct ac_run *run, const char *what)
{
	char label[AC_RUN_LABEL];
	ac_run_halt(run, true,
		"a recovery has lost a part of this run's stored operations. The run had sent a "
		"command then, which has taken effect, and now it has %s instead. Check its "
		"entities. Then accept both: troupe process continue %s, or leave out the rest: "
		"troupe process skip %s",
		what, ac_run_label(run, label), label);
}

/* A recovery may keep a command in its target entity but lose the run's stored operation for it.
 * Returns false, and halts the run, if the new command `op` has the same number in the run as such
 * a command, but another target. Only the target entity is compared, because that entity itself
 * rejects a different command under the same id. */
bool ac_redo_admits(struct ac_run *run, struct ac_op *op)
{
	const ProtobufCBinaryData *sent = &run->head.unjournaled;
	struct ac_op_targets targets;
	uint8_t item[AC_UNJOURNALED_BYTES];
	char text[AC_ENTRY_TEXT];
	bool is_taken = false;
	if (sent->len == 0 || run->head.continued || op->row.kind != AC_OP(COMMAND)) {
		return true;
	}
	ac_op_find_targets(&op->row, &targets);
	for (size_t at = 0; at + sizeof(item) <= sent->len; at += sizeof(item)) {
		is_taken = is_taken || redo_slot_at(run, at) == run->next_slot;
		for (uint32_t i = 0; i < targets.count; i++) {
			ac_unjournaled_put(item, run->next_slot, targets.pids[i]);
			if (memcmp(item, sent->data + at, sizeof(item)) == 0) {
				return true;
			}
		}
	}
	if (is_taken) {
		ac_op_describe(op, NULL, text);
		redo_differ(run, text);
	}
	return !is_taken;
}

bool ac_redo_may_end(struct ac_run *run)
{
	for (size_t at = 0;
		!run->head.continued && at + AC_UNJOURNALED_BYTES <= run->head.unjournaled.len;
		at += AC_UNJOURNALED_BYTES) {
		if (redo_slot_at(run, at) >= run->next_slot) {
			redo_differ(run, "no command");
			return false;
		}
	}
	return true;
}
