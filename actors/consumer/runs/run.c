/*
 * run.c - the state machine of a run.
 *
 *   queued --> running   when no earlier run of its entity blocks it
 *   running --> ended    when its function has returned, and all its commands have responses
 *
 * A running run is in a worker only while its function has something to do, or soon will. Each time
 * the run returns to a worker, the function is replayed from its start (replay.c). A run whose
 * function fails is "halted", and is replayed with backoff.
 */
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "runtime/base/backoff.h"
#include "runtime/base/log.h"
#include "runtime/base/shell.h"
#include "runtime/base/text.h"

#define RETRY_MS        250u
#define RETRY_MAX_MS    30000u
#define LOSS_MS         2000u /* backoff for a run whose workers have died while executing it */
#define LOSS_MAX_MS     300000u
#define NO_TIME_MS      20u /* retry interval while the cluster's time is unknown */
#define LOGGED_EVERY_MS 1000u

/* ---- life cycle ---- */

static void run_timer_fired(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	ac_run_wake(RT_CONTAINER(timer, struct ac_run, timer));
}

static struct ac_run *run_alloc(uint64_t offset, uint32_t index, struct rt_bytes page)
{
	struct ac_run *run = RT_MUST(malloc(sizeof(*run) + page.size));
	*run = (struct ac_run){.offset = offset,
		.index = index,
		.head = TROUPE__ROWS__HEAD__INIT,
		.page = rt_bytes_of(run + 1, page.size),
		.bytes = sizeof(*run) + page.size};
	rt_bytes_put(run + 1, page);
	rt_timer_init(&run->timer, run_timer_fired);
	page = run->page;
	const int got = pr_page_next(&page, &run->trigger);
	RT_ASSERT(got >= 0); /* This node built the page. */
	return run;
}

struct ac_run *ac_run_new(uint64_t offset, uint32_t index, struct rt_bytes page)
{
	struct ac_run *run = run_alloc(offset, index, page);
	run->head.state = AC_STATE(QUEUED);
	run->head.seq = run->trigger.seq;
	run->head.time_ms = pr_event_logged_ms(&run->trigger);
	ac_runs_keep_text(&run->head.event, run->trigger.manifest);
	return run;
}

static const Troupe__Rows__Op *run_stored_op(const struct ac_found *found, uint32_t index)
{
	if (index < found->op_count && found->ops[index] != NULL) {
		return found->ops[index];
	}
	const Troupe__Rows__Head *head = found->head;
	const size_t at = head->n_ops > 0 ? (size_t)index - head->ops[0]->index : 0;
	return at < head->n_ops ? head->ops[at] : NULL;
}

struct ac_run *ac_run_restore(const struct ac_found *found)
{
	const Troupe__Rows__Head *stored = found->head;
	struct ac_run *run = run_alloc(found->name.offset, found->name.index, found->page);
	Troupe__Rows__Head *head = &run->head;
	*head = *stored;
	head->base.n_unknown_fields = 0;
	head->n_ops = 0;
	head->event = head->error = NULL;
	head->result = head->unjournaled = (ProtobufCBinaryData){0};
	ac_runs_keep_bytes(&head->unjournaled, ac_bytes(stored->unjournaled));
	ac_runs_keep_text(&head->event, rt_bytes_str(stored->event));
	ac_runs_keep_text(&head->error, rt_bytes_str(stored->error));
	ac_runs_keep_bytes(&head->result, ac_bytes(stored->result));
	run->bytes += head->result.len;
	run->stored = found->queue;
	run->stored_due_ms = found->due_ms;
	run->apart = found->op_count;
	run->needs_function = found->queue != AC_RUN_QUEUE_WAITING || found->due_ms == 1;
	for (uint32_t i = 0; i < stored->op_count; i++) {
		const Troupe__Rows__Op *row = run_stored_op(found, i);
		if (row == NULL) {
			run->is_damaged = true;
			break;
		}
		struct ac_op *op = ac_op_new(row);
		op->gate = 0;
		op->doubt_ms = row->time_ms;
		ac_op_append(run, op);
		run->last_order = row->order > run->last_order ? row->order : run->last_order;
	}
	return run;
}

