/* commands.c - sends the commands of runs until they are accepted or refused. This needs no worker,
 * because the run's stored operation has the whole command. */
#include "actors/call/content_hash.h"
#include "actors/call/copy_command.h"
#include "actors/consumer/process/job.h"
#include "actors/consumer/process/positional.h"
#include "actors/consumer/runs/runs_core.h"
#include "proto/together.h"
#include "runtime/base/text.h"

#define LOOKUPS_MAX 5u
/* a shard remembers a command id for at least this long, even under full load */
#define DOUBT_MS    2000u
/* tolerated clock skew between the leaders of a run's shard and of its command's target shard */
#define SKEW_MS     1000u
/* A safety margin, in records, within the deduplication window. The target's shard may write this
 * many between confirming that it would deduplicate a command and receiving that command. */
#define MARGIN      65536u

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
		if (op->doubt_ms == 0 && (out->code == TROUPE__CODE__CODE_UNKNOWN ||
						 out->code == TROUPE__CODE__CODE_TIMEOUT)) {
			const struct ac_runs *runs = ac_run_engine(op->run);
			op->doubt_ms =
				ac_runs_time(runs)->wall_ms - (ac_runs_now_ms(runs) - op->sent_ms);
		}
		if (op->row.by_worker &&
			(out->code == TROUPE__CODE__CODE_CONFLICT || op->failures >= LOOKUPS_MAX)) {
			ac_op_settle(op, AC_OUTCOME(ABANDONED));
		} else {
			ac_op_failed(op, call);
		}
		return;
	}
	if (op->row.by_worker && out->payload.size > AC_OUTCOME_MAX) {
		ac_op_settle(op, AC_OUTCOME(ABANDONED));
		return;
	}
	if (!ac_op_can_keep(op, out->payload)) {
		return;
	}
	ac_command_take_response(op, out);
	partition->manager->commands++;
	ac_op_settle(op, out->code == TROUPE__CODE__CODE_OK ? AC_OUTCOME(OK) : AC_OUTCOME(REFUSED));
}

/* Sends the command to its target. An older worker (relay.h) sends its commands itself. For such a
 * command this function only fetches the stored response by the command id: the call expects an
 * impossible sequence number, and so changes nothing. The run needs the log position in that
 * response, or a restore could keep the run's end but lose the command. Only if a recovery has lost
 * the worker's command does this function send it to be executed. */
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
		.by = run->partition->manager->module != NULL ? run->trigger.by
							      : rt_bytes_str(row->by),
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
		ac_op_settle(
			op, AC_OUTCOME(ABANDONED)); /* Built-in commands cannot be looked up. */
		return;
	}
	if (!run->head.adopted || row->by_worker) {
		/* Skip the check against "$journal", which only runs imported from there need. */
		ac_positional_exempt(id);
	}
	ac_request_send(&runs->requests, &op->request, &in, done, op);
}

/* ---- repeats after a long outage ---- */

struct edge_read {
	uint64_t from, upto, time_ms;
};

static bool edge_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct edge_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	const uint64_t committed = shard->shard->committed;
	*read = (struct edge_read){committed + MARGIN - PS_DEDUPE_WINDOW, committed, UINT64_MAX};
	load->indexed = 0;
	return true;
}

static bool edge_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct edge_read *read = arg;
	struct ps_record record;
	(void)offset;
	/* Skip records that lack the wall time at which they were written. Raft's own records have
	 * a monotonic time. A record copied by `troupe restore --only` keeps the time of the copy
	 * in place of a stored response (record.answer), which a sweep may have removed. */
	if (ps_record_decode(bytes, &record) == RT_OK && record.kind == PS_KIND_COMMAND &&
		record.time_ms != 0 &&
		(!ac_copy_is_record(&record) || record.answer.size == AC_COPY_TIME_BYTES)) {
		read->time_ms = ac_copy_written_ms(&record);
	}
	return read->time_ms == UINT64_MAX;
}

static rt_err edge_work(struct ac_run_load *load)
{
	struct edge_read *read = load->request;
	const uint64_t first = ps_store_first_offset(load->store, load->index);
	const struct ps_span span = {load->index, read->from > first ? read->from : first,
		read->upto, 4096, PS_GAPS_NONE};
	return ps_store_read_span(load->store, &span, edge_visit, read, &load->info);
}

static void edge_finish(struct ac_run_load *load)
{
	load->ask->trigger_ms = ((const struct edge_read *)load->request)->time_ms;
}

/* Reads the time of the oldest record whose command id the shard is sure to remember. */
static const struct ac_load_kind edge_load = {edge_prepare, edge_work, edge_finish};

bool ac_ask_remembers(struct ac_ask *ask)
{
	const uint64_t since_ms = ((const Troupe__Runs__Remembers *)ask->message)->since_ms;
	if (ask->shard->shard->committed + MARGIN <= PS_DEDUPE_WINDOW) {
		return true;
	}
	if (!ac_ask_is_loaded(ask, &edge_load)) {
		return false;
	}
	if (since_ms < SKEW_MS || ask->trigger_ms >= since_ms - SKEW_MS) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_REFUSED,
			"it may have taken effect so long ago that shard %u would not recognize a "
			"repeat",
			ask->shard->index);
	}
	return true;
}

