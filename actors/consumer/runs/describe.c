/* describe.c - tells operators what a run has done and what it waits for, without payloads. */
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "runtime/base/instant.h"
#include "runtime/base/shell.h"

static char *describe_bytes(struct rt_arena *arena, struct rt_bytes text)
{
	text = ac_runs_text(text);
	return RT_MUST(rt_arena_copy(arena, rt_bytes_chars(text), text.size));
}

static char *describe_text(struct rt_arena *arena, const char *text)
{
	return describe_bytes(arena, rt_bytes_str(text));
}

static bool describe_is_waiting(const struct ac_run *run)
{
	bool waits = run->head.released && !run->needs_function;
	for (uint32_t i = 0; waits && i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		waits = !ac_op_is_pending(op) || op->row.kind == AC_OP(SLEEP) ||
			op->row.kind == AC_OP(WAIT);
	}
	return waits;
}

const char *ac_run_label(const struct ac_run *run, char out[AC_RUN_LABEL])
{
	snprintf(out, AC_RUN_LABEL, "%.*s %u:%llu", (int)AC_RUN_LABEL - 34,
		RT_SHELL_QUOTE(run->partition->manager->name), run->partition->shard->index,
		(unsigned long long)run->offset);
	return out;
}

const char *ac_run_state(const struct ac_run *run)
{
	static const char *const endings[] = {"done", "failed", "cancelled", "skipped"};
	if (ac_run_has_ended(run)) {
		return endings[run->head.ending < 4 ? run->head.ending : 0];
	}
	return run->head.state == AC_STATE(QUEUED) ? "queued"
	       : run->head.failures > 0            ? "halted"
	       : describe_is_waiting(run)          ? "waiting"
						   : "running";
}

static bool describe_lacks_worker(const struct ac_run *run)
{
	return run->is_unserved ||
	       (run->partition != NULL && run->head.state == AC_STATE(RUNNING) &&
		       run->session == NULL && !run->is_finishing && !describe_is_waiting(run) &&
		       run->partition->manager->session_count == 0);
}

bool ac_run_is_stuck(const struct ac_run *run)
{
	return !ac_run_has_ended(run) &&
	       (run->head.failures > 0 || ac_run_is_retrying(run) || describe_lacks_worker(run));
}

/* ---- the text of the field `reason` ---- */

static void describe_time(struct pr_buffer *text, const char *word, uint64_t time_ms)
{
	char instant[RT_INSTANT_CHARS];
	if (time_ms != 0) {
		rt_instant_print(time_ms, instant);
		pr_buffer_printf(text, " %s %s", word, instant);
	}
}

static void describe_step(const struct ac_op *op, struct pr_buffer *text)
{
	const Troupe__Rows__Op *row = &op->row;
	pr_buffer_printf(text, "step \"%s\"", row->name);
	if (op->permits != NULL && !op->has_permit) {
		const Troupe__Runs__Limit *limit = op->options->limit;
		pr_buffer_printf(text, " waits for a permit of the limit %s%s%s", limit->name,
			limit->key[0] != '\0' ? "/" : "", limit->key);
	} else if (op->note[0] != '\0') {
		pr_buffer_printf(text, " is %s", op->note);
	} else if (row->error[0] == '\0') {
		pr_buffer_str(text, row->holder != 0 ? " has not returned" : " is about to start");
	}
	if (row->error[0] != '\0') {
		const uint32_t failures = row->attempts - (row->holder != 0 && row->attempts > 1);
		const bool waits = (op->permits != NULL && !op->has_permit) || op->note[0] != '\0';
		pr_buffer_str(text, waits ? ", and has failed" : " has failed");
		if (failures > 1) {
			pr_buffer_printf(text, " %u times", failures);
		}
		pr_buffer_printf(text, ": %s", row->error);
	}
}

static void describe_op(struct ac_op *op, struct pr_buffer *text)
{
	const Troupe__Rows__Op *row = &op->row;
	char what[AC_ENTRY_TEXT];
	if (row->kind == AC_OP(STEP)) {
		describe_step(op, text);
		return;
	}
	if (row->kind == AC_OP(COMMAND)) {
		const char *error = op->note[0] != '\0' ? op->note : row->error;
		ac_op_describe(op, NULL, what);
		pr_buffer_printf(text, "%s%s%s", what,
			error[0] != '\0' ? ": " : " has no response yet", error);
		return;
	}
	if (row->kind == AC_OP(SLEEP)) {
		const bool is_named = row->name[0] != '\0';
		pr_buffer_printf(text, "sleeps%s%s%s", is_named ? " (\"" : "", row->name,
			is_named ? "\")" : "");
	} else {
		pr_buffer_printf(text, "waits for %s of %s/%.*s", row->name, row->type,
			RT_BYTES_ARG(ac_bytes(row->id)));
	}
	describe_time(text, "until", row->deadline_ms);
	pr_buffer_printf(text, "%s%s", op->note[0] != '\0' ? ": " : "", op->note);
}