void ac_run_free_ops(struct ac_run *run)
{
	for (uint32_t i = 0; i < run->op_count; i++) {
		ac_op_free(run->ops[i]);
	}
	run->op_count = 0;
}

void ac_run_free(struct ac_run *run)
{
	ac_adoption_drop(run);
	ac_run_free_ops(run);
	ac_runs_keep_text(&run->head.event, (struct rt_bytes){0});
	ac_runs_keep_text(&run->head.error, (struct rt_bytes){0});
	free(run->head.result.data);
	free(run->head.unjournaled.data);
	free(run->claims);
	free(run->ops);
	free(run);
}

void ac_run_add_bytes(struct ac_run *run, size_t bytes)
{
	run->bytes += bytes;
	if (run->partition != NULL) {
		run->partition->manager->bytes += bytes;
	}
}

/* ---- time ---- */

void ac_run_wake(struct ac_run *run)
{
	if (!run->is_due) {
		run->is_due = true;
		TAILQ_INSERT_TAIL(&ac_run_engine(run)->due, run, in_due);
		ac_runs_wake(ac_run_engine(run));
	}
}

bool ac_run_is_after(struct ac_run *run, uint64_t monotonic_ms)
{
	if (monotonic_ms <= ac_runs_now_ms(ac_run_engine(run))) {
		return true;
	}
	run->next_ms = monotonic_ms < run->next_ms ? monotonic_ms : run->next_ms;
	return false;
}

bool ac_run_is_time(struct ac_run *run, uint64_t cluster_ms)
{
	const struct ac_runs *runs = ac_run_engine(run);
	const uint64_t time_ms = ac_runs_time(runs)->earliest_ms;
	return cluster_ms <= time_ms ||
	       ac_run_is_after(run,
		       ac_runs_now_ms(runs) + (time_ms != 0 ? cluster_ms - time_ms : NO_TIME_MS));
}

/* ---- workers ---- */

void ac_run_unready(struct ac_run *run)
{
	if (run->is_ready) {
		run->is_ready = false;
		run->partition->ready_count--;
		TAILQ_REMOVE(&run->partition->ready, run, in_ready);
	}
}

void ac_run_detach(struct ac_run *run)
{
	struct ac_run_session *session = run->session;
	for (uint32_t i = 0; session->is_relayed && i < run->op_count; i++) {
		if (run->ops[i]->row.holder != 0) {
			/* A worker with an older SDK (relay.h) cannot resume a step's attempt when
			 * the run's function is executed again, so give up the attempt. */
			run->ops[i]->row.holder = 0;
			ac_permit_return(run->ops[i], false);
			ac_op_changed(run->ops[i], false);
		}
	}
	TAILQ_REMOVE(&session->runs, run, in_session);
	session->run_count--;
	ac_table_remove(&ac_run_engine(run)->by_ticket, &run->by_ticket);
	run->session = NULL;
	ac_module_drop_job(run);
	free(run->retrying);
	run->retrying = NULL;
	ac_replay_reset(run);
	ac_run_wake(run);
}

void ac_run_evict(struct ac_run *run, const char *error)
{
	Troupe__Runs__ToWorker evict = TROUPE__RUNS__TO_WORKER__INIT;
	if (run->session != NULL) {
		evict.kind = AC_TELL(EVICT);
		evict.run = run->ticket;
		evict.error = (char *)(uintptr_t)error;
		ac_run_session_tell(run->session, &evict);
		ac_run_detach(run);
	}
}

void ac_runs_forget_errors(struct ac_runs *runs)
{
	struct ac_manager *manager;
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		ac_runs_keep_text(&manager->error, (struct rt_bytes){0});
	}
}

