/* job.c - runs a process manager's react and outcome functions, and implements troupe_order. */
#include "actors/consumer/process/job.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/content_hash.h"
#include "actors/call/copy_command.h"
#include "actors/call/timer_calls.h"
#include "actors/module/crash_blame.h"
#include "actors/module/parts.h"
#include "actors/module/plans.h"
#include "actors/system/progress.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

/* Collects the commands of one run of react or outcome. */
struct troupe_orders {
	struct ac_jobs *jobs;
	const struct ac_projection_event *event;
	struct ac_job *job; /* NULL until the first command */
	const char *defect;
};

void ac_jobs_init(struct ac_jobs *jobs, const struct troupe_process *process,
	const struct ac_registry *registry, void (*answered)(struct ac_call *call))
{
	*jobs = (struct ac_jobs){
		.process = process, .key = ac_process_key(process->name), .answered = answered};
	ac_codec_init(&jobs->codec, registry);
}

void ac_jobs_done(struct ac_jobs *jobs)
{
	ac_codec_done(&jobs->codec);
	troupe__process__progress__free_unpacked(jobs->progress, NULL);
}

/* ---- copying an event ---- */
static size_t text_size(const char *text)
{
	return strlen(text) + 1;
}

static const char *put_text(uint8_t **at, const char *text)
{
	return (const char *)rt_bytes_append(at, rt_bytes_of(text, text_size(text))).data;
}

struct ac_job *ac_job_new(const struct ac_projection_event *event)
{
	size_t tags = event->tag_count * sizeof(char *);
	const char *by = event->by != NULL ? event->by : "";
	const char *metadata = event->metadata != NULL ? event->metadata : "";
	const char *together = event->together != NULL ? event->together : "";
	size_t size = tags + text_size(by) + text_size(together) + text_size(metadata) +
		      text_size(event->type) + text_size(event->id) + text_size(event->manifest) +
		      event->payload.size + event->command_id.size;
	for (size_t i = 0; i < event->tag_count; i++) {
		size += text_size(event->tags[i]);
	}
	struct ac_job *job = RT_MUST(calloc(1, sizeof(*job) + size));
	uint8_t *at = (uint8_t *)(job->tags + event->tag_count);
	job->event = *event;
	job->event.type = put_text(&at, event->type);
	job->event.id = put_text(&at, event->id);
	job->event.manifest = put_text(&at, event->manifest);
	job->event.depends_on = "";
	job->event.by = put_text(&at, by);
	job->event.metadata = put_text(&at, metadata);
	job->event.together = put_text(&at, together);
	job->event.traceparent = "";
	job->trace.maker = PR_TRACE_PROCESS;
	if (event->traceparent != NULL && event->traceparent[0] != '\0') {
		(void)pr_trace_read(rt_bytes_str(event->traceparent), &job->trace);
	}
	job->event.payload = rt_bytes_append(&at, event->payload);
	job->event.command_id = rt_bytes_append(&at, event->command_id);
	for (size_t i = 0; i < event->tag_count; i++) {
		job->tags[i] = put_text(&at, event->tags[i]);
	}
	job->event.tags = job->tags;
	job->orders_end = &job->orders;
	return job;
}

static void job_free_command(struct ac_job_command *cmd)
{
	cmd->home->open--;
	ac_call_clear(&cmd->call);
	free(cmd);
}

void ac_job_free(struct ac_job *job)
{
	for (struct ac_job_command *cmd = job->orders, *next; cmd != NULL; cmd = next) {
		next = cmd->next;
		job_free_command(cmd);
	}
	free(job);
}

/* ---- commands ---- */
void ac_job_command_id(const struct ac_process_step *event, uint32_t number, uint32_t history,
	uint8_t out[AC_JOB_COMMAND_ID_BYTES])
{
	uint8_t offset[8];
	ps_put_u64(offset, event->offset);
	ps_put_u16(ps_put_u32(out, event->key), event->shard);
	memcpy(out + 6, offset + 2, 6);
	ps_put_u16(out + 12, event->index);
	out[14] = (uint8_t)number;
	out[15] = (uint8_t)(number >> 8 | history << 2);
}

uint32_t ac_job_command_number(struct rt_bytes command_id)
{
	return command_id.data[14] | (command_id.data[15] & 3u) << 8;
}

