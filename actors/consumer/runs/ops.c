/* ops.c - a run's operations: their memory, their deadlines, and the order of their outcomes. */
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/backoff.h"
#include "runtime/base/text.h"

#define RETRY_MS      20u
#define RETRY_MAX_MS  1000u
#define WARN_FAILURES 4u
/* warn without waiting for WARN_FAILURES if a failed attempt took this long */
#define WARN_MS       1000u

static char *op_put_text(uint8_t **at, const char *text)
{
	return (char *)(uintptr_t)(text[0] == '\0' ? protobuf_c_empty_string
						   : (const char *)rt_bytes_append(at,
							     rt_bytes_of(text, strlen(text) + 1))
							     .data);
}

struct ac_op *ac_op_new(const Troupe__Rows__Op *row)
{
	const size_t size =
		strlen(row->type) + strlen(row->name) + 2 + row->id.len + row->entry.len;
	struct ac_op *op = RT_MUST(malloc(sizeof(*op) + size));
	Troupe__Rows__Op *own = &op->row;
	uint8_t *at = op->bytes;
	*op = (struct ac_op){.row = *row, .gate = UINT64_MAX};
	own->base.n_unknown_fields = 0;
	own->type = op_put_text(&at, row->type);
	own->name = op_put_text(&at, row->name);
	own->id = ac_binary(rt_bytes_append(&at, ac_bytes(row->id)));
	own->entry = ac_binary(rt_bytes_append(&at, ac_bytes(row->entry)));
	own->payload = own->result = own->unclaimed = own->options = (ProtobufCBinaryData){0};
	own->metadata = own->traceparent = own->by = own->error = NULL;
	ac_op_set_content(op, row);
	ac_runs_keep_bytes(&own->result, ac_bytes(row->result));
	ac_runs_keep_bytes(&own->options, ac_bytes(row->options));
	ac_runs_keep_bytes(&own->unclaimed, ac_bytes(row->unclaimed));
	ac_runs_keep_text(&own->error, rt_bytes_str(row->error));
	ac_runs_keep_text(&op->note, (struct rt_bytes){0});
	if (row->options.len > 0) {
		op->options = pr_validate_unpack(
			&troupe__runs__step_options__descriptor, NULL, ac_bytes(row->options));
	}
	return op;
}

void ac_op_set_content(struct ac_op *op, const Troupe__Rows__Op *row)
{
	ac_runs_keep_bytes(&op->row.payload, ac_bytes(row->payload));
	ac_runs_keep_string(&op->row.metadata, rt_bytes_str(row->metadata));
	ac_runs_keep_text(&op->row.traceparent, rt_bytes_str(row->traceparent));
	ac_runs_keep_text(&op->row.by, rt_bytes_str(row->by));
}

void ac_op_free(struct ac_op *op)
{
	char **const texts[] = {
		&op->row.metadata, &op->row.traceparent, &op->row.by, &op->row.error, &op->note};
	ac_request_cancel(&op->request);
	ac_permit_return(op, op->row.holder != 0);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		ac_runs_keep_string(texts[i], (struct rt_bytes){0});
	}
	free(op->row.payload.data);
	free(op->row.result.data);
	free(op->row.unclaimed.data);
	free(op->row.options.data);
	rt_bytes_free(op->packed);
	ac_entry_free(op->entry);
	ac_entry_free(op->similar);
	troupe__runs__step_options__free_unpacked(op->options, NULL);
	free(op);
}

void ac_op_append(struct ac_run *run, struct ac_op *op)
{
	const Troupe__Rows__Op *row = &op->row;
	RT_ARRAY_GROW(run->ops, run->op_cap, run->op_count + 1);
	op->run = run;
	op->row.index = run->op_count;
	run->ops[run->op_count++] = op;
	run->commands += row->kind == AC_OP(COMMAND);
	run->steps += row->kind == AC_OP(STEP);
	if (row->kind == AC_OP(COMMAND) && row->slot >= run->next_slot) {
		run->next_slot = row->slot + 1;
	}
	/* A stored error means that the operation was already failing under an earlier leader.
	 * Since when is unknown, so failing_ms becomes 1, a time long ago. */
	op->failing_ms = row->error[0] != '\0';
	ac_run_add_bytes(run, sizeof(*op) + AC_RUN_TEXT + row->payload.len + row->result.len +
				      row->entry.len + strlen(row->metadata));
}

void ac_op_changed(struct ac_op *op, bool gates)
{
	rt_bytes_free(op->packed);
	op->packed = (struct rt_bytes){0};
	op->is_changed = true;
	op->gate = gates ? UINT64_MAX : op->gate;
	ac_run_changed(op->run, gates);
}