void ac_run_note_error(struct ac_run *run, struct rt_bytes error)
{
	ac_runs_keep_text(&run->partition->manager->error, error);
}

static void run_log_halt(const struct ac_run *run)
{
	struct ac_manager *manager = run->partition->manager;
	const uint64_t now_ms = ac_runs_now_ms(manager->runs);
	const uint32_t shard = run->partition->shard->index;
	const unsigned long long offset = run->offset;
	struct rt_bytes type, id;
	if (manager->logged_ms > now_ms + 9 * LOGGED_EVERY_MS) {
		return;
	}
	manager->logged_ms =
		(manager->logged_ms > now_ms ? manager->logged_ms : now_ms) + LOGGED_EVERY_MS;
	ac_pid_split(run->entity->pid, &type, &id);
	rt_log(RT_LOG_ERROR, "runs",
		"%s stops at %u:%llu, %.*s/%.*s event %llu (%s); the run is retried, and "
		"troupe process runs %s %u:%llu shows the cause and what to do",
		manager->name, shard, offset, RT_BYTES_ARG(type), RT_BYTES_ARG(id),
		(unsigned long long)run->head.seq, run->head.event, RT_SHELL_QUOTE(manager->name),
		shard, offset);
}

void ac_run_back_off(struct ac_run *run)
{
	struct ac_runs *runs = ac_run_engine(run);
	uint32_t wait_ms = rt_backoff_ms(run->halts++, RETRY_MS, RETRY_MAX_MS);
	if (run->head.losses >= AC_RUN_LOSSES_MAX) {
		/* All runs of the dead workers are suspects. Jitter separates their retries, so
		 * that only the run that kills workers fails again. */
		wait_ms = rt_backoff_ms(run->head.losses - AC_RUN_LOSSES_MAX, LOSS_MS, LOSS_MAX_MS);
		wait_ms += (uint32_t)(rt_random_next(&runs->random) % wait_ms);
	}
	run->head.failures++;
	run->retry_ms = ac_runs_now_ms(runs) + wait_ms;
	run->needs_function = true;
	ac_run_unready(run);
	ac_run_wake(run);
}

void ac_run_halt(struct ac_run *run, bool differs, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	char *error = rt_text_vformat(format, args);
	va_end(args);
	const bool is_new = run->head.failures == 0 || !run->head.differs != !differs ||
			    !rt_bytes_is(ac_runs_text(rt_bytes_str(error)), run->head.error);
	ac_runs_keep_text(&run->head.error, rt_bytes_str(error));
	ac_run_note_error(run, rt_bytes_str(error));
	free(error);
	run->head.differs = differs;
	if (run->halts == 0) {
		run_log_halt(run);
	}
	ac_run_evict(run, run->head.error);
	ac_run_back_off(run);
	if (is_new) {
		ac_run_changed(run, false);
	}
}

void ac_run_recover(struct ac_run *run)
{
	if (run->head.failures > 0) {
		run->head.failures = 0;
		run->head.differs = false;
		ac_runs_keep_text(&run->head.error, (struct rt_bytes){0});
		ac_run_changed(run, false);
	}
}

static bool run_has_new_ops(const struct ac_run *run)
{
	bool has = false;
	for (uint32_t i = 0; !has && i < run->op_count; i++) {
		has = run->ops[i]->row.kind != AC_OP(COMMAND) &&
		      run->ops[i]->row.kind != AC_OP(STEP);
	}
	return has;
}