struct ac_process_step ac_job_command_trigger(struct rt_bytes command_id)
{
	const uint8_t *id = command_id.data;
	return (struct ac_process_step){.offset = ps_get_u64(id + 4) & ((UINT64_C(1) << 48) - 1),
		.shard = ps_get_u16(id + 4),
		.index = ps_get_u16(id + 12),
		.key = ps_get_u32(id)};
}

struct ac_process_step ac_stored_row_trigger(const struct ac_stored_row *row, uint32_t shard)
{
	return (struct ac_process_step){.offset = row->name.offset,
		.shard = shard,
		.index = row->name.index,
		.key = ac_run_process_key(row->name.process)};
}

uint32_t ac_job_command_history(struct rt_bytes command_id)
{
	return command_id.data[15] >> 2;
}

bool ac_job_command_has_bad_target(const struct pr_call *cmd)
{
	struct pr_parts parts;
	struct rt_errinfo info = {0};
	return pr_together_is_call(cmd) ? ac_parts_check(cmd->payload, &parts, &info) == RT_E_INVAL
					: !ac_id_is_good(cmd->id);
}

bool ac_job_command_is_decided(const struct pr_call *cmd, uint32_t code)
{
	return code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_REFUSED ||
	       (code == TROUPE__CODE__CODE_BAD_REQUEST && ac_job_command_has_bad_target(cmd));
}

static void job_make_id(const struct ac_jobs *jobs, const struct ac_job *job, uint8_t *out)
{
	const struct ac_process_step event = {.offset = job->event.offset,
		.shard = job->event.shard,
		.index = job->event.index,
		.key = jobs->key};
	ac_job_command_id(&event, job->count,
		ac_progress_forks_before(jobs->progress, event.shard, event.offset), out);
}

bool ac_job_command_parse_id(
	struct rt_bytes command_id, struct rt_bytes depends_on, struct ac_process_step *out)
{
	char cause[AC_JOB_CAUSE_CHARS];
	if (command_id.size != AC_JOB_COMMAND_ID_BYTES || depends_on.size == 0) {
		return false;
	}
	*out = ac_job_command_trigger(command_id);
	snprintf(cause, sizeof(cause), "%" PRIu32 ":%" PRIu64, out->shard, out->offset);
	return rt_bytes_is(depends_on, cause);
}

static const char *job_check(const struct troupe_orders *orders, const char *type, const char *id,
	const char *command, const void *message)
{
	if (type == NULL || id == NULL || command == NULL || message == NULL) {
		return "a process manager's command must have a type, id, name and message";
	}
	return orders->job != NULL && orders->job->count == AC_JOB_COMMANDS_MAX
		       ? "more than 1000 commands for one event"
		       : NULL;
}

/* Adds a command to the job. Returns the space for its payload of `payload` bytes. */
static uint8_t *job_add_command(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const char *command, size_t payload)
{
	if (orders->job == NULL) {
		orders->job = ac_job_new(orders->event);
	}
	struct ac_job *job = orders->job;
	size_t names = strlen(type) + strlen(id) + strlen(command);
	struct ac_job_command *cmd = RT_MUST(calloc(1, sizeof(*cmd) + names + payload));
	uint8_t *at = cmd->bytes;
	job_make_id(orders->jobs, job, cmd->id);
	int cause = snprintf(cmd->cause, sizeof(cmd->cause), "%" PRIu32 ":%" PRIu64,
		job->event.shard, job->event.offset);
	cmd->home = orders->jobs;
	cmd->home->open++;
	cmd->job = job;
	cmd->tag = tag;
	cmd->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_append(&at, rt_bytes_str(type)),
		.id = rt_bytes_append(&at, rt_bytes_str(id)),
		.name = rt_bytes_append(&at, rt_bytes_str(command)),
		.payload = rt_bytes_of(cmd->bytes + names, payload),
		.command_id = rt_bytes_of(cmd->id, sizeof(cmd->id)),
		.depends_on = rt_bytes_of((const uint8_t *)cmd->cause, (size_t)cause),
		.by = rt_bytes_str(job->event.by),
		.metadata = rt_bytes_str(job->event.metadata),
		.trace = job->trace,
		.settled = true,
		/* A fixed content hash, because after a deploy a retry may have another payload. */
		.content = AC_CONTENT_GIVEN};
	cmd->call.done = orders->jobs->answered;
	job->count++;
	*job->orders_end = cmd;
	job->orders_end = &cmd->next;
	return cmd->bytes + names;
}