void ac_command_ask_remembers(struct ac_runs *runs, struct ac_request **slot,
	const struct pr_call *in, uint64_t since_ms, ac_request_done *done, void *owner)
{
	uint8_t at[PS_PID_MAX];
	const struct rt_bytes pid = ac_call_pid(&(struct ac_call){.in = *in}, at);
	Troupe__Runs__Remembers remembers = TROUPE__RUNS__REMEMBERS__INIT;
	remembers.since_ms = since_ms;
	ac_runs_request(runs, slot,
		runs->port->shard_of(rt_hash(pid.data, pid.size), runs->options.shard_count),
		&remembers.base, done, owner);
}

static void command_confirmed(void *owner, const struct ac_call *call)
{
	struct ac_op *op = owner;
	const struct ac_run *run = op->run;
	op->is_remembered = call->out.code == TROUPE__CODE__CODE_OK;
	if (op->is_remembered) {
		ac_run_wake(op->run);
		return;
	}
	char label[AC_RUN_LABEL];
	char *text = rt_text_format(
		"%.*s; look at the entity's events, and then send it with `troupe process "
		"continue %s`, or end the run with `troupe process skip %s`",
		RT_BYTES_ARG(call->out.error), ac_run_label(run, label), label);
	struct ac_call failed = {.out = call->out};
	failed.out.error =
		call->out.code == TROUPE__CODE__CODE_REFUSED ? rt_bytes_str(text) : call->out.error;
	ac_op_failed(op, &failed);
	free(text);
}

/* Returns true if the command may be sent again, because its target entity would recognize a
 * duplicate. If that is in doubt, returns false and asks the target's shard whether it still
 * remembers command ids that old, unless such a request is in flight or is backing off. */
static bool command_may_repeat(struct ac_op *op)
{
	struct ac_runs *runs = ac_run_engine(op->run);
	const Troupe__Rows__Op *row = &op->row;
	if (op->doubt_ms == 0 || op->is_remembered || op->run->head.continued ||
		ac_runs_time(runs)->wall_ms < op->doubt_ms + DOUBT_MS) {
		return true;
	}
	if (op->request != NULL || !ac_run_is_after(op->run, op->retry_ms)) {
		return false;
	}
	struct ac_call target = {.in = {.kind = TROUPE__KIND__KIND_COMMAND,
					 .type = rt_bytes_str(row->type),
					 .id = ac_bytes(row->id),
					 .name = rt_bytes_str(row->name)}};
	struct pr_parts parts;
	struct rt_errinfo info;
	if (pr_together_is_call(&target.in) &&
		pr_parts_read(ac_bytes(row->payload), 1, &parts, &info) == RT_OK) {
		target.in = pr_part_call(&parts.at[0]);
	}
	if (!ac_type_name_is_good(target.in.type) || !ac_id_is_good(target.in.id)) {
		return true; /* The target is invalid, so the command never reached an entity. */
	}
	op->sent_ms = ac_runs_now_ms(runs);
	ac_command_ask_remembers(
		runs, &op->request, &target.in, op->doubt_ms, command_confirmed, op);
	return false;
}

/* Gives the command's id to a worker with an older SDK, which sends commands itself (relay.h). The
 * worker then sends the command even if it has been sent before. So the id is withheld until the
 * target entity's shard confirms that it would deduplicate a repeat. */
static void command_hand_out(struct ac_op *op)
{
	const struct ac_run *run = op->run;
	Troupe__Runs__ToWorker message = TROUPE__RUNS__TO_WORKER__INIT;
	uint8_t id[AC_RUN_COMMAND_ID];
	op->doubt_ms = op->row.time_ms;
	if (!command_may_repeat(op)) {
		return;
	}
	ac_command_id(run, op->row.slot, id);
	message.kind = AC_TELL(ATTEMPT);
	message.run = run->ticket;
	message.op = op->number;
	message.key = (ProtobufCBinaryData){sizeof(id), id};
	ac_run_session_tell(run->session, &message);
	op->attempted = true;
	op->failures = 0;
	op->failing_ms = 0;
	ac_runs_keep_text(&op->note, (struct rt_bytes){0});
}

void ac_command_run(struct ac_op *op)
{
	struct ac_run *run = op->run;
	if (!ac_op_is_durable(op)) {
		return;
	}
	if (op->claimed && !op->attempted && run->session->is_relayed) {
		command_hand_out(op);
	}
	if (ac_op_is_pending(op) && op->request == NULL &&
		(!op->row.by_worker || run->is_finishing) && run->page.size > 0 &&
		ac_run_is_after(run, op->retry_ms)) {
		op->sent_ms = ac_runs_now_ms(ac_run_engine(run));
		if (op->row.by_worker || command_may_repeat(op)) {
			/* If the worker has already sent the command itself, sending it again only
			 * looks up its result. */
			ac_command_send(op, command_answered);
		}
	}
	op->is_remembered = false;
}
