/* commands.c - sends the commands of runs until they are accepted or refused. It needs no worker for
 * that, since the journal has the whole command. */
#include "actors/contract/content_hash.h"
#include "actors/process/job.h"
#include "actors/process/positional.h"
#include "actors/runs/runs_core.h"

#define LOOKUPS_MAX 5u

void ac_command_id(const struct ac_run *run, uint32_t slot, uint8_t out[AC_RUN_COMMAND_ID])
{
	const struct ac_process_step trigger = {.offset = run->offset,
		.shard = run->partition->shard->index,
		.index = run->index,
		.key = run->partition->manager->key};
	ac_job_command_id(&trigger, slot, run->head.history, out);
}

void ac_command_take_response(struct ac_op *op, const struct pr_answer *out)
{
	op->row.code = out->code;
	op->row.shard = out->shard;
	op->row.offset = out->offset;
	op->row.seq = out->seq;
	op->row.events = out->events;
	op->row.attempts = op->failures + 1;
	ac_runs_keep_bytes(&op->row.result, out->payload);
	ac_runs_keep_string(&op->row.error, ac_runs_valid_text(out->error, PS_REFUSAL_MAX));
	ac_runs_keep_text(&op->note, (struct rt_bytes){0});
	ac_partition_add_cause(op->run->partition, out->shard, out->offset);
}

static void command_answered(void *owner, const struct ac_call *call)
{
	struct ac_op *op = owner;
	struct ac_partition *partition = op->run->partition;
	const struct pr_answer *out = &call->out;
	if (!ac_job_command_is_decided(&call->in, out->code)) {
		if (op->row.by_worker &&
			(out->code == TROUPE__CODE__CODE_CONFLICT || op->failures >= LOOKUPS_MAX)) {
			ac_op_settle(op, AC_OUTCOME(ABANDONED));
		} else {
			ac_op_failed(op, call);
		}
		return;
	}
	ac_command_take_response(op, out);
	partition->manager->commands++;
	ac_op_settle(op, out->code == TROUPE__CODE__CODE_OK ? AC_OUTCOME(OK) : AC_OUTCOME(REFUSED));
}

/* A relayed worker has sent its commands itself. They are looked up by their ids only to learn their
 * positions, without which a restore could keep the run's end and lose a command. An entity is never at
 * the expected sequence number, so the lookup has no effect of its own. A lost command has been
 * found like that before, and is sent in earnest. */
void ac_command_send(struct ac_op *op, ac_request_done *done)
{
	const struct ac_run *run = op->run;
	const Troupe__Rows__Op *row = &op->row;
	const bool looks_up = row->by_worker && !row->lost;
	struct ac_runs *runs = ac_run_engine(run);
	uint8_t id[AC_RUN_COMMAND_ID];
	char cause[AC_JOB_CAUSE_CHARS], *end = rt_put_decimal(cause, run->partition->shard->index);
	*end++ = ':';
	end = rt_put_decimal(end, run->offset);
	ac_command_id(run, row->slot, id);
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(row->type),
		.id = ac_bytes(row->id),
		.name = rt_bytes_str(row->name),
		.payload = ac_bytes(row->payload),
		.json = (row->flags & AC_FLAG_JSON) != 0,
		.command_id = rt_bytes_of(id, sizeof(id)),
		.depends_on = rt_bytes_of(cause, (size_t)(end - cause)),
		.by = rt_bytes_str(row->by),
		.metadata = (row->flags & AC_FLAG_METADATA) != 0 ? rt_bytes_str(row->metadata)
								 : run->trigger.metadata,
		.expected = looks_up ? PS_SEQ_MAX : 0,
		.settled = true,
		.content = AC_CONTENT_GIVEN};
	const struct rt_bytes traceparent = row->traceparent[0] != '\0'
						    ? rt_bytes_str(row->traceparent)
						    : run->trigger.traceparent;
	if (traceparent.size > 0) {
		(void)pr_trace_read(traceparent, &in.trace);
	}
	in.trace.maker = PR_TRACE_PROCESS;
	if (looks_up && (row->name[0] == '$' || !ac_type_name_is_good(in.type))) {
		op->run->partition->manager->commands++;
		ac_op_settle(op,
			AC_OUTCOME(
				ABANDONED)); /* Built-in commands cannot be looked up like that. */
		return;
	}
	if (!run->head.adopted || row->by_worker) {
		ac_positional_exempt(id); /* Those of an adopted run pass "$journal" too. */
	}
	ac_request_send(&runs->requests, &op->request, &in, done, op);
}

void ac_command_run(struct ac_op *op)
{
	struct ac_run *run = op->run;
	if (!ac_op_is_durable(op)) {
		return;
	}
	if (op->claimed && !op->attempted && run->session->is_relayed) {
		Troupe__Runs__ToWorker message = TROUPE__RUNS__TO_WORKER__INIT;
		uint8_t id[AC_RUN_COMMAND_ID];
		ac_command_id(run, op->row.slot, id);
		message.kind = AC_TELL(ATTEMPT);
		message.run = run->ticket;
		message.op = op->number;
		message.key = (ProtobufCBinaryData){sizeof(id), id};
		ac_run_session_tell(run->session, &message);
		op->attempted = true;
	}
	if (ac_op_is_pending(op) && op->request == NULL &&
		(!op->row.by_worker || run->is_finishing) && run->page.size > 0 &&
		ac_run_is_after(run, op->retry_ms)) {
		op->sent_ms = ac_runs_now_ms(ac_run_engine(run));
		ac_command_send(op, command_answered);
	}
}
