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

static void add_waiting(const struct ac_process_runner *runner, struct pr_buffer *out)
{
	char text[600] = "";
	const struct ac_job_command *cmd = runner->retries;
	while (cmd != NULL && cmd->tries < 3) {
		cmd = cmd->next_retry;
	}
	if (cmd != NULL) {
		ac_process_describe(cmd, text, sizeof(text));
	}
	pr_json_text(out, PR_FIELD(triesAgain), text);
}

/* Appends the reason why the first halted shard halted, and the offsets of all halted shards. */
static void add_halted(const struct ac_process_runner *runner, struct pr_buffer *out)
{
	char text[600] = "";
	struct pr_buffer at = {0};
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		const struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (cursor->state != AC_CURSOR_HALTED) {
			continue;
		}
		if (text[0] == '\0') {
			snprintf(text, sizeof(text), "shard %" PRIu32 ": %.500s", i, cursor->why);
		}
		pr_buffer_printf(&at, "%s\"%" PRIu32 ":%" PRIu64 "\"", at.size == 0 ? "" : ",", i,
			cursor->halted);
	}
	pr_json_text(out, PR_FIELD(halted), text);
	pr_json_raw(out, PR_FIELD(haltedAt), "[");
	pr_buffer_add(out, at.data, at.size);
	pr_buffer_str(out, "]");
	pr_buffer_clear(&at);
}

void ac_process_runner_status(struct ac_process_runner *runner, struct pr_buffer *out)
{
	uint64_t oldest_ms = UINT64_MAX;
	uint32_t led = 0;
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		const struct ac_shard_cursor *cursor = &runner->cursors[i];
		led += cursor->state != AC_CURSOR_NOT_LEADING;
		const struct ac_job *first = TAILQ_FIRST(&cursor->jobs->list);
		if (first != NULL && first->event.time_ms < oldest_ms) {
			oldest_ms = first->event.time_ms;
		}
	}
	uint64_t wall_ms = rt_clock_wall_ms();
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), runner->jobs.process->name);
	pr_json_uint(out, PR_FIELD(shards), led);
	pr_json_uint(out, PR_FIELD(events), runner->events);
	pr_json_uint(out, PR_FIELD(orders), runner->orders);
	pr_json_uint(out, PR_FIELD(refused), runner->refused);
	pr_json_uint(out, PR_FIELD(underWay), runner->job_queue.count);
	pr_json_uint(out, PR_FIELD(behindMs), wall_ms > oldest_ms ? wall_ms - oldest_ms : 0);
	add_waiting(runner, out);
	add_halted(runner, out);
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