/* Halts the run and returns false if this worker cannot or may not execute it. */
static bool run_is_admitted(struct ac_run *run, struct ac_run_session *session)
{
	const struct ac_manager *manager = run->partition->manager;
	char *error = NULL;
	if (run->page.size == 0 || run->is_damaged) {
		ac_run_halt(run, false, "%s is no longer in the store",
			run->is_damaged ? "one of its operations" : "its event");
	} else if (!ac_runs_may(session->permissions, AC_MAY_FEED, run->entity->pid)) {
		ac_run_halt(run, false, "the token %.*s lacks the permission \"feed %.*s/%.*s\"",
			RT_BYTES_ARG(session->by), RT_BYTES_ARG(run->trigger.type),
			RT_BYTES_ARG(run->trigger.id));
	} else if (session->is_relayed && run_has_new_ops(run)) {
		ac_run_halt(run, false,
			"it has a sleep or a wait, which the package of worker %.128s does not "
			"know; "
			"start a worker with version 0.15.0 or later",
			session->join->worker);
	} else if (!ac_readers_admit(
			   &session->readers, manager->registration, &run->trigger, &error)) {
		/* A nonzero count keeps ac_run_halt from logging this halt, which is normal in a
		 * deploy. */
		run->halts += run->halts == 0;
		ac_run_halt(run, false, "%s", error);
		free(error);
	} else {
		return true;
	}
	return false;
}

static void run_tell_start(struct ac_run *run)
{
	Troupe__Runs__ToWorker start = TROUPE__RUNS__TO_WORKER__INIT;
	struct pr_buffer patches = {0};
	for (uint32_t i = 0; i < run->op_count; i++) {
		if (run->ops[i]->row.kind == AC_OP(PATCH)) {
			pr_buffer_printf(&patches, "%s\n", run->ops[i]->row.name);
		}
	}
	start.run = run->ticket;
	start.op = run->op_count;
	start.payload = ac_binary(run->page);
	start.key = ac_binary(rt_bytes_of(patches.data, patches.size));
	start.time_ms = run->head.started_ms;
	ac_run_session_tell(run->session, &start);
	pr_buffer_clear(&patches);
}

void ac_run_start(struct ac_run *run, struct ac_run_session *session)
{
	struct ac_runs *runs = ac_run_engine(run);
	ac_run_unready(run);
	if (!run_is_admitted(run, session)) {
		return;
	}
	if (run->op_count == 0 && run->head.failures == 0 && !session->is_relayed &&
		ac_readers_have_no_handler(&session->readers, &run->trigger)) {
		run->has_no_handler = true;
		ac_run_end(run, AC_ENDING(DONE));
		return;
	}
	if (!ac_adoption_is_done(run)) {
		return;
	}
	run->partition->checkpoint.handled = true;
	if (run->head.started_ms == 0) {
		/* rows.c stores a run that is still unfinished some time after `read_ms`. Restart
		 * that time here, so that the wait for a worker does not count. */
		run->read_ms = ac_runs_now_ms(runs);
		run->head.started_ms = ac_runs_time(runs)->wall_ms;
	}
	run->session = session;
	run->moved_ms = ac_runs_now_ms(ac_run_engine(run));
	run->ticket = ++runs->tickets;
	run->unclaimed = run->op_count;
	run->holder_ms = 0;
	run->goes_to_owner = false;
	TAILQ_INSERT_TAIL(&session->runs, run, in_session);
	session->run_count++;
	session->starts++;
	ac_table_add(&runs->by_ticket, &run->by_ticket, rt_hash_mix(run->ticket));
	run_tell_start(run);
}

/* Returns true if the run is not bound to a worker. It is bound while a worker (Op.holder) is
 * running an attempt of one of its steps, and this function then gives the run back to that worker.
 * If the worker is not connected, the run waits until `holder_ms`, and the attempt then counts as
 * failed. */
static bool run_may_leave_holder(struct ac_run *run)
{
	const struct ac_manager *manager = run->partition->manager;
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		struct ac_run_session *session =
			op->row.holder != 0 ? ac_manager_session(manager, op->row.holder) : NULL;
		if (session != NULL) {
			if (manager->registration != NULL) {
				ac_run_start(run, session);
			}
			return false;
		}
		if (op->row.holder != 0) {
			run->holder_ms = run->holder_ms != 0
						 ? run->holder_ms
						 : ac_runs_now_ms(manager->runs) + AC_RUN_HOLDER_MS;
			if (!ac_run_is_after(run, run->holder_ms)) {
				return false;
			}
			ac_step_fail(op, rt_bytes_str("its worker has stopped or is not reachable"),
				false);
		}
	}
	return true;
}

