/* status.c - the call Status: sums up a process manager's runs in the shards this thread leads. */
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"

#define SETTLE_MS 500u /* how long a Status call waits for disk reads and commits in flight */

struct sum {
	struct ac_runs *runs;
	Troupe__Runs__Status status;
	const struct ac_run *halted, *retrying; /* the oldest run of each kind */
	uint64_t time_ms, oldest_ms;
};

static void sum_add_due(struct sum *sum, uint64_t due_ms)
{
	if (due_ms <= sum->time_ms) {
		sum->status.busy++;
	} else if (due_ms < AC_RUN_NEVER_MS &&
		   (sum->status.next_due_ms == 0 || due_ms < sum->status.next_due_ms)) {
		sum->status.next_due_ms = due_ms;
	}
}

/* Adds the operation's due times to `sum`. Returns true if the operation is work in progress, and
 * false if it only waits for a time or an event. A step that waits for its next attempt is work in
 * progress only if it retries forever with the default backoff. */
static bool sum_add_op(struct sum *sum, const struct ac_op *op)
{
	const Troupe__Rows__Op *row = &op->row;
	if (row->deadline_ms != 0) {
		sum_add_due(sum, row->deadline_ms);
	}
	if (row->kind == AC_OP(STEP) && row->retry_ms != 0 &&
		(ac_step_is_bounded(op) || (op->options != NULL && op->options->backoff_ms != 0))) {
		sum_add_due(sum, row->retry_ms);
		return false;
	}
	return row->kind != AC_OP(SLEEP) && !row->watching;
}

static const struct ac_run *sum_older(const struct ac_run *a, const struct ac_run *b)
{
	return a == NULL || b->head.time_ms < a->head.time_ms ? b : a;
}

static void sum_add_run(struct sum *sum, const struct ac_run *run, Troupe__Runs__ShardStatus *shard)
{
	Troupe__Runs__Status *status = &sum->status;
	const bool is_running = run->head.state == AC_STATE(RUNNING);
	bool is_busy = is_running && (run->needs_function || run->is_finishing);
	bool has_commands = run->head.redo || run->is_dirty || run->is_committing;
	for (uint32_t i = 0; i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		if (ac_op_is_pending(op)) {
			is_busy = sum_add_op(sum, op) || is_busy;
			has_commands = has_commands || op->row.kind == AC_OP(COMMAND);
		}
	}
	const bool has_begun = ac_run_has_ended(run) ? !run->has_no_handler : run->op_count > 0;
	shard->overtaken = shard->overtaken || (has_begun && run->offset > shard->checkpoint);
	status->busy += is_busy || run->is_due || run->is_dirty || run->is_committing;
	status->in_flight += run->session != NULL && (is_busy || !run->head.released);
	if (has_commands && run->commands > 0 && run->offset <= shard->answered) {
		shard->answered = run->offset - 1;
	}
	if (run->is_holder) {
		status->lag_events += run->stored != AC_RUN_QUEUE_QUEUED;
		sum->oldest_ms =
			run->head.time_ms < sum->oldest_ms ? run->head.time_ms : sum->oldest_ms;
	}
	if (is_running && run->head.failures > 0) {
		status->halted++;
		sum->halted = sum_older(sum->halted, run);
	} else if (is_running && ac_run_is_retrying(run)) {
		status->retrying++;
		sum->retrying = sum_older(sum->retrying, run);
	}
	status->waiting += strcmp(ac_run_state(run), "waiting") == 0;
	status->waiting -= run->stored == AC_RUN_QUEUE_WAITING && status->waiting > 0;
}

/* Returns true if the run has changes to commit, or is on its way to its end, a sleep or a wait. */
static bool sum_run_will_be_saved(const struct ac_run *run)
{
	const bool is_advancing = ac_manager_is_active(run->partition->manager) && run->is_holder &&
				  run->head.failures == 0 && !ac_run_is_retrying(run);
	return is_advancing || run->is_dirty || run->is_committing ||
	       (run->is_in_window && ac_run_has_ended(run));
}

/* Returns ShardStatus.unsaved. */
static uint64_t sum_first_unsaved(const struct ac_partition *partition)
{
	const bool reads = ac_manager_is_active(partition->manager) &&
			   !ac_manager_is_full(partition->manager) &&
			   partition->copy_of.name[0] == '\0';
	const struct ac_run *run;
	uint64_t first = UINT64_MAX;
	if (partition->durable < partition->checkpoint.offset) {
		first = partition->durable + 1;
	} else if (reads && partition->read < partition->shard->shard->committed) {
		first = partition->read + 1;
	}
	TAILQ_FOREACH (run, &partition->runs, in_partition) {
		first = run->offset < first && sum_run_will_be_saved(run) ? run->offset : first;
	}
	return first == UINT64_MAX ? 0 : first;
}

