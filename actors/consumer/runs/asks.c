/* asks.c - queues the calls that cannot get a response at once, and handles the calls about the
 * runs of one record: Wait, Result, Cancel, Skip and Continue. */
#include "actors/call/operations.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define ASKS_MAX    32768u
/* Once this many process managers are in memory, a token that is limited to some entities cannot
 * make the node load another one. */
#define GUESTS_MAX  256u
#define CALL_MS     10000u
#define WAIT_MS     1000u
#define WAIT_MAX_MS 60000u
#define RETRY_MS    100u

/* ---- waiting calls ---- */

static void ask_unload(struct ac_ask *ask)
{
	struct ac_run_shard *shard = ask->shard;
	if (ask->load != NULL) {
		ask->load = NULL;
		TAILQ_REMOVE(&shard->loading_asks, ask, in_loading);
	}
	if (shard->load != NULL && shard->load->ask == ask) {
		shard->load->ask = NULL;
		shard->load->is_abandoned = true;
	}
}

static void ask_free(struct ac_ask *ask)
{
	struct ac_run_shard *shard = ask->shard;
	ask_unload(ask);
	if (ask->is_due) {
		TAILQ_REMOVE(&shard->due_asks, ask, in_due);
	}
	if (ask->offset != 0) {
		const struct ac_partition *partition = ask->manager->partitions[shard->index];
		ac_table_remove(&shard->runs->asks, &ask->link);
		for (struct ac_run *run = NULL;
			(run = ac_partition_find(partition, ask->offset, run)) != NULL;) {
			ac_run_wake(run);
		}
	}
	TAILQ_REMOVE(&shard->asks, ask, in_shard);
	shard->runs->ask_count--;
	protobuf_c_message_free_unpacked(ask->message, NULL);
	free(ask);
}

static void ask_fail_late(const struct ac_ask *ask)
{
	const struct ac_run_shard *shard = ask->shard;
	const char *why = shard->problem != NULL ? shard->problem
			  : ask->manager != NULL ? ask->manager->problem
						 : "";
	ac_call_fail_retry(ask->call,
		ask->call->in.kind == TROUPE__KIND__KIND_COMMAND && ask->stage > 0
			? TROUPE__CODE__CODE_UNKNOWN
			: TROUPE__CODE__CODE_UNAVAILABLE,
		RETRY_MS, "the runs of shard %u cannot be read or written now%s%.400s",
		shard->index, why[0] != '\0' ? ": " : "", why);
}

static void ask_try(struct ac_ask *ask)
{
	struct ac_host *host = ask->shard->runs->host;
	if (!ask->handle(ask) && !ask->is_done) {
		if (ac_runs_now_ms(ask->shard->runs) < ask->until_ms) {
			return;
		}
		ask_fail_late(ask);
	}
	struct ac_shard *shard = ask->shard->shard;
	struct ac_call *call = ask->call;
	const bool waits = ask->waits_for_commit;
	ask_free(ask);
	if (!waits) {
		ac_answer(host, call);
		return;
	}
	call->out.offset = shard->tail;
	if (shard->tail <= shard->committed) {
		ac_shard_answer(shard, call);
	} else {
		ac_shard_hold(shard, AC_PENDING_HELD, shard->tail, NULL, call);
	}
}

void ac_ask_answer_later(struct ac_ask *ask)
{
	ask->waits_for_commit = true;
}

void ac_ask_wake(struct ac_ask *ask)
{
	if (!ask->is_due) {
		ask->is_due = true;
		TAILQ_INSERT_TAIL(&ask->shard->due_asks, ask, in_due);
		ac_run_shard_wake(ask->shard);
	}
}

void ac_ask_add(struct ac_run_shard *shard, struct ac_call *call, void *message,
	bool (*handle)(struct ac_ask *ask))
{
	struct ac_runs *runs = shard->runs;
	const uint64_t now_ms = ac_runs_now_ms(runs);
	uint32_t wait_ms = CALL_MS;
	if (handle == ac_ask_wait || handle == ac_ask_result) {
		wait_ms = ((const Troupe__Runs__Ask *)message)->wait_ms;
		wait_ms = wait_ms == 0 ? WAIT_MS : wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS;
		if (runs->ask_count >= ASKS_MAX) {
			ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, RETRY_MS,
				"%u calls are already waiting for process managers", ASKS_MAX);
			protobuf_c_message_free_unpacked(message, NULL);
			ac_answer(runs->host, call);
			return;
		}
	}
	struct ac_ask *ask = RT_MUST(malloc(sizeof(*ask)));
	*ask = (struct ac_ask){.shard = shard,
		.call = call,
		.handle = handle,
		.message = message,
		.until_ms = now_ms + wait_ms};
	if (call->deadline_ms != 0 && call->deadline_ms < ask->until_ms) {
		ask->until_ms = call->deadline_ms;
	}
	TAILQ_INSERT_TAIL(&shard->asks, ask, in_shard);
	runs->ask_count++;
	ac_ask_wake(ask);
}