/* Gives the run to a worker, or queues it for the worker to which its shard is assigned. The
 * retries of a run that has failed (halted) try each connected release in turn, since the older
 * code that began the run may be able to finish it. */
static void run_find_worker(struct ac_run *run)
{
	struct ac_partition *partition = run->partition;
	const struct ac_manager *manager = partition->manager;
	if (run->adoption != NULL || !ac_run_is_after(run, run->retry_ms) ||
		!run_may_leave_holder(run)) {
		ac_run_unready(run);
		return;
	}
	struct ac_run_session *older = run->head.failures > 0 && !run->newest_only &&
						       !run->goes_to_owner &&
						       ac_manager_is_active(manager)
					       ? ac_manager_older(manager, run->head.failures)
					       : NULL;
	if (older != NULL) {
		ac_run_start(run, older);
	} else if (!run->is_ready) {
		run->is_ready = true;
		partition->ready_count++;
		TAILQ_INSERT_TAIL(&partition->ready, run, in_ready);
		ac_run_shard_wake(partition->shard);
	}
}

/* ---- what a run waits for ---- */

struct pending {
	uint32_t commands, steps, waits; /* sleeps count as waits */
	/* pending commands that have failed under 3 times, so should end soon */
	uint32_t working;
	bool has_attempt, has_permit_waiter, has_unwatched, has_unclaimed_step;
	uint64_t due_ms; /* the earliest deadline or retry */
};

static void pending_add_time(struct pending *pending, uint64_t due_ms)
{
	pending->due_ms = due_ms != 0 && due_ms < pending->due_ms ? due_ms : pending->due_ms;
}

/* Counts the run's pending operations. While the run is in a worker, counts only those that the
 * current execution of its function has requested. */
static struct pending run_pending(const struct ac_run *run)
{
	struct pending pending = {.due_ms = AC_RUN_NEVER_MS};
	for (uint32_t i = 0; i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		const uint32_t kind = op->row.kind;
		if (op->row.order != 0 || kind == AC_OP(PATCH)) {
			continue;
		}
		if (run->session != NULL && !op->claimed) {
			pending.has_unclaimed_step =
				pending.has_unclaimed_step || kind == AC_OP(STEP);
			continue;
		}
		pending_add_time(&pending, op->row.deadline_ms);
		if (kind == AC_OP(COMMAND)) {
			pending.commands++;
			pending.working += ac_op_is_pending(op) && op->failures < 3;
		} else if (kind == AC_OP(STEP)) {
			pending.steps++;
			pending.has_attempt = pending.has_attempt || op->row.holder != 0;
			pending.has_permit_waiter =
				pending.has_permit_waiter || op->permits != NULL;
			pending_add_time(&pending, op->row.holder == 0 ? op->row.retry_ms : 0);
		} else {
			pending.waits++;
			pending.has_unwatched =
				pending.has_unwatched || (kind == AC_OP(WAIT) && !op->row.watching);
		}
	}
	return pending;
}

static bool run_is_far(const struct ac_run *run, uint64_t due_ms)
{
	return due_ms > ac_runs_time(ac_run_engine(run))->wall_ms + AC_RUN_EVICT_MS;
}

