/* runner_status.c - prints the status and the alerts of a process manager. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/consumer/process/runner_core.h"
#include "proto/status_fields.h"
#include "runtime/base/clock.h"

void ac_process_describe(const struct ac_job_command *cmd, char *out, size_t size)
{
	const struct ac_call *call = &cmd->call;
	snprintf(out, size, "%.*s for %.*s/%.*s, ordered by %s: %.*s", RT_BYTES_ARG(call->in.name),
		RT_BYTES_ARG(call->in.type), RT_BYTES_ARG(call->in.id), cmd->cause,
		RT_BYTES_ARG(call->out.error));
}

void ac_process_status_add_halt(
	struct ac_process_status *status, uint32_t shard, uint64_t offset, const char *why)
{
	if (status->halted[0] == '\0') {
		snprintf(status->halted, sizeof(status->halted), "shard %" PRIu32 ": %.500s", shard,
			why);
	}
	pr_buffer_printf(&status->halted_at, "%s\"%" PRIu32 ":%" PRIu64 "\"",
		status->halted_at.size == 0 ? "" : ",", shard, offset);
}

void ac_process_status_print(struct ac_process_status *status, struct pr_buffer *out)
{
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), status->name);
	pr_json_uint(out, PR_FIELD(shards), status->shards);
	pr_json_uint(out, PR_FIELD(events), status->events);
	pr_json_uint(out, PR_FIELD(orders), status->orders);
	pr_json_uint(out, PR_FIELD(refused), status->refused);
	pr_json_uint(out, PR_FIELD(underWay), status->under_way);
	pr_json_uint(out, PR_FIELD(behindMs), status->now_ms - status->oldest_ms);
	pr_json_text(out, PR_FIELD(triesAgain), status->retrying);
	pr_json_text(out, PR_FIELD(halted), status->halted);
	pr_json_raw(out, PR_FIELD(haltedAt), "[");
	pr_buffer_add(out, status->halted_at.data, status->halted_at.size);
	pr_buffer_str(out, "]");
	pr_buffer_clear(&status->halted_at);
}

void ac_process_runner_status(struct ac_process_runner *runner, struct pr_buffer *out)
{
	struct ac_process_status status = {.name = runner->jobs.process->name,
		.events = runner->events,
		.orders = runner->orders,
		.refused = runner->refused,
		.under_way = runner->job_queue.count};
	status.now_ms = status.oldest_ms = rt_clock_wall_ms();
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		const struct ac_shard_cursor *cursor = &runner->cursors[i];
		const struct ac_job *first = TAILQ_FIRST(&cursor->jobs->list);
		status.shards += cursor->state != AC_CURSOR_NOT_LEADING;
		if (first != NULL && first->event.time_ms < status.oldest_ms) {
			status.oldest_ms = first->event.time_ms;
		}
		if (cursor->state == AC_CURSOR_HALTED) {
			ac_process_status_add_halt(&status, i, cursor->halted, cursor->why);
		}
	}
	const struct ac_job_command *cmd = runner->retries;
	while (cmd != NULL && cmd->tries < 3) {
		cmd = cmd->next_retry;
	}
	if (cmd != NULL) {
		ac_process_describe(cmd, status.retrying, sizeof(status.retrying));
	}
	ac_process_status_print(&status, out);
	pr_buffer_str(out, "}");
}

bool ac_process_runner_add_alerts(
	const struct ac_process_runner *runner, bool first, struct pr_buffer *out)
{
	const char *name = runner->jobs.process->name;
	for (uint32_t i = 0; runner->halted > 0 && i < runner->options.shard_count; i++) {
		const struct ac_shard_cursor *cursor = &runner->cursors[i];
		char text[800];
		if (cursor->state != AC_CURSOR_HALTED) {
			continue;
		}
		snprintf(text, sizeof(text),
			"The process manager %s has stopped in shard %" PRIu32
			": %.500s. Restart the node with fixed code, or skip that event: troupe "
			"process skip %s %" PRIu32 ":%" PRIu64,
			name, i, cursor->why, name, i, cursor->halted);
		pr_buffer_str(out, first ? "" : ",");
		pr_buffer_json_string(out, rt_bytes_str(text));
		first = false;
	}
	return first;
}