/* NOLINTNEXTLINE(readability-function-size): the contract's shape */
void troupe_order(struct troupe_orders *orders, uint32_t tag, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message)
{
	const char *wrong = job_check(orders, type, id, command, message);
	if (wrong != NULL) {
		orders->defect = wrong;
		return;
	}
	size_t size = protobuf_c_message_get_packed_size(message);
	protobuf_c_message_pack(message, job_add_command(orders, tag, type, id, command, size));
}

void troupe_order_together(
	struct troupe_orders *orders, uint32_t tag, const struct troupe_part *parts, size_t count)
{
	const char *wrong = ac_parts_defect(parts, count) != NULL
				    ? "troupe_order_together needs 2 to 8 parts, each with a type, "
				      "id and command"
				    : job_check(orders, "", "", PR_TOGETHER_COMMAND, parts);
	if (wrong != NULL) {
		orders->defect = wrong;
		return;
	}
	const struct rt_bytes packed = ac_parts_pack(parts, count);
	const struct pr_call first = ac_parts_first(packed);
	/* The buffers hold one byte more than the limit, plus the NUL, so that a name that snprintf
	 * truncates is still rejected as too long. */
	char type[PR_TYPE_MAX + 2], id[PR_ID_MAX + 2];
	snprintf(type, sizeof(type), "%.*s", RT_BYTES_ARG(first.type));
	snprintf(id, sizeof(id), "%.*s", RT_BYTES_ARG(first.id));
	rt_bytes_put(
		job_add_command(orders, tag, type, id, PR_TOGETHER_COMMAND, packed.size), packed);
	rt_bytes_free(packed);
}

void troupe_order_effect(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const struct troupe_effect *effect)
{
	const char *wrong = job_check(orders, type, id, AC_EFFECT_COMMAND, effect);
	if (wrong != NULL) {
		orders->defect = wrong;
		return;
	}
	struct rt_bytes packed = ac_effect_pack(effect, NULL);
	rt_bytes_put(
		job_add_command(orders, tag, type, id, AC_EFFECT_COMMAND, packed.size), packed);
	rt_bytes_free(packed);
}

/* ---- calling react and outcome ---- */
static rt_err view_of(struct ac_jobs *jobs, const struct ac_projection_event *event,
	uint32_t outcome, struct troupe_view_event *out, struct rt_errinfo *info)
{
	const struct ac_process_step step = {
		event->offset, event->shard, event->index, jobs->key, outcome};
	const char *why = jobs->forbid != NULL ? jobs->forbid(&step) : NULL;
	rt_err err = why != NULL ? rt_errinfo_set(info, RT_E_INVAL, "%s", why)
				 : ac_projection_event_read(&jobs->codec, event, out, info);
	if (err == RT_OK) {
		return RT_OK;
	}
	rt_arena_reset(&jobs->codec.arena);
	return rt_errinfo_wrap(
		info, err, "%s/%s event %" PRIu64, event->type, event->id, event->seq);
}

static rt_err job_blame(struct ac_jobs *jobs, const char *what,
	const struct troupe_view_event *event, struct rt_errinfo *info)
{
	rt_err err = ac_blame_event(what, jobs->process->name, event, info);
	if (err != RT_OK) {
		rt_arena_reset(&jobs->codec.arena);
	}
	return err;
}

/* Ends one call of the process manager's function: queues the commands that it requested for
 * sending, or discards them if it misused the API (orders->defect). */
static rt_err end_run(
	struct troupe_orders *orders, struct ac_job_command **first, struct rt_errinfo *info)
{
	struct ac_jobs *jobs = orders->jobs;
	const struct ac_projection_event *event = orders->event;
	rt_arena_reset(&jobs->codec.arena);
	for (struct ac_job_command *cmd = *first, *next; cmd != NULL; cmd = next) {
		next = cmd->next;
		if (orders->defect != NULL) {
			job_free_command(cmd);
			continue;
		}
		ac_calls_add(&jobs->fresh, &cmd->call);
		cmd->job->in_flight++;
	}
	if (orders->defect == NULL) {
		return RT_OK;
	}
	*first = NULL;
	orders->job->orders_end = first;
	return rt_errinfo_set(info, RT_E_INVAL, "%s/%s event %" PRIu64 " (%s): %s", event->type,
		event->id, event->seq, event->manifest, orders->defect);
}