static bool run_should_leave_worker(const struct ac_run *run, const struct pending *pending)
{
	const struct ac_run_session *session = run->session;
	if (pending->has_attempt || pending->has_unclaimed_step) {
		return false;
	}
	/* Move the run away from a worker that is shutting down. If only commands are pending, do
	 * so only if the worker guarantees that the function waits for nothing else (`is_strict`).
	 * Otherwise the function may be in the middle of unrecorded work, which the next worker
	 * would repeat. */
	if (session->is_leaving && session->manager->owner_count > 0) {
		return run->is_strict || pending->steps + pending->waits > 0;
	}
	return pending->working == 0 &&
	       (session->run_count >= AC_SESSION_RUNS / 2 ||
		       (pending->commands == 0 && !pending->has_permit_waiter &&
			       run_is_far(run, pending->due_ms)));
}

/* Handles a run whose function is idle. If only sleeps and waits are pending, lets the entity's
 * next run start. Evicts the run from its worker if the wait will be long, or if the worker is full
 * or shutting down. */
static void run_rest(struct ac_run *run)
{
	const struct pending pending = run_pending(run);
	if (pending.commands + pending.steps + pending.waits == 0) {
		if (run->is_strict) {
			ac_run_halt(run, false,
				"the function waits, but for no command, step, sleep or event that "
				"can "
				"still end");
		}
		return;
	}
	run->needs_function = false;
	ac_run_recover(run);
	if (pending.commands + pending.steps == 0) {
		ac_replay_end_continue(run);
	}
	if (pending.commands + pending.steps == 0 && !run->head.released) {
		run->head.released = true;
		ac_run_changed(run, false);
		ac_partition_release(run);
	}
	if (run_should_leave_worker(run, &pending)) {
		ac_run_evict(run, "");
	}
}

enum ac_run_queue ac_run_queue_of(const struct ac_run *run, uint64_t *out_due_ms)
{
	const struct ac_manager *manager = run->partition->manager;
	*out_due_ms = 1;
	if (ac_run_has_ended(run)) {
		const bool is_kept =
			run->head.expires_ms > ac_runs_time(manager->runs)->earliest_ms;
		if (run->is_in_window) {
			return is_kept || run->stored != AC_RUN_QUEUE_NONE ? AC_RUN_QUEUE_OPEN
									   : AC_RUN_QUEUE_NONE;
		}
		*out_due_ms = run->head.expires_ms;
		return is_kept ? AC_RUN_QUEUE_ENDED : AC_RUN_QUEUE_NONE;
	}
	if (!run->is_in_window && run->head.state == AC_STATE(QUEUED)) {
		/* A new leader repeats a run that ended without being stored. A run for a later
		 * event of the same entity may have begun already, so the repeated run is queued
		 * although it is earlier in the log. Keep it in memory, because queued runs on disk
		 * are not reloaded while another run blocks the entity. */
		if (ac_run_place(run) < run->entity->begun && run->stored != AC_RUN_QUEUE_QUEUED) {
			return AC_RUN_QUEUE_OPEN;
		}
		*out_due_ms = run->offset;
		return AC_RUN_QUEUE_QUEUED;
	}
	if (run->is_in_window || !run->head.released || run->head.redo || run->session != NULL ||
		run->head.failures > 0 || run->is_finishing) {
		return AC_RUN_QUEUE_OPEN;
	}
	const struct pending pending = run_pending(run);
	if (pending.commands + pending.steps > 0 || pending.has_unwatched) {
		return AC_RUN_QUEUE_OPEN;
	}
	if (run->needs_function) {
		/* The run's function has something to do. If no worker can take the run now, it is
		 * stored as waiting and already due, so that it is reloaded as soon as a worker can
		 * take it. */
		return ac_manager_is_active(manager) && !ac_manager_is_full(manager)
			       ? AC_RUN_QUEUE_OPEN
			       : AC_RUN_QUEUE_WAITING;
	}
	if (!run_is_far(run, pending.due_ms)) {
		return AC_RUN_QUEUE_OPEN;
	}
	*out_due_ms = pending.due_ms;
	return AC_RUN_QUEUE_WAITING;
}

/* Returns true if the run has kept failing, or has hung, for AC_RUN_STALL_MS. The failures of a
 * step with a limit on attempts or time do not count, because that step ends by itself. */