static void sum_add_partition(struct sum *sum, const struct ac_partition *partition)
{
	const struct ac_run_shard *own = partition->shard;
	Troupe__Runs__Status *status = &sum->status;
	Troupe__Runs__ShardStatus *shard =
		RT_MUST(rt_arena_alloc(&sum->runs->arena, sizeof(*shard)));
	const char *problem = own->problem != NULL ? own->problem : ac_watches_problem(own);
	const struct ac_run *run;
	troupe__runs__shard_status__init(shard);
	status->shards[status->n_shards++] = shard;
	shard->shard = own->index;
	shard->reached = ac_partition_reached(partition);
	shard->checkpoint = shard->answered =
		partition->durable > partition->followed ? partition->durable : partition->followed;
	shard->unsaved = sum_first_unsaved(partition);
	shard->handled = partition->checkpoint.handled;
	shard->needs_start = partition->copy_of.name[0] != '\0';
	status->waiting += partition->checkpoint.waiting;
	status->lag_events += partition->checkpoint.queued;
	status->busy += (partition->read < own->shard->committed && !shard->needs_start) ||
			!TAILQ_EMPTY(&partition->hungry) || ac_watches_are_busy(own);
	status->busy += partition->fronts[AC_RUN_QUEUE_ENDED].ms <= sum->time_ms;
	status->problem = problem != NULL ? (char *)(uintptr_t)problem : status->problem;
	sum_add_due(sum, partition->fronts[AC_RUN_QUEUE_WAITING].ms);
	if (partition->fronts[AC_RUN_QUEUE_WAITING].ms > 1 &&
		partition->fronts[AC_RUN_QUEUE_WAITING].ms < sum->oldest_ms &&
		partition->checkpoint.waiting > 0) {
		sum->oldest_ms = partition->fronts[AC_RUN_QUEUE_WAITING].ms;
	}
	TAILQ_FOREACH (run, &partition->runs, in_partition) {
		sum_add_run(sum, run, shard);
	}
}

static void sum_add_worker(struct sum *sum, const struct ac_run_session *session)
{
	Troupe__Runs__WorkerStatus *worker =
		RT_MUST(rt_arena_alloc(&sum->runs->arena, sizeof(*worker)));
	const struct ac_run_shard *shard;
	troupe__runs__worker_status__init(worker);
	sum->status.workers[sum->status.n_workers++] = worker;
	worker->worker = session->worker;
	worker->name = session->join->worker;
	worker->code = session->join->code;
	worker->label = session->join->label;
	worker->instance = session->join->instance;
	worker->age_ms = ac_runs_now_ms(sum->runs) - session->opened_ms + 1;
	worker->silent_ms = ac_runs_now_ms(sum->runs) - session->called_ms;
	worker->version = session->join->version;
	worker->lease_ms = session->join->lease_ms;
	worker->release = session->release;
	worker->relayed = session->is_relayed;
	TAILQ_FOREACH (shard, &sum->runs->led, in_led) {
		worker->shards += ac_manager_owner(session->manager, shard) == session;
	}
}

static void status_reply(const struct ac_manager *manager, struct ac_call *call)
{
	struct ac_runs *runs = manager->runs;
	struct sum sum = {.runs = runs,
		.status = TROUPE__RUNS__STATUS__INIT,
		.time_ms = ac_runs_time(runs)->earliest_ms};
	Troupe__Runs__Status *status = &sum.status;
	const struct ac_run_session *session;
	const struct ac_run_shard *shard;
	sum.oldest_ms = sum.time_ms;
	rt_arena_reset(&runs->arena);
	status->shards = RT_MUST(
		rt_arena_alloc(&runs->arena, runs->options.shard_count * sizeof(*status->shards)));
	status->workers =
		RT_MUST(rt_arena_alloc(&runs->arena, AC_SESSIONS_MAX * sizeof(*status->workers)));
	TAILQ_FOREACH (shard, &runs->led, in_led) {
		if (manager->partitions[shard->index]->state == AC_PARTITION_RUNNING) {
			sum_add_partition(&sum, manager->partitions[shard->index]);
		}
	}
	TAILQ_FOREACH (session, &manager->sessions, in_manager) {
		if (manager->module == NULL) {
			sum_add_worker(&sum, session);
		}
	}
	const struct ac_run *stopped = sum.halted != NULL ? sum.halted : sum.retrying;
	status->stopped =
		stopped != NULL ? ac_run_describe_own(stopped, false, &runs->arena) : NULL;
	status->engine = runs->id;
	status->module = manager->module != NULL;
	status->done = manager->done;
	status->commands = manager->commands;
	status->lag_ms = sum.time_ms - sum.oldest_ms;
	status->error = manager->error;
	if (ac_manager_is_full(manager)) {
		status->problem = (char *)(uintptr_t)"too many runs are unfinished, so no further "
						     "events are read";
	}
	ac_reply_message(call, &status->base);
}

/* Returns true if the process manager's state in this shard (the partition) is loaded, and the rows
 * that were flushed for the status are committed. With `flushes`, first writes the pending rows, so
 * that the checkpoint covers all runs that have ended. */
static bool status_is_settled(struct ac_partition *partition, bool flushes)
{
	if (flushes && partition->flush_ms != UINT64_MAX) {
		ac_partition_flush_due(partition);
		partition->settled = partition->written;
	}
	return partition->state == AC_PARTITION_RUNNING &&
	       partition->settled <= partition->shard->shard->committed &&
	       (partition->read > 0 || !ac_partition_is_reading(partition, 1));
}

bool ac_ask_status(struct ac_ask *ask)
{
	const Troupe__Runs__Ask *message = ask->message;
	const uint64_t now_ms = ac_runs_now_ms(ask->shard->runs);
	const struct ac_partition *partition = ac_ask_partition(ask);
	const struct ac_run_shard *shard;
	bool is_settled = true;
	if (ask->is_done) {
		return true;
	}
	if (ask->stage == 0) {
		ask->refresh = message->reload ? ac_manager_refresh(ask->manager) : 0;
		ask->trigger_ms = now_ms + SETTLE_MS;
	}
	TAILQ_FOREACH (shard, &ask->shard->runs->led, in_led) {
		is_settled = status_is_settled(
				     ask->manager->partitions[shard->index], ask->stage == 0) &&
			     is_settled;
	}
	ask->stage = 1;
	if (partition == NULL || ask->manager->refreshed < ask->refresh ||
		(!is_settled && now_ms < ask->trigger_ms)) {
		return false;
	}
	status_reply(ask->manager, ask->call);
	return true;
}
