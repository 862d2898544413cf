/* sweep_job.c - the memory of a job, and its calls to the leaders of the shards. */
#include "sharding/services/sweep_job.h"

#include <stdio.h>

#include "actors/access/access.h"
#include "actors/call/operations.h"
#include "actors/system/stored_state.h"
#include "proto/validate.h"
#include "sharding/region/log_calls.h"

struct sh_sweep_job *sh_sweep_job_new(struct sh_sweeps *sweeps, struct ac_call *call)
{
	struct sh_sweep_job *job = RT_MUST(malloc(sizeof(*job)));
	*job = (struct sh_sweep_job){
		.sweeps = sweeps, .call = call, .start = TROUPE__SWEEPS__START__INIT};
	rt_arena_init(&job->arena, 0, 0);
	return job;
}

void sh_sweep_job_free(struct sh_sweep_job *job)
{
	ac_request_cancel(&job->request);
	if (job->retries > 0) {
		rt_timer_stop(job->sweeps->port.thread, &job->retry);
	}
	for (uint32_t i = 0; i < job->part_count; i++) {
		ac_request_cancel(&job->parts[i].request);
	}
	if (job->call != NULL) {
		sh_node_answered(job->sweeps->node, job->call);
	} else {
		*job->slot = NULL;
	}
	troupe__sweeps__start__free_unpacked(job->given, NULL);
	free(job->start.processes);
	free(job->start.scheduled);
	rt_arena_done(&job->arena);
	free(job);
}

void sh_sweep_job_fail(struct sh_sweep_job *job, const struct ac_call *failed)
{
	if (job->call != NULL) {
		ac_call_fail_retry(job->call,
			failed->out.code != TROUPE__CODE__CODE_OK ? failed->out.code
								  : TROUPE__CODE__CODE_INTERNAL,
			failed->out.retry_after_ms, "cannot call %.*s/%.*s: %.*s",
			RT_BYTES_ARG(failed->in.type), RT_BYTES_ARG(failed->in.id),
			RT_BYTES_ARG(failed->out.error));
	}
	sh_sweep_job_free(job);
}

void *sh_sweep_job_alloc(struct sh_sweep_job *job, size_t size)
{
	return memset(RT_MUST(rt_arena_alloc(&job->arena, size + 1)), 0, size);
}

char *sh_sweep_job_copy(struct sh_sweep_job *job, struct rt_bytes text)
{
	return RT_MUST(rt_arena_copy(&job->arena, text.data, text.size));
}

void *sh_sweep_job_unpack(struct sh_sweep_job *job, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes packed)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &job->arena};
	return pr_validate_unpack_large(descriptor, &allocator, packed);
}

void *sh_sweep_job_unpack_reply(struct sh_sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor)
{
	const bool ok = call->out.code == TROUPE__CODE__CODE_OK;
	return ok ? sh_sweep_job_unpack(job, descriptor, call->out.payload) : NULL;
}

void *sh_sweep_job_state(struct sh_sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor)
{
	const bool known = call->out.code == TROUPE__CODE__CODE_OK ||
			   call->out.code == TROUPE__CODE__CODE_NOT_FOUND;
	void *state = known ? sh_sweep_job_unpack(job, descriptor, call->out.payload) : NULL;
	if (state == NULL) {
		sh_sweep_job_fail(job, call);
	}
	return state;
}

static void sweep_job_table_answered(void *owner, const struct ac_call *call)
{
	struct sh_sweep_job *job = owner;
	if (call->in.kind == TROUPE__KIND__KIND_QUERY) {
		const Troupe__Consumer__Table *table =
			sh_sweep_job_state(job, call, &troupe__consumer__table__descriptor);
		if (table == NULL) {
			return;
		}
		job->table = table;
	} else if (call->out.code != TROUPE__CODE__CODE_OK) {
		sh_sweep_job_fail(job, call);
		return;
	}
	job->then(job);
}

void sh_sweep_job_call_table(struct sh_sweep_job *job, const char *id,
	const Troupe__Consumer__Row *row, void (*then)(struct sh_sweep_job *job))
{
	job->then = then;
	ac_request_table(&job->sweeps->port, &job->request, id, row != NULL ? &row->base : NULL,
		sweep_job_table_answered, job);
}

void sh_sweep_job_reply(struct sh_sweep_job *job, const ProtobufCMessage *message)
{
	struct ac_call *call = job->call;
	struct pr_buffer text = {0};
	struct rt_errinfo info = {0};
	ac_call_reply(call, message);
	if (!call->in.json) {
		/* The protobuf response needs no conversion. */
	} else if (pr_json_print(message->descriptor, call->out.payload, &text, &info) == RT_OK) {
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	} else {
		pr_buffer_clear(&text);
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "%s", info.text);
	}
	sh_sweep_job_free(job);
}

/* ---- the shards ---- */