/* ---- outcomes ---- */

static void op_order(struct ac_op *op)
{
	struct ac_run *run = op->run;
	op->row.order = ++run->last_order;
	run->head.losses = 0;
	run->needs_function = true;
	ac_op_changed(op, false);
}

/* The run's function may be given the outcome before it is committed. That is safe, because any
 * operation that the function then requests starts only after the outcome's commit. */
void ac_op_settle(struct ac_op *op, Troupe__Runs__Outcome outcome)
{
	struct ac_run *run = op->run;
	const uint64_t time_ms = ac_runs_time(ac_run_engine(run))->wall_ms;
	const bool is_due = op->row.kind == AC_OP(SLEEP) ? outcome == AC_OUTCOME(OK)
							 : outcome == AC_OUTCOME(TIMEOUT);
	ac_request_cancel(&op->request);
	ac_permit_return(op, false);
	op->row.outcome = outcome;
	op->row.ended_ms = is_due && op->row.deadline_ms > time_ms ? op->row.deadline_ms : time_ms;
	op->forgets = op->row.holder != 0 ? op->row.holder : op->forgets;
	op->row.holder = op->row.retry_ms = 0;
	op->gate = UINT64_MAX;
	ac_op_changed(op,
		op->forgets != 0 && (outcome != AC_OUTCOME(OK) ||
					    (run->session != NULL && run->session->is_relayed)));
	ac_run_add_bytes(run, op->row.result.len);
	if (op->row.kind != AC_OP(COMMAND) || outcome == AC_OUTCOME(ABANDONED)) {
		op_order(op);
	}
	ac_run_wake(run);
}

void ac_op_clean_up(struct ac_op *op)
{
	if (ac_op_is_pending(op) || !ac_op_is_durable(op)) {
		return;
	}
	if (op->forgets != 0) {
		ac_step_forget(op);
	} else if (op->row.watching || op->has_watch) {
		ac_wait_unwatch(op);
	}
}

/* Sends a warning to the worker's log, where developers look. A poll returns only one warning. */
static void op_warn(struct ac_op *op)
{
	const struct ac_run *run = op->run;
	char what[AC_ENTRY_TEXT];
	ac_op_describe(op, NULL, what);
	char *text = rt_text_format("retries a command or step for the event at %u:%llu, %.*s/%.*s "
				    "event %llu (%s): %s: %s",
		run->partition->shard->index, (unsigned long long)run->offset,
		RT_BYTES_ARG(run->trigger.type), RT_BYTES_ARG(run->trigger.id),
		(unsigned long long)run->head.seq, run->head.event, what, op->note);
	ac_run_note_error(op->run, rt_bytes_str(strstr(text, what)));
	if (run->session != NULL && run->session->warning == NULL) {
		op->has_warned = true;
		run->session->warning =
			(char *)(uintptr_t)rt_bytes_dup(ac_runs_text(rt_bytes_str(text))).data;
	}
	free(text);
}

void ac_op_failed(struct ac_op *op, const struct ac_call *call)
{
	const uint64_t now_ms = ac_runs_now_ms(ac_run_engine(op->run));
	const uint32_t wait_ms = rt_backoff_ms(op->failures++, RETRY_MS, RETRY_MAX_MS);
	op->retry_ms =
		now_ms + (wait_ms > call->out.retry_after_ms ? wait_ms : call->out.retry_after_ms);
	op->failing_ms = op->failing_ms != 0 ? op->failing_ms : op->sent_ms;
	ac_runs_keep_text(&op->note, call->out.error);
	if (!op->has_warned && (op->failures >= WARN_FAILURES || now_ms >= op->sent_ms + WARN_MS)) {
		op_warn(op);
	}
	ac_run_wake(op->run);
}

bool ac_op_can_keep(struct ac_op *op, struct rt_bytes outcome)
{
	if (outcome.size > AC_OUTCOME_MAX) {
		ac_op_failed(
			op, &(struct ac_call){.out.error = rt_bytes_str(
						      "it has ended, but its event or reply has "
						      "over 512 KiB as JSON; skip the run")});
	}
	return outcome.size <= AC_OUTCOME_MAX;
}

/* Queues the outcomes of the run's commands for its function, in the order in which the function
 * issued the commands. A pending command therefore holds back all later outcomes, with two
 * exceptions. The first is a command that the function did not issue again in a replay that has
 * finished. The second is a command that a worker with an older package (relay.h) sends itself,
 * unless a replay is in progress that may take the command over. */
