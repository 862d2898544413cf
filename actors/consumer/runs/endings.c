/* endings.c - ends a run: when its function has returned, or an operator skips it. Decides how long
 * the run is kept. */
#include "actors/consumer/runs/runs_core.h"
#include "proto/utf8.h"

#define CHECKPOINT_MS 200u
#define FAILURE_KEEP  7u /* multiple of AC_RUN_KEEP_MS for a run that did not succeed */
#define KEEP_MAX_MS   (3650 * AC_RUN_KEEP_MS)
#define RESULT_MAX    (128u * 1024u)

static void run_abandon_ops(struct ac_run *run, bool keeps_commands)
{
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (ac_op_is_pending(op) &&
			!(keeps_commands && op->row.kind == AC_OP(COMMAND) && op->claimed)) {
			ac_op_settle(op, AC_OUTCOME(ABANDONED));
		}
	}
}

/* Returns true if the run has halted under the newest release of the worker's code, and an older
 * release has just returned without any operation. The older release may not know the event at all,
 * so the run must not end: the newest release's work would be lost. */
static bool run_was_ignored(const struct ac_run *run)
{
	const struct ac_manager *manager = run->partition->manager;
	return run->head.failures > 0 && !run->head.differs && run->claim_count == 0 &&
	       manager->owner_count > 0 &&
	       ac_run_session_is_newer(manager->owners[0], run->session);
}

void ac_run_finish(struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	ac_replay_admit(run);
	if (run->session == NULL || !ac_replay_may_end(run) || !ac_redo_may_end(run)) {
		return;
	}
	if (run_was_ignored(run)) {
		run->newest_only = true;
		ac_run_detach(run);
		ac_run_back_off(run);
		return;
	}
	if (message->payload.len > RESULT_MAX || (uint32_t)message->ending > AC_ENDING(CANCELLED) ||
		!pr_utf8_valid(ac_bytes(message->payload))) {
		ac_run_halt(run, false, "its result must be JSON of at most %u bytes, and has %zu",
			RESULT_MAX, message->payload.len);
		return;
	}
	ac_run_recover(run);
	run->head.ending = message->ending;
	run->keep_ms = message->duration_ms < KEEP_MAX_MS ? message->duration_ms : KEEP_MAX_MS;
	ac_runs_keep_text(&run->head.error, rt_bytes_str(message->error));
	ac_runs_keep_bytes(&run->head.result, ac_bytes(message->payload));
	ac_run_add_bytes(run, message->payload.len);
	run_abandon_ops(run, true);
	run->is_finishing = true;
	ac_run_detach(run);
}

/* Returns how long to keep the ended run's row, or 0 to delete it now. Most successful runs without
 * a result need no row: if an event is younger than the shortest time for which rows are kept and
 * has no row, a client concludes that its run succeeded. The event of a run that took long is too
 * old for that conclusion, so the row of such a run is kept. */
static uint64_t run_keep_ms(struct ac_run *run, uint64_t time_ms)
{
	Troupe__Rows__Checkpoint *checkpoint = &run->partition->checkpoint;
	const bool is_done = run->head.ending == AC_ENDING(DONE);
	const uint64_t keep_ms = run->keep_ms != 0 ? run->keep_ms
				 : is_done         ? AC_RUN_KEEP_MS
						   : FAILURE_KEEP * AC_RUN_KEEP_MS;
	if (keep_ms < ac_partition_keep_ms(run->partition)) {
		checkpoint->keep_ms = keep_ms;
		run->partition->is_changed = true;
	}
	const bool took_long =
		run->head.released ||
		(!run->has_no_handler && run->head.started_ms != 0 &&
			time_ms > run->head.started_ms + ac_partition_keep_ms(run->partition) / 2);
	return !is_done || run->head.result.len > 0 || took_long ? keep_ms : 0;
}

void ac_run_end(struct ac_run *run, Troupe__Runs__Ending ending)
{
	struct ac_partition *partition = run->partition;
	const uint64_t time_ms = ac_runs_time(ac_run_engine(run))->wall_ms;
	run_abandon_ops(run, false);
	ac_run_evict(run, "");
	ac_adoption_drop(run);
	ac_run_unready(run);
	if (run->head.failures > 0) {
		ac_run_recover(run);
	}
	run->head.state = AC_STATE(ENDED);
	run->head.redo = run->head.held = run->head.had_ended = false;
	run->head.ending = ending;
	run->head.ended_ms = time_ms;
	const uint64_t keep_ms = run_keep_ms(run, time_ms);
	run->head.expires_ms = keep_ms != 0 ? time_ms + keep_ms : 0;
	run->is_finishing = run->needs_function = false;
	partition->manager->done++;
	if (keep_ms != 0 || run->stored != AC_RUN_QUEUE_NONE) {
		ac_run_changed(run, false);
	} else {
		ac_partition_flush_in(partition, CHECKPOINT_MS);
	}
	ac_partition_release(run);
	ac_run_wake(run);
}

/* Ends the run as skipped, and clears its operations, error and result. The run thus keeps no user
 * data, so an erasure need not wait for its row to expire. */
void ac_run_skip(struct ac_run *run)
{
	if (!ac_run_has_ended(run)) {
		ac_run_end(run, AC_ENDING(SKIPPED));
	}
	for (uint32_t i = 0; i < run->op_count; i++) {
		/* Do not remove a wait's watch (watches.c), but let it expire. If the skip is never
		 * committed, the run goes on waiting, and only that watch can wake it. */
		run->ops[i]->row.watching = run->ops[i]->has_watch = false;
		run->ops[i]->gate = 0;
		ac_op_clean_up(run->ops[i]);
	}
	ac_run_free_ops(run);
	run->head.ending = AC_ENDING(SKIPPED);
	ac_runs_keep_text(&run->head.error, (struct rt_bytes){0});
	ac_runs_keep_bytes(&run->head.result, (struct rt_bytes){0});
	ac_run_changed(run, true);
}