/* Returns true if the engine still withholds this command's id from a worker with an older package
 * (relay.h), which sends its commands itself. op->note says why. */
static bool describe_is_held_back(const struct ac_op *op)
{
	return op->row.kind == AC_OP(COMMAND) && op->claimed && op->run->session->is_relayed &&
	       !op->attempted && op->note[0] != '\0';
}

/* Returns the pending operation that best explains why the run has not ended: a failing one first,
 * a sleep late, and a timeout last. Sets *out_count to the number of pending operations, without
 * timeouts. */
static struct ac_op *describe_find_op(const struct ac_run *run, uint32_t *out_count)
{
	struct ac_op *best = NULL;
	int best_rank = -1;
	*out_count = 0;
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		const int rank = op->failing_ms != 0                       ? 3
				 : (op->row.flags & AC_FLAG_SHIELDED) != 0 ? 0
				 : op->row.kind == AC_OP(SLEEP)            ? 1
									   : 2;
		if (describe_is_held_back(op)) {
			*out_count = 1;
			return op;
		}
		/* Leave out the commands that a worker with an older package (relay.h) sends to
		 * their entities itself, because that worker does not report which have
		 * completed. */
		if (ac_op_is_pending(op) && !(op->row.by_worker && run->session != NULL)) {
			*out_count += rank > 0;
			best = rank > best_rank ? op : best;
			best_rank = rank > best_rank ? rank : best_rank;
		}
	}
	return best;
}

static void describe_queued(const struct ac_run *run, struct pr_buffer *text)
{
	const struct ac_run *first =
		run->entity != NULL ? TAILQ_FIRST(&run->entity->holders) : NULL;
	pr_buffer_str(text, "is queued behind ");
	if (first != NULL && first != run) {
		pr_buffer_printf(text, "the run for event %llu (%s) of its entity, at %u:%llu",
			(unsigned long long)first->head.seq, first->head.event,
			run->partition->shard->index, (unsigned long long)first->offset);
	} else {
		pr_buffer_str(text, "an earlier run of its entity");
	}
}

/* Returns why no worker is executing the run's function although it has something to do, or
 * NULL. */
static const char *describe_obstacle(const struct ac_run *run)
{
	if (run->session != NULL || run->is_finishing || describe_is_waiting(run)) {
		return NULL;
	}
	if (run->partition == NULL) {
		return run->head.released && run->needs_function ? "is due, and waits for a worker"
								 : NULL;
	}
	const struct ac_manager *manager = run->partition->manager;
	const Troupe__Consumer__Registration *registration = manager->registration;
	return manager->session_count == 0 || registration == NULL
		       ? "no worker runs this process manager"
	       : registration->copy_of[0] != '\0'
		       ? "the process manager has to be told where to start"
	       : registration->paused           ? "the process manager is paused"
	       : manager->runs->host->read_only ? "the node is low on disk space"
	       : !run->needs_function           ? NULL
	       : run->holder_ms != 0 ? "waits for the worker that runs its step to come back"
				     : "waits for a free worker";
}

static void describe_redo(const struct ac_run *run, struct pr_buffer *text)
{
	pr_buffer_str(text, "repeats what a recovery has lost, after its entity's earlier runs");
	for (uint32_t i = 0; i < run->op_count; i++) {
		if (run->ops[i]->row.lost && run->ops[i]->note[0] != '\0') {
			pr_buffer_printf(text, ": %s", run->ops[i]->note);
		}
	}
}

static void describe_reason(const struct ac_run *run, struct pr_buffer *text)
{
	const char *obstacle = describe_obstacle(run);
	uint32_t count;
	struct ac_op *op = describe_find_op(run, &count);
	if (ac_run_has_ended(run) || run->head.failures > 0) {
		pr_buffer_str(text, run->head.error);
	} else if (run->head.state == AC_STATE(QUEUED)) {
		describe_queued(run, text);
	} else if (run->head.redo) {
		describe_redo(run, text);
	} else if (obstacle != NULL &&
		   (op == NULL || op->row.kind != AC_OP(COMMAND) || op->failing_ms == 0)) {
		pr_buffer_str(text, obstacle);
	} else if (run->retrying != NULL && (op == NULL || !describe_is_held_back(op))) {
		pr_buffer_str(text, run->retrying);
	} else if (run->held > 0 || run->grace_ms != 0) {
		pr_buffer_str(text,
			"its replay waits for the function to repeat an earlier command or step");
	} else if (op != NULL) {
		describe_op(op, text);
		if (count > 1) {
			pr_buffer_printf(text, " (and %u more)", count - 1);
		}
	} else {
		pr_buffer_str(text, "its function has not returned");
	}
}

/* ---- messages ---- */

static uint64_t describe_due_ms(const struct ac_op *op)
{
	const Troupe__Rows__Op *row = &op->row;
	return !ac_op_is_pending(op) ? 0
	       : row->retry_ms != 0 && (row->deadline_ms == 0 || row->retry_ms < row->deadline_ms)
		       ? row->retry_ms
		       : row->deadline_ms;
}

