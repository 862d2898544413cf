/* Shards in which a process manager has halted at an event, and events that it is to skip. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/process/runner_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

bool ac_process_is_skipped(struct ac_process_runner *runner,
	const struct ac_projection_event *event, const struct rt_errinfo *info)
{
	for (size_t i = 0; runner->heard != NULL && i < runner->heard->n_skipped; i++) {
		const Troupe__Process__Skipped *skip = runner->heard->skipped[i];
		if (skip->shard == event->shard && skip->offset == event->offset) {
			rt_log(RT_LOG_WARN, "process", "%s skips %" PRIu32 ":%" PRIu64 ": %s",
				runner->deeds.process->name, event->shard, event->offset,
				info->text);
			return true;
		}
	}
	return false;
}

void ac_process_halt(struct ac_process_runner *runner, const struct ac_projection_event *event,
	const struct rt_errinfo *info)
{
	struct ac_place *place = &runner->places[event->shard];
	const char *name = runner->deeds.process->name;
	if (place->standing == AC_PLACE_HALTED) {
		return; /* It has halted at an earlier event. */
	}
	place->standing = AC_PLACE_HALTED;
	place->halted = event->offset;
	place->why = RT_MUST(strdup(info->text));
	runner->halted++;
	runner->hear_ms = ac_process_now_ms(runner);
	rt_log(RT_LOG_ERROR, "process",
		"%s stops at %" PRIu32 ":%" PRIu64 ": %s; troupe process skip %s %" PRIu32
		":%" PRIu64 " leaves that event out",
		name, event->shard, event->offset, info->text, name, event->shard, event->offset);
}

void ac_process_go_on(struct ac_process_runner *runner, struct ac_place *place)
{
	if (place->standing == AC_PLACE_HALTED) {
		runner->halted--;
		free(place->why);
		place->why = NULL;
	}
}

void ac_process_learn_skips(struct ac_process_runner *runner, Troupe__Process__Progress *progress)
{
	troupe__process__progress__free_unpacked(runner->heard, NULL);
	runner->heard = progress;
	for (size_t i = 0; i < progress->n_skipped; i++) {
		const Troupe__Process__Skipped *skip = progress->skipped[i];
		if (skip->shard < runner->options.shard_count &&
			runner->places[skip->shard].standing == AC_PLACE_HALTED &&
			runner->places[skip->shard].halted == skip->offset) {
			/* It begins anew, as if this worker had just begun to lead the shard. */
			struct ac_place *place = &runner->places[skip->shard];
			ac_process_go_on(runner, place);
			ac_process_drop_all(runner, place);
			place->standing = AC_PLACE_ASKING;
			place->poll = NULL;
		}
	}
}