bool ac_run_is_retrying(const struct ac_run *run)
{
	if (run->retrying != NULL) {
		return ac_runs_now_ms(ac_run_engine(run)) >= run->retrying_ms + AC_RUN_STALL_MS;
	}
	bool hangs = run->session != NULL &&
		     ac_runs_now_ms(ac_run_engine(run)) >= run->moved_ms + AC_RUN_STALL_MS;
	for (uint32_t i = 0; run->partition != NULL && i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		hangs = hangs &&
			(op->row.by_worker ||
				(!ac_op_is_pending(op) && (op->delivered || ac_op_is_durable(op))));
		if ((ac_op_is_pending(op) || op->row.lost) && op->failing_ms != 0 &&
			ac_runs_now_ms(ac_run_engine(run)) >= op->failing_ms + AC_RUN_STALL_MS &&
			(op->row.kind != AC_OP(STEP) || !ac_step_is_bounded(op))) {
			return true;
		}
	}
	return hangs;
}

/* ---- the loop ---- */

static bool run_is_to_be_skipped(const struct ac_run *run)
{
	const Troupe__Process__Progress *progress = run->partition->manager->progress;
	return progress != NULL && progress->n_skipped > 0 &&
	       (run->head.failures > 0 || ac_run_is_retrying(run)) &&
	       ac_progress_skips(progress, run->partition->shard->index, run->offset);
}

static void run_go_on(struct ac_run *run)
{
	if (run_is_to_be_skipped(run)) {
		ac_run_skip(run);
		return;
	}
	if (run->entity->has_redo && !ac_redo_is_done(run)) {
		return;
	}
	if (run->session != NULL) {
		ac_replay_admit(run);
	}
	ac_ops_run(run);
	if (run->is_finishing) {
		if (run_pending(run).commands == 0) {
			ac_run_end(run, (Troupe__Runs__Ending)run->head.ending);
		}
	} else if (run->session != NULL) {
		ac_replay_deliver(run);
		if (run->is_idle && run->held == 0 && run->grace_ms == 0) {
			run_rest(run);
		}
	} else if (run->needs_function) {
		run_find_worker(run);
	}
}

/* Schedules a write if the run's stored row is in another queue (run_rows.h) than the run's state
 * calls for. Otherwise lets an inactive run leave memory. A run that becomes active needs no write,
 * because a new leader would find its row in the old queue, and see that it is due. */
static void run_check_row(struct ac_run *run)
{
	uint64_t due_ms;
	if (run->is_dirty || run->is_in_window) {
		return;
	}
	const enum ac_run_queue queue = ac_run_queue_of(run, &due_ms);
	if (queue == AC_RUN_QUEUE_OPEN) {
		return;
	}
	if (queue != run->stored || (queue != AC_RUN_QUEUE_NONE && due_ms != run->stored_due_ms)) {
		ac_run_changed(run, false);
	} else if (!run->is_retiring && !run->is_committing) {
		run->is_retiring = true;
		TAILQ_INSERT_TAIL(&run->partition->retiring, run, in_retiring);
		ac_run_shard_wake(run->partition->shard);
	}
}

void ac_run_advance(struct ac_run *run)
{
	struct ac_runs *runs = ac_run_engine(run);
	if (run->partition->state != AC_PARTITION_RUNNING) {
		return;
	}
	run->next_ms = UINT64_MAX;
	if (run->head.state == AC_STATE(RUNNING)) {
		run_go_on(run);
	}
	for (uint32_t i = 0; i < run->op_count; i++) {
		ac_op_clean_up(run->ops[i]);
	}
	run_check_row(run);
	if (run->next_ms != UINT64_MAX) {
		rt_timer_start(
			runs->options.thread, &run->timer, run->next_ms - ac_runs_now_ms(runs));
	} else {
		rt_timer_stop(runs->options.thread, &run->timer);
	}
}