void ac_asks_run(struct ac_run_shard *shard)
{
	for (struct ac_ask *ask; (ask = TAILQ_FIRST(&shard->due_asks)) != NULL;) {
		TAILQ_REMOVE(&shard->due_asks, ask, in_due);
		ask->is_due = false;
		ask_try(ask); /* NOLINT(clang-analyzer-unix.Malloc): it has left the list */
	}
}

void ac_asks_wake(struct ac_run_shard *shard)
{
	struct ac_ask *ask;
	TAILQ_FOREACH (ask, &shard->asks, in_shard) {
		ac_ask_wake(ask);
	}
}

/* Hands the waiting calls back, to be routed to the shard's next leader. All of them are
 * idempotent. */
void ac_asks_leave(struct ac_run_shard *shard)
{
	struct ac_ask *ask, *next;
	TAILQ_FOREACH_SAFE (ask, &shard->asks, in_shard, next) {
		struct ac_call *call = ask->call;
		ask_free(ask);
		ac_hand_back(shard->runs->host, call);
	}
}

bool ac_asks_notify(const struct ac_run *run)
{
	const struct ac_partition *partition = run->partition;
	const struct ac_table *table = &partition->manager->runs->asks;
	const uint64_t hash =
		ac_offset_hash(partition->manager, partition->shard->index, run->offset);
	bool has_some = false;
	for (struct ac_link *link = NULL; (link = ac_table_find(table, hash, link)) != NULL;) {
		struct ac_ask *ask = RT_CONTAINER(link, struct ac_ask, link);
		if (ask->manager == partition->manager && ask->shard == partition->shard &&
			ask->offset == run->offset) {
			ac_ask_wake(ask);
			has_some = true;
		}
	}
	return has_some;
}

/* ---- disk reads for waiting calls ---- */

bool ac_ask_is_loaded(struct ac_ask *ask, const struct ac_load_kind *kind)
{
	if (ask->loaded == ask->shard->epoch + 1) {
		return true;
	}
	if (ask->load == NULL) {
		ask->load = kind;
		TAILQ_INSERT_TAIL(&ask->shard->loading_asks, ask, in_loading);
	}
	return false;
}

void ac_ask_loaded(struct ac_ask *ask)
{
	ask_unload(ask);
	ask->loaded = ask->shard->epoch + 1;
	ac_ask_wake(ask);
}

static bool asks_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	for (struct ac_ask *ask; (ask = TAILQ_FIRST(&shard->loading_asks)) != NULL;) {
		load->ask = ask;
		load->kind = ask->load;
		if (load->kind->prepare(shard, load)) {
			return true;
		}
		/* The read cannot start now; the call requests it again at the next tick. */
		ask_unload(ask);
	}
	load->ask = NULL;
	return false;
}

const struct ac_load_kind ac_load_asks = {.prepare = asks_prepare};

struct offset_read {
	uint64_t offset, time_ms;
};

static bool offset_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->ask->manager->partitions[shard->index];
	if (partition->state != AC_PARTITION_RUNNING) {
		return false;
	}
	struct offset_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	read->offset = load->ask->offset;
	ac_load_set_partition(load, partition);
	return true;
}

/* Reads the rows of the runs that the record at read->offset has triggered. The rows are keyed by
 * the record's entity, so the record is read first. If a sweep has removed it, its runs have
 * ended. */
