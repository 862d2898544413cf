/* runner_halt.c - halts a process manager in a shard at an event that fails, and skips events at an
 * operator's request. */
#include <inttypes.h>
#include <string.h>

#include "actors/consumer/process/runner_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

bool ac_process_is_skipped(struct ac_process_runner *runner,
	const struct ac_projection_event *event, const struct rt_errinfo *info)
{
	const Troupe__Process__Progress *progress = runner->jobs.progress;
	if (progress == NULL || !ac_progress_skips(progress, event->shard, event->offset)) {
		return false;
	}
	rt_log(RT_LOG_WARN, "process", "%s skips %" PRIu32 ":%" PRIu64 ": %s",
		runner->jobs.process->name, event->shard, event->offset, info->text);
	return true;
}

void ac_process_halt(struct ac_process_runner *runner, const struct ac_projection_event *event,
	const struct rt_errinfo *info)
{
	struct ac_shard_cursor *cursor = &runner->cursors[event->shard];
	const char *name = runner->jobs.process->name;
	if (cursor->state == AC_CURSOR_HALTED) {
		return; /* The shard has already halted at an earlier event. */
	}
	cursor->state = AC_CURSOR_HALTED;
	cursor->halted = event->offset;
	cursor->why = RT_MUST(strdup(info->text));
	runner->halted++;
	runner->reload_ms = ac_process_now_ms(runner);
	rt_log(RT_LOG_ERROR, "process",
		"%s stops at %" PRIu32 ":%" PRIu64 ": %s; troupe process skip %s %" PRIu32
		":%" PRIu64 " leaves that event out",
		name, event->shard, event->offset, info->text, name, event->shard, event->offset);
}

void ac_process_restart_skipped(struct ac_process_runner *runner)
{
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (cursor->state == AC_CURSOR_HALTED &&
			ac_progress_skips(runner->jobs.progress, i, cursor->halted)) {
			ac_process_runner_leave(runner, i);
			ac_process_runner_lead(runner, i, cursor->head);
		}
	}
}
