/* runner_halt.c - halts a process manager in a shard at an event that fails, and skips events at an
 * operator's request. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/process/runner_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

bool ac_process_is_skipped(struct ac_process_runner *runner,
	const struct ac_projection_event *event, const struct rt_errinfo *info)
{
	for (size_t i = 0; runner->progress != NULL && i < runner->progress->n_skipped; i++) {
		const Troupe__Process__Skipped *skip = runner->progress->skipped[i];
		if (skip->shard == event->shard && skip->offset == event->offset) {
			rt_log(RT_LOG_WARN, "process", "%s skips %" PRIu32 ":%" PRIu64 ": %s",
				runner->jobs.process->name, event->shard, event->offset,
				info->text);
			return true;
		}
	}
	return false;
}

void ac_process_halt(struct ac_process_runner *runner, const struct ac_projection_event *event,
	const struct rt_errinfo *info)
{
	struct ac_shard_cursor *cursor = &runner->cursors[event->shard];
	const char *name = runner->jobs.process->name;
	if (cursor->state == AC_CURSOR_HALTED) {
		return; /* It has halted at an earlier event. */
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

void ac_process_clear_halt(struct ac_process_runner *runner, struct ac_shard_cursor *cursor)
{
	if (cursor->state == AC_CURSOR_HALTED) {
		runner->halted--;
		free(cursor->why);
		cursor->why = NULL;
	}
}

void ac_process_learn_skips(struct ac_process_runner *runner, Troupe__Process__Progress *progress)
{
	troupe__process__progress__free_unpacked(runner->progress, NULL);
	runner->progress = progress;
	for (size_t i = 0; i < progress->n_skipped; i++) {
		const Troupe__Process__Skipped *skip = progress->skipped[i];
		if (skip->shard < runner->options.shard_count &&
			runner->cursors[skip->shard].state == AC_CURSOR_HALTED &&
			runner->cursors[skip->shard].halted == skip->offset) {
			/* Restart, as if this thread had just begun to lead the shard. */
			struct ac_shard_cursor *cursor = &runner->cursors[skip->shard];
			ac_process_clear_halt(runner, cursor);
			ac_process_drop_all(runner, cursor);
			cursor->state = AC_CURSOR_LOADING;
			cursor->poll = NULL;
		}
	}
}