static rt_err offset_work(struct ac_run_load *load)
{
	struct offset_read *read = load->request;
	struct rt_bytes bytes = {0};
	struct ps_record record;
	char at[PS_TIMER_NAME_MAX];
	rt_err err = ps_store_get(load->store, load->index, read->offset, &bytes, &load->info);
	if (err == RT_OK && ps_record_peek(bytes, &record) == RT_OK &&
		record.kind == PS_KIND_COMMAND && record.pid.size <= PR_TYPE_MAX + 1 + PR_ID_MAX) {
		struct rt_bytes prefix = ac_run_name_print(
			&(struct ac_run_name){load->process, read->offset, 0, AC_RUN_NO_OP}, at);
		prefix.size -= strlen("000");
		read->time_ms = record.time_ms;
		load->most = UINT32_MAX;
		load->is_unbounded = true;
		err = ac_load_entity(load, record.pid, prefix, prefix, AC_RUN_QUEUE_NONE);
	}
	rt_bytes_free(bytes);
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

static void offset_finish(struct ac_run_load *load)
{
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		(void)ac_partition_take(load->owner, found);
	}
	load->ask->trigger_ms = ((const struct offset_read *)load->request)->time_ms;
}

static const struct ac_load_kind offset_load = {offset_prepare, offset_work, offset_finish};

struct ac_partition *ac_ask_partition(struct ac_ask *ask)
{
	const Troupe__Runs__Ask *message = ask->message;
	struct ac_run_shard *shard = ask->shard;
	if (ask->call->in.position.size > 0 && shard->runs->manager_count >= GUESTS_MAX &&
		ac_manager_find(shard->runs, rt_bytes_str(message->process)) == NULL) {
		ac_call_fail_retry(ask->call, TROUPE__CODE__CODE_BUSY, RETRY_MS,
			"the node has too many process managers in memory");
		ask->is_done = true;
		return NULL;
	}
	ask->manager = ac_manager_get(shard->runs, message->process, ask->call);
	ask->is_done = ask->manager == NULL;
	if (ask->manager == NULL) {
		return NULL;
	}
	if (ask->offset != message->offset) {
		ask->offset = message->offset;
		ac_table_add(&shard->runs->asks, &ask->link,
			ac_offset_hash(ask->manager, shard->index, ask->offset));
	}
	struct ac_partition *partition = ask->manager->partitions[shard->index];
	return partition->state == AC_PARTITION_RUNNING ? partition : NULL;
}

/* Returns true once all runs for the events of the record at the call's offset are in memory. */
static bool ask_has_runs(struct ac_ask *ask, struct ac_partition *partition)
{
	if (ask->offset > partition->checkpoint.offset) {
		ask->loaded = ask->shard->epoch + 1;
		ask->trigger_ms = ac_runs_time(ask->shard->runs)->wall_ms;
	}
	return ac_ask_is_loaded(ask, &offset_load);
}

bool ac_ask_may(struct ac_ask *ask, enum ac_verb verb, struct rt_bytes entity)
{
	if (ac_runs_may(ask->call->in.position, verb, entity)) {
		return true;
	}
	ac_call_fail(ask->call, TROUPE__CODE__CODE_FORBIDDEN,
		"the token %.*s lacks the permission \"process %s\", and %s of the run's entity",
		RT_BYTES_ARG(ask->call->in.by), ask->manager != NULL ? ask->manager->name : "*",
		verb == AC_MAY_COMMAND ? "that for all commands" : "that for the events");
	return false;
}

/* Returns the process manager's state in this shard (its partition). Returns NULL if the call has
 * failed, or if the runs for the events at ask->offset are not loaded yet. */
static struct ac_partition *ask_find_runs(struct ac_ask *ask, enum ac_verb verb)
{
	struct ac_partition *partition = ac_ask_partition(ask);
	if (partition != NULL && ask->offset == 0) {
		ac_call_fail(
			ask->call, TROUPE__CODE__CODE_BAD_REQUEST, "field offset: must not be 0");
		ask->is_done = true;
	}
	if (partition == NULL || ask->is_done || !ask_has_runs(ask, partition)) {
		return NULL;
	}
	const struct ac_run *run = ac_partition_find(partition, ask->offset, NULL);
	ask->is_done = run != NULL && !ac_ask_may(ask, verb, run->entity->pid);
	return ask->is_done ? NULL : partition;
}

/* ---- Wait and Result ---- */

/* Fails the call and returns true if its time is up. `run` is the awaited run, or NULL. */
static bool ask_time_out(struct ac_ask *ask, struct ac_run *run)
{
	struct ac_runs *runs = ask->shard->runs;
	if (ac_runs_now_ms(runs) < ask->until_ms) {
		return false;
	}
	if (run == NULL) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_TIMEOUT, "%s",
			ask->call->operation == AC_OP_RUNS_RESULT
				? "the process manager has not read this event yet"
				: "which it has not read yet");
		return true;
	}
	rt_arena_reset(&runs->arena);
	const Troupe__Runs__Run *seen = ac_run_describe_own(run, false, &runs->arena);
	char *text = rt_text_format("%s/%s event %llu (%s): %s", seen->type, seen->id,
		(unsigned long long)seen->seq, seen->event, seen->reason);
	text[ac_runs_text(rt_bytes_str(text)).size] = '\0';
	ac_call_refuse(ask->call, TROUPE__CODE__CODE_TIMEOUT, text, (struct rt_bytes){0});
	free(text);
	return true;
}