static Troupe__Runs__Operation *describe_operation(const struct ac_op *op, struct rt_arena *arena)
{
	static const char *const kinds[] = {"command", "step", "sleep", "wait", "patch"};
	static const char *const states[] = {"pending", "ok", "refused", "failed", "timeout",
		"deleted", "cancelled", "abandoned"};
	const Troupe__Rows__Op *row = &op->row;
	const Troupe__Runs__Limit *limit = op->options != NULL ? op->options->limit : NULL;
	Troupe__Runs__Operation *out = RT_MUST(rt_arena_alloc(arena, sizeof(*out)));
	char text[AC_PROCESS_NAME_MAX + PR_ID_MAX + 2];
	troupe__runs__operation__init(out);
	out->kind = (char *)(uintptr_t)kinds[row->kind < 5 ? row->kind : 0];
	out->state = (char *)(uintptr_t)states[row->kind == AC_OP(PATCH) ? 1
					       : row->outcome < 8        ? row->outcome
									 : 0];
	out->name = describe_text(arena, row->name);
	out->type = describe_text(arena, row->type);
	out->id = describe_bytes(arena, ac_bytes(row->id));
	out->attempts = row->kind == AC_OP(COMMAND) && ac_op_is_pending(op) ? op->failures + 1
									    : row->attempts;
	out->error = describe_text(arena, row->error[0] != '\0' ? row->error : op->note);
	out->started_ms = row->time_ms;
	out->ended_ms = row->ended_ms;
	out->due_ms = describe_due_ms(op);
	if (row->offset != 0 && (row->kind == AC_OP(COMMAND) || row->outcome == AC_OUTCOME(OK))) {
		snprintf(
			text, sizeof(text), "%u:%llu", row->shard, (unsigned long long)row->offset);
		out->position = describe_text(arena, text);
	}
	if (limit != NULL) {
		snprintf(text, sizeof(text), "%s/%s", limit->name, limit->key);
		out->limit = describe_text(arena, text);
	}
	return out;
}

Troupe__Runs__Run *ac_run_describe(
	const struct ac_run *run, const struct ac_run_view *view, struct rt_arena *arena)
{
	Troupe__Runs__Run *out = RT_MUST(rt_arena_alloc(arena, sizeof(*out)));
	struct pr_buffer reason = {0};
	struct rt_bytes type, id;
	troupe__runs__run__init(out);
	ac_pid_split(view->entity, &type, &id);
	describe_reason(run, &reason);
	out->process = describe_bytes(arena, view->process);
	out->shard = view->shard;
	out->offset = run->offset;
	out->index = run->index;
	out->type = describe_bytes(arena, type);
	out->id = describe_bytes(arena, id);
	out->seq = run->head.seq;
	out->event = describe_text(arena, run->head.event);
	out->time_ms = run->head.time_ms;
	out->state = (char *)(uintptr_t)ac_run_state(run);
	out->reason = describe_bytes(arena, rt_bytes_of(reason.data, reason.size));
	out->stuck = ac_run_is_stuck(run);
	out->differs = run->head.failures > 0 && run->head.differs;
	out->ended_ms = run->head.ended_ms;
	out->due_ms = run->head.expires_ms;
	out->release = run->head.release;
	out->cancelling = run->head.cancel != AC_CANCEL_NONE && !ac_run_has_ended(run);
	out->worker = run->session != NULL ? describe_text(arena, run->session->join->worker)
					   : out->worker;
	if (view->with_result && run->head.result.len > 0) {
		out->result =
			RT_MUST(rt_arena_copy(arena, run->head.result.data, run->head.result.len));
	}
	out->operations =
		RT_MUST(rt_arena_alloc(arena, (run->op_count + 1) * sizeof(*out->operations)));
	for (uint32_t i = 0; i < run->op_count; i++) {
		const uint64_t due_ms = describe_due_ms(run->ops[i]);
		out->due_ms = due_ms != 0 && (out->due_ms == 0 || due_ms < out->due_ms)
				      ? due_ms
				      : out->due_ms;
		if (view->with_operations) {
			out->operations[out->n_operations++] =
				describe_operation(run->ops[i], arena);
		}
	}
	pr_buffer_clear(&reason);
	return out;
}

struct ac_run_view ac_run_view_of(const struct ac_run *run, bool with_operations)
{
	return (struct ac_run_view){.process = rt_bytes_str(run->partition->manager->name),
		.entity = run->entity->pid,
		.shard = run->partition->shard->index,
		.with_operations = with_operations};
}

Troupe__Runs__Run *ac_run_describe_own(
	const struct ac_run *run, bool with_operations, struct rt_arena *arena)
{
	const struct ac_run_view view = ac_run_view_of(run, with_operations);
	return ac_run_describe(run, &view, arena);
}