static void sweep_job_end(struct sh_sweep_job *job)
{
	Troupe__Sweeps__Report report = TROUPE__SWEEPS__REPORT__INIT;
	bool ended = true;
	report.shards = sh_sweep_job_alloc(job, job->part_count * sizeof(Troupe__Sweeps__Shard *));
	for (struct sh_sweep_part *part = job->parts; part < job->parts + job->part_count; part++) {
		Troupe__Sweeps__Shard *shard = part->report != NULL ? part->report : &part->missed;
		report.shards[report.n_shards++] = shard;
		if (job->progress != NULL && ac_sweep_has_ended(shard, job->start.id)) {
			job->progress->has_ended[part - job->parts] = true;
			job->progress->is_incomplete = job->progress->is_incomplete ||
						       shard->counts == NULL ||
						       shard->counts->spared > 0;
		}
		ended = ended && job->progress != NULL &&
			job->progress->has_ended[part - job->parts];
	}
	if (job->call != NULL) {
		sh_sweep_job_reply(job, &report.base);
	} else {
		job->reported(job, ended);
	}
}

static void sweep_part_answered(void *owner, const struct ac_call *call)
{
	static char unavailable[] = "unavailable", failed[] = "failed";
	static char too_old[] = "its leader could misread the markers of personal fields; upgrade "
				"that node to 0.23.0 or later";
	struct sh_sweep_part *part = owner;
	part->report =
		sh_sweep_job_unpack_reply(part->job, call, &troupe__sweeps__shard__descriptor);
	part->missed.state = unavailable;
	part->missed.error = sh_sweep_job_copy(part->job, call->out.error);
	if (part->job->has_exact_marks && call->out.code == TROUPE__CODE__CODE_BAD_REQUEST) {
		part->missed.id = part->job->start.id;
		part->missed.state = failed;
		part->missed.error = too_old;
	}
	if (--part->job->parts_left == 0) {
		sweep_job_end(part->job);
	}
}

/* Starts the sweep of the meta group. ac_stored_kinds says which of its entities restate their
 * state in a Carry command, so that their older events expire. The audit log is swept by the
 * operator's retention rule for it, if there is one. */
static void sweep_job_ask_meta_group(
	struct sh_sweep_job *job, struct sh_sweep_part *part, struct pr_call in)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	size_t count = 0;
	while (ac_stored_kinds[count].place == AC_PLACE_META_GROUP) {
		count++;
	}
	start.id = job->start.id;
	start.rules = sh_sweep_job_alloc(job, (count + job->start.n_rules) * sizeof(void *));
	for (const struct ac_stored_kind *kind = ac_stored_kinds; kind < ac_stored_kinds + count;
		kind++) {
		Troupe__Sweeps__Rule *rule = sh_sweep_job_alloc(job, sizeof(*rule));
		troupe__sweeps__rule__init(rule);
		rule->type = sh_sweep_job_copy(job, ac_stored_type_of(kind));
		rule->keep_ms = AC_META_KEEP_MS;
		rule->carry = sh_sweep_job_copy(job, rt_bytes_str(AC_META_CARRY));
		start.rules[start.n_rules] = rule;
		start.n_rules += kind->sweep == AC_SWEEP_COMPACTS;
	}
	for (size_t i = 0; i < job->start.n_rules; i++) {
		start.rules[start.n_rules] = job->start.rules[i];
		start.n_rules += strcmp(job->start.rules[i]->type, AC_AUDIT_LOG_TYPE) == 0;
	}
	in.id = rt_bytes_str(SH_LOG_META);
	in.by = rt_bytes_str(AC_RETENTION_BY);
	in.payload = pr_pack(&start.base);
	ac_request_send(&job->sweeps->port, &part->request, &in, sweep_part_answered, part);
	rt_bytes_free(in.payload);
}

void sh_sweep_job_ask_shards(struct sh_sweep_job *job)
{
	const bool starts = job->call == NULL || job->call->operation != AC_OP_SWEEPS_STATUS;
	struct pr_call in = {.kind = starts ? TROUPE__KIND__KIND_COMMAND : TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_SWEEPS_TYPE),
		.name = rt_bytes_str(!starts                ? "Status"
				     : job->has_exact_marks ? "Rewrite"
							    : "Start"),
		.payload = pr_pack(&job->start.base),
		.trace.maker = PR_TRACE_NODE};
	const uint32_t count = job->start.n_shards > 0 ? (uint32_t)job->start.n_shards
						       : job->sweeps->node->shard_count;
	job->part_count = job->parts_left = count + job->has_meta_group;
	job->parts = sh_sweep_job_alloc(job, job->part_count * sizeof(*job->parts));
	if (job->progress != NULL && job->progress->id != job->start.id) {
		*job->progress = (struct sh_sweep_progress){.id = job->start.id};
	}
	for (uint32_t i = 0; i < job->part_count; i++) {
		struct sh_sweep_part *part = &job->parts[i];
		char id[12];
		part->job = job;
		troupe__sweeps__shard__init(&part->missed);
		if (job->progress != NULL && job->progress->has_ended[i]) {
			job->parts_left--;
			continue;
		}
		if (i == count) {
			sweep_job_ask_meta_group(job, part, in);
			continue;
		}
		part->missed.shard = job->start.n_shards > 0 ? job->start.shards[i] : i;
		snprintf(id, sizeof(id), "%u", part->missed.shard);
		in.id = rt_bytes_str(id);
		ac_request_send(&job->sweeps->port, &part->request, &in, sweep_part_answered, part);
	}
	rt_bytes_free(in.payload);
	if (job->parts_left == 0) {
		sweep_job_end(job);
	}
}