static void ops_order_commands(struct ac_run *run)
{
	const bool is_replayed = run->session != NULL && (run->is_idle || run->session->is_relayed);
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (op->row.kind != AC_OP(COMMAND) || op->row.order != 0) {
			continue;
		}
		if (!ac_op_is_pending(op)) {
			op_order(op);
		} else if (op->row.by_worker ? run->session != NULL && !is_replayed
					     : op->claimed || !is_replayed) {
			return;
		}
	}
}

/* Expires overdue operations in the order of their deadlines, even if several have passed. */
static void ops_expire(struct ac_run *run)
{
	for (;;) {
		struct ac_op *first = NULL;
		for (uint32_t i = 0; i < run->op_count; i++) {
			struct ac_op *op = run->ops[i];
			if (ac_op_is_pending(op) && op->row.deadline_ms != 0 &&
				(first == NULL || op->row.deadline_ms < first->row.deadline_ms)) {
				first = op;
			}
		}
		/* A wait for an event times out in waits.c, after a last read of the entity's
		 * events. To keep the order, operations with later deadlines do not expire before
		 * that. */
		if (first == NULL || !ac_run_is_time(run, first->row.deadline_ms) ||
			first->row.kind == AC_OP(WAIT)) {
			return;
		}
		ac_op_settle(first,
			first->row.kind == AC_OP(SLEEP) ? AC_OUTCOME(OK) : AC_OUTCOME(TIMEOUT));
	}
}

static void ops_cancel(struct ac_run *run)
{
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (ac_op_is_pending(op) && op->row.kind != AC_OP(COMMAND) &&
			(op->row.flags & AC_FLAG_SHIELDED) == 0) {
			ac_op_settle(op, AC_OUTCOME(CANCELLED));
			run->head.cancel = AC_CANCEL_TOLD;
		}
	}
}

void ac_ops_run(struct ac_run *run)
{
	if (run->head.cancel == AC_CANCEL_ASKED) {
		ops_cancel(run);
	}
	ops_expire(run);
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (op->row.kind == AC_OP(COMMAND)) {
			ac_command_run(op);
		} else if (ac_op_is_pending(op) && op->row.kind == AC_OP(STEP)) {
			ac_step_run(op);
		} else if (ac_op_is_pending(op) && op->row.kind == AC_OP(WAIT)) {
			ac_wait_run(op);
		}
	}
	ops_order_commands(run);
}

/* ---- content ---- */

const Troupe__Journal__Entry *ac_op_entry(struct ac_op *op)
{
	if (op->entry == NULL && op->row.entry.len > 0) {
		op->entry = pr_validate_unpack_large(
			&troupe__journal__entry__descriptor, NULL, ac_bytes(op->row.entry));
	}
	if (op->entry == NULL) {
		op->entry = ac_entry_new(&(struct pr_call){.type = rt_bytes_str(op->row.type),
			.id = ac_bytes(op->row.id),
			.name = rt_bytes_str(op->row.name),
			.payload = ac_bytes(op->row.payload),
			.json = (op->row.flags & AC_FLAG_JSON) != 0});
	}
	return op->entry;
}

void ac_op_describe(struct ac_op *op, struct ac_op *other, char out[AC_ENTRY_TEXT])
{
	const Troupe__Rows__Op *row = &op->row;
	const bool is_alike = other != NULL && other->row.kind == row->kind;
	if (row->kind == AC_OP(COMMAND)) {
		ac_entry_describe(ac_op_entry(op), is_alike ? ac_op_entry(other) : NULL, out);
	} else if (row->kind == AC_OP(WAIT)) {
		snprintf(out, AC_ENTRY_TEXT, "a wait for %.*s of %.32s/%.*s",
			RT_BYTES_ARG(rt_text_truncate(rt_bytes_str(row->name), 40)), row->type,
			RT_BYTES_ARG(rt_text_truncate(ac_bytes(row->id), 36)));
	} else if (row->name[0] == '\0') {
		snprintf(out, AC_ENTRY_TEXT, "a %s",
			(row->flags & AC_FLAG_SHIELDED) != 0 ? "timeout" : "sleep");
	} else {
		snprintf(out, AC_ENTRY_TEXT, "the %s \"%.*s\"%s",
			row->kind == AC_OP(STEP) ? "step" : "sleep",
			RT_BYTES_ARG(rt_text_truncate(rt_bytes_str(row->name), 90)),
			is_alike && strcmp(row->name, other->row.name) == 0
				? " with other arguments"
				: "");
	}
}