rt_err ac_job_react(struct ac_jobs *jobs, const struct ac_projection_event *event,
	struct ac_job **job, struct rt_errinfo *info)
{
	struct troupe_view_event view;
	struct troupe_orders orders = {.jobs = jobs, .event = event, .job = *job};
	if (event->by != NULL && ac_copy_is_by(rt_bytes_str(event->by))) {
		return RT_OK;
	}
	RT_TRY(view_of(jobs, event, 0, &view, info));
	RT_TRY(job_blame(jobs, "react", &view, info));
	jobs->process->react(&view, &orders);
	rt_crash_leave();
	if (orders.job == NULL && orders.defect != NULL) {
		orders.job = ac_job_new(event);
	}
	*job = orders.job;
	if (orders.job == NULL) {
		rt_arena_reset(&jobs->codec.arena);
		return RT_OK;
	}
	return end_run(&orders, &orders.job->orders, info);
}

/* Decodes a command's reply into the codec's arena. Returns NULL if there is no reply, or this node
 * cannot decode it. */
static const ProtobufCMessage *job_reply_of(
	struct ac_jobs *jobs, const struct pr_call *in, const struct pr_answer *out)
{
	const ProtobufCMessageDescriptor *reply = ac_parts_reply_of(jobs->codec.registry, in);
	/* An empty payload means no reply for a refusal, but an all-default reply for a success. */
	if (reply == NULL || (out->payload.size == 0 && out->code != TROUPE__CODE__CODE_OK)) {
		return NULL;
	}
	return pr_validate_unpack_large(reply, &jobs->codec.allocator, out->payload);
}

/* Fills `parts` from the response to a "$Together" transaction, and completes `outcome`. */
static void job_read_parts(struct ac_jobs *jobs, const struct ac_call *call,
	struct troupe_outcome *outcome, struct troupe_outcome parts[PR_PARTS_MAX])
{
	struct pr_call calls[PR_PARTS_MAX];
	const size_t count = ac_parts_unpack(call->in.payload, calls);
	struct rt_bytes rest = call->out.payload;
	struct pr_answer answer;
	for (size_t i = 0; i < count; i++) {
		parts[i] = (struct troupe_outcome){.tag = outcome->tag, .error = ""};
	}
	outcome->parts = outcome->refused ? NULL : parts;
	outcome->refused_part = outcome->refused ? -1 : 0;
	while (pr_answers_next(&rest, &answer) == 1 && answer.call_id < count) {
		struct troupe_outcome *part = &parts[answer.call_id];
		part->reply = job_reply_of(jobs, &calls[answer.call_id], &answer);
		part->seq = answer.seq;
		if (outcome->refused || answer.call_id == 0) {
			outcome->refused_part = (int)answer.call_id;
			outcome->reply = part->reply;
			outcome->seq = part->seq;
		}
	}
}

static rt_err tell_one(struct ac_jobs *jobs, struct ac_job *job, const struct ac_job_command *cmd,
	struct rt_errinfo *info)
{
	struct troupe_view_event view;
	struct troupe_orders orders = {.jobs = jobs, .event = &job->event, .job = job};
	const struct ac_call *call = &cmd->call;
	struct ac_job_command **first = job->orders_end;
	char why[512];
	if (jobs->process->outcome == NULL) {
		return RT_OK;
	}
	RT_TRY(view_of(jobs, &job->event, job->told + 1, &view, info));
	snprintf(why, sizeof(why), "%.*s", RT_BYTES_ARG(call->out.error));
	struct troupe_outcome parts[PR_PARTS_MAX];
	struct troupe_outcome outcome = {.tag = cmd->tag,
		.refused = call->out.code != TROUPE__CODE__CODE_OK,
		.error = why,
		.reply = job_reply_of(jobs, &call->in, &call->out),
		.seq = call->out.seq};
	if (pr_together_is_call(&call->in)) {
		job_read_parts(jobs, call, &outcome, parts);
	}
	RT_TRY(job_blame(jobs, "outcome", &view, info));
	jobs->process->outcome(&view, &outcome, &orders);
	rt_crash_leave();
	return end_run(&orders, first, info);
}

rt_err ac_job_deliver_outcomes(struct ac_jobs *jobs, struct ac_job *job, struct rt_errinfo *info)
{
	while (job->orders != NULL && job->orders->over) {
		struct ac_job_command *cmd = job->orders;
		RT_TRY(tell_one(jobs, job, cmd, info));
		job->told++;
		job->orders = cmd->next;
		if (job->orders == NULL) {
			job->orders_end = &job->orders;
		}
		job_free_command(cmd);
	}
	return RT_OK;
}