static struct ac_run *ask_first_holder(const struct ac_partition *partition, uint64_t upto)
{
	const struct ac_run_entity *entity;
	struct ac_run *first = NULL;
	TAILQ_FOREACH (entity, &partition->entities, in_partition) {
		struct ac_run *run = TAILQ_FIRST(&entity->holders);
		if (run != NULL && run->offset <= upto &&
			(first == NULL || run->offset < first->offset)) {
			first = run;
		}
	}
	return first;
}

bool ac_ask_wait(struct ac_ask *ask)
{
	struct ac_partition *partition = ac_ask_partition(ask);
	if (partition == NULL || ask->offset > partition->read) {
		return ask->is_done || ask_time_out(ask, NULL);
	}
	if (((const Troupe__Runs__Ask *)ask->message)->before) {
		return ac_partition_reached(partition) >= ask->offset ||
		       ask_time_out(ask, ask_first_holder(partition, ask->offset));
	}
	if (partition->backlogs > 0 && !ask_has_runs(ask, partition)) {
		return ask_time_out(ask, NULL);
	}
	struct ac_run *run = ac_partition_find(partition, ask->offset, NULL);
	while (run != NULL && !run->is_holder) {
		run = ac_partition_find(partition, ask->offset, run);
	}
	return run == NULL || ask_time_out(ask, run);
}

/* Writes the changed runs, and responds after the commit. Returns false if it cannot write. */
static bool ask_reply_runs(struct ac_ask *ask, struct ac_partition *partition, bool with_results)
{
	if (!TAILQ_EMPTY(&partition->dirty) && !ac_partition_flush(partition)) {
		return false;
	}
	ac_lists_reply_at(ask, partition, with_results);
	ac_ask_answer_later(ask);
	return true;
}

bool ac_ask_result(struct ac_ask *ask)
{
	struct ac_partition *partition = ask_find_runs(ask, AC_MAY_EVENTS);
	if (partition != NULL && ask->offset > partition->read &&
		ask->manager->registration == NULL) {
		ask->refresh = ask->refresh != 0 ? ask->refresh : ac_manager_refresh(ask->manager);
		if (ask->manager->refreshed >= ask->refresh &&
			ac_runs_now_ms(ask->shard->runs) >= ask->until_ms) {
			ac_call_fail(ask->call, TROUPE__CODE__CODE_NOT_FOUND,
				"there is no process manager \"%s\"; troupe process list shows "
				"them",
				ask->manager->name);
			return true;
		}
	}
	if (partition == NULL || ask->offset > partition->read) {
		return ask->is_done || ask_time_out(ask, NULL);
	}
	struct ac_run *run = ac_partition_find(partition, ask->offset, NULL);
	while (run != NULL && ac_run_has_ended(run)) {
		run = ac_partition_find(partition, ask->offset, run);
	}
	return run != NULL ? ask_time_out(ask, run) : ask_reply_runs(ask, partition, true);
}

bool ac_ask_list_at(struct ac_ask *ask)
{
	struct ac_partition *partition = ask_find_runs(ask, AC_MAY_EVENTS);
	if (partition == NULL || ac_partition_is_reading(partition, ask->offset)) {
		return false;
	}
	ac_lists_reply_at(ask, partition, false);
	return true;
}

/* ---- Cancel, Skip and Continue ---- */

/* Ends the run at once if no worker can have begun it, and no node from before the feature `runs`
 * either (adoption.c). Otherwise only flags the run, so that its function learns of the
 * cancellation and can compensate. */
static void ask_cancel(struct ac_run *run)
{
	if (run->op_count == 0 && run->session == NULL && !run->is_finishing &&
		(run->partition->manager->registration == NULL ||
			run->partition->manager->registration->fresh || run->is_adopted ||
			(run->partition->checkpoint.handled &&
				run->offset > run->partition->checkpoint.adopted))) {
		ac_run_end(run, AC_ENDING(CANCELLED));
	} else if (run->head.cancel == AC_CANCEL_NONE) {
		run->head.cancel = AC_CANCEL_ASKED;
	}
}

static bool ask_may_continue(const struct ac_run *run)
{
	return !run->head.released || ac_run_has_ended(run) || run->head.failures > 0 ||
	       run->head.held || ac_run_is_retrying(run);
}

/* Returns true if the run's status already shows the operator what `troupe process continue` would
 * approve: the run's replay differs from its stored operations, or the run is stuck at a command
 * that may already have taken effect. */
static bool ask_has_shown_risk(const struct ac_run *run)
{
	bool has = run->head.differs;
	for (uint32_t i = 0; i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		has = has || (ac_op_is_pending(op) && op->doubt_ms != 0 && op->failing_ms != 0);
	}
	return has && !run->head.held;
}

static void ask_change_run(const struct ac_ask *ask, struct ac_run *run)
{
	if (ask->call->operation == AC_OP_RUNS_SKIP) {
		rt_log(RT_LOG_WARN, "runs", "%s skips %u:%llu, %.*s event %llu (%s)",
			ask->manager->name, ask->shard->index, (unsigned long long)run->offset,
			RT_BYTES_ARG(run->entity->pid), (unsigned long long)run->head.seq,
			run->head.event);
		ac_run_skip(run);
	} else if (!ac_run_has_ended(run)) {
		run->retry_ms = 0;
		run->goes_to_owner = true;
		/* If a restore suspended the run because values in its event were erased, the run
		 * may issue different commands when it resumes. Remember that, so that the
		 * operator's Continue which resumes the run does not also approve those differences
		 * before they have been shown. */
		run->head.erased =
			run->head.erased ||
			(run->head.held && strcmp(run->head.error, AC_RUN_HELD_FOR_ERASURE) == 0);
		const bool accepts =
			run->head.erased ? ask_has_shown_risk(run) : ask_may_continue(run);
		run->head.continued = run->head.continued ||
				      (ask->call->operation == AC_OP_RUNS_CONTINUE && accepts);
		if (run->head.held && ask->call->in.position.size == 0) {
			/* A recovery or restore has suspended the run. Resuming it needs a token
			 * that covers all entities, not just some. */
			run->head.held = false;
			ac_run_recover(run);
		}
		if (ask->call->operation == AC_OP_RUNS_CANCEL) {
			ask_cancel(run);
		}
		ac_run_changed(run, true);
		ac_run_wake(run);
	}
}

/* Fails the call and returns false if the runs at the offset only wait, and have not halted. The
 * operator's Continue lets a run differ from its stored operations, so for such a run it would
 * approve in advance whatever a later deploy does differently. */
static bool ask_has_difference(struct ac_ask *ask, const struct ac_partition *partition)
{
	struct ac_run *run = ac_partition_find(partition, ask->offset, NULL);
	bool has = run == NULL;
	for (; !has && run != NULL; run = ac_partition_find(partition, ask->offset, run)) {
		has = ask_may_continue(run);
	}
	if (!has) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_CONFLICT,
			"the run of %s at %u:%llu has not halted", ask->manager->name,
			ask->shard->index, (unsigned long long)ask->offset);
	}
	return has;
}

bool ac_ask_change(struct ac_ask *ask)
{
	const bool skips = ask->call->operation == AC_OP_RUNS_SKIP;
	struct ac_partition *partition = ask_find_runs(ask, AC_MAY_COMMAND);
	uint32_t count = 0;
	if (partition == NULL || ac_partition_is_reading(partition, ask->offset)) {
		return false;
	}
	if (ask->stage == 0 && ask->call->operation == AC_OP_RUNS_CONTINUE &&
		!ask_has_difference(ask, partition)) {
		return true;
	}
	for (struct ac_run *run = NULL; ask->stage == 0 && (run = ac_partition_find(partition,
								    ask->offset, run)) != NULL;) {
		if (!ac_run_has_ended(run) || run->head.expires_ms != 0) {
			ask_change_run(ask, run);
			count++;
		}
	}
	if (ask->stage == 0 && count == 0 && (skips || ask->offset > partition->read)) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_REFUSED, "%s has no run at %u:%llu: %s",
			ask->manager->name, ask->shard->index, (unsigned long long)ask->offset,
			ask->offset > partition->read ? "it has not read that far"
						      : "it is already past that event");
		return true;
	}
	ask->stage = 1;
	return ask_reply_runs(ask, partition, false);
}
