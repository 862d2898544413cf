/*
 * waits.c - finds the event that a run waits for. A wait first searches the entity's past events,
 * so an event that came early is not missed. It then stores a watch in the entity's shard
 * (watches.c), which sends the call Wake when a matching event is committed. tests/spin/ has a
 * model.
 *
 *   read the history --none--> store a watch --> read again --none--> watching
 *   watching --Wake with the event--> outcome
 *            --Wake without one, or the deadline--> read the history
 *
 * Only the run's own shard sets the outcome, so a wait has exactly one. An event's timestamp says
 * whether it met the deadline.
 */
#include "actors/call/sweep_calls.h"
#include "actors/consumer/runs/runs_core.h"
#include "proto/field.h"
#include "runtime/base/text.h"

#define WATCH_MAX_MS   (90 * AC_RUN_KEEP_MS) /* a waiting run renews its watch after this time */
#define WATCH_SLACK_MS 3600000u
#define DELETED        "the entity was deleted"

bool ac_wait_names_have(const char *names, struct rt_bytes name)
{
	for (struct rt_bytes item; rt_text_next_item(&names, &item);) {
		if (rt_bytes_equal(item, name)) {
			return true;
		}
	}
	return false;
}

static void wait_take_event(struct ac_op *op, const struct pr_event *event, struct rt_bytes page)
{
	ac_partition_add_cause(op->run->partition, event->shard, event->offset);
	/* Until the deadline, accept any event, even if a wrong clock has stamped it as late. */
	if (op->row.deadline_ms != 0 && pr_event_logged_ms(event) > op->row.deadline_ms &&
		ac_runs_time(ac_run_engine(op->run))->earliest_ms >= op->row.deadline_ms) {
		ac_op_settle(op, AC_OUTCOME(TIMEOUT));
		return;
	}
	op->row.shard = event->shard;
	op->row.offset = event->offset;
	op->row.seq = event->seq;
	if (ac_event_is_deleted(event->manifest)) {
		ac_op_settle(op, AC_OUTCOME(DELETED));
	} else {
		ac_runs_keep_bytes(&op->row.result, page);
		ac_op_settle(op, AC_OUTCOME(OK));
	}
}

/* ---- the history ---- */

static void wait_succeeded(struct ac_op *op)
{
	op->failures = 0;
	op->failing_ms = 0;
	ac_runs_keep_text(&op->note, (struct rt_bytes){0});
	ac_run_wake(op->run);
}

static void wait_history_read(void *owner, const struct ac_call *call)
{
	struct ac_op *op = owner;
	struct rt_bytes rest = call->out.payload;
	struct pr_page page = {0};
	struct pr_field field;
	struct pr_event event;
	if (call->out.code == TROUPE__CODE__CODE_NOT_FOUND &&
		rt_bytes_has_prefix(call->out.error, DELETED)) {
		op->row.shard = call->out.shard;
		op->row.offset = call->out.offset;
		ac_partition_add_cause(op->run->partition, call->out.shard, call->out.offset);
		ac_op_settle(op, AC_OUTCOME(DELETED));
		return;
	}
	if (call->out.code != TROUPE__CODE__CODE_NOT_FOUND &&
		(call->out.code != TROUPE__CODE__CODE_OK || !pr_page_read(rest, &page))) {
		ac_op_failed(op, call);
		return;
	}
	for (const uint8_t *at = rest.data; pr_field_next(&rest, &field) > 0; at = rest.data) {
		if (field.number != 1 || !pr_event_read(field.bytes, &event)) {
			continue;
		}
		if (ac_wait_names_have(op->row.name, event.manifest)) {
			const struct rt_bytes found = rt_bytes_of(at, (size_t)(rest.data - at));
			if (ac_op_can_keep(op, found)) {
				wait_succeeded(op);
				wait_take_event(op, &event, found);
			}
			return;
		}
		op->row.after = event.seq;
	}
	wait_succeeded(op);
	if (page.more || op->reread) {
		return;
	}
	if (op->is_last) {
		ac_op_settle(op, AC_OUTCOME(TIMEOUT));
	} else if (op->has_watch) {
		op->row.watching = true;
		ac_op_changed(op, false);
	} else {
		op->wants_watch = true;
	}
}

static void wait_read_history(struct ac_op *op, bool is_last)
{
	uint8_t read[11];
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
		.type = rt_bytes_str(op->row.type),
		.id = ac_bytes(op->row.id),
		.payload = rt_bytes_of(
			read, (size_t)(pr_number_put(read, 1, op->row.after + 1) - read)),
		.json = true};
	op->reread = op->wants_watch = false;
	op->is_last = is_last;
	ac_request_send(
		&ac_run_engine(op->run)->requests, &op->request, &in, wait_history_read, op);
}

/* ---- the watch ---- */

static void wait_send_watch(
	struct ac_op *op, uint64_t until_ms, struct ac_request **slot, ac_request_done *done)
{
	const struct ac_run *run = op->run;
	struct ac_runs *runs = ac_run_engine(run);
	const struct ac_call target = {
		.in = {.type = rt_bytes_str(op->row.type), .id = ac_bytes(op->row.id)}};
	Troupe__Runs__Watch watch = TROUPE__RUNS__WATCH__INIT;
	char id[PR_ID_MAX + 1], entity[PS_PID_MAX + 1], at[PS_PID_MAX];
	const struct rt_bytes pid = ac_call_pid(&target, at);
	*rt_bytes_put(id, target.in.id) = '\0';
	*rt_bytes_put(entity, run->entity->pid) = '\0';
	watch.type = op->row.type;
	watch.id = id;
	watch.names = op->row.name;
	watch.after = op->row.after;
	watch.json = true;
	watch.until_ms = until_ms;
	watch.process = run->partition->manager->name;
	watch.shard = run->partition->shard->index;
	watch.offset = run->offset;
	watch.index = run->index;
	watch.entity = entity;
	watch.op = op->row.index;
	watch.round = op->row.round;
	watch.cause = until_ms == 0 ? run->written : 0;
	ac_runs_request(runs, slot,
		runs->port->shard_of(rt_hash(pid.data, pid.size), runs->options.shard_count),
		&watch.base, done, op);
}

static void wait_watch_stored(void *owner, const struct ac_call *call)
{
	struct ac_op *op = owner;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		ac_op_failed(op, call);
		return;
	}
	wait_succeeded(op);
	/* A watch fires only once. If its Wake call, which sets `reread`, arrived before this
	 * confirmation that the watch was stored, the watch is already gone. */
	op->has_watch = !op->reread;
	op->wants_watch = false;
	op->row.shard = call->out.shard;
	op->row.offset = call->out.offset;
	ac_partition_add_cause(op->run->partition, call->out.shard, call->out.offset);
}

void ac_wait_unwatch(struct ac_op *op)
{
	struct ac_request *request = NULL;
	wait_send_watch(op, 0, &request, NULL);
	ac_request_cancel(&request);
	op->row.watching = op->has_watch = false;
}

void ac_wait_run(struct ac_op *op)
{
	struct ac_run *run = op->run;
	if (op->request != NULL || !ac_op_is_durable(op) || !ac_run_is_after(run, op->retry_ms)) {
		return;
	}
	op->sent_ms = ac_runs_now_ms(ac_run_engine(run));
	const uint64_t deadline_ms = op->row.deadline_ms;
	const bool is_late = deadline_ms != 0 && ac_run_is_time(run, deadline_ms);
	if (is_late || (!op->row.watching && !op->wants_watch)) {
		wait_read_history(op, is_late);
	} else if (!op->row.watching) {
		const uint64_t most_ms = ac_runs_time(ac_run_engine(run))->wall_ms + WATCH_MAX_MS;
		op->row.round++;
		op->reread = false;
		wait_send_watch(op,
			deadline_ms != 0 && deadline_ms < most_ms ? deadline_ms + WATCH_SLACK_MS
								  : most_ms,
			&op->request, wait_watch_stored);
	}
}

/* ---- Wake ---- */

/* Handles a Wake call, by which another shard reports an event that matches this wait's watch; that
 * shard then removes the watch. The event becomes the wait's outcome only if the wait has searched
 * the entity's history since storing the watch (`watching`). Otherwise an earlier event may match
 * too, so the history is read again. */
static void wait_take_wake(struct ac_op *op, const Troupe__Runs__Watch *watch)
{
	struct rt_bytes page = ac_bytes(watch->event);
	struct pr_event event;
	if (op->row.kind != AC_OP(WAIT) || !ac_op_is_pending(op) || watch->round != op->row.round) {
		return;
	}
	const bool is_first = op->row.watching && pr_page_next(&page, &event) == 1 &&
			      rt_bytes_is(event.type, op->row.type) &&
			      rt_bytes_equal(event.id, ac_bytes(op->row.id));
	op->row.watching = op->has_watch = op->wants_watch = false;
	op->reread = true;
	ac_op_changed(op, false);
	ac_run_wake(op->run);
	if (is_first) {
		wait_take_event(op, &event, ac_bytes(watch->event));
	}
}

static struct ac_partition *wake_partition(
	const struct ac_run_shard *shard, const Troupe__Runs__Watch *watch)
{
	const struct ac_manager *manager =
		ac_manager_find(shard->runs, rt_bytes_str(watch->process));
	struct ac_partition *partition = manager != NULL ? manager->partitions[shard->index] : NULL;
	return partition != NULL && partition->state == AC_PARTITION_RUNNING ? partition : NULL;
}

/* Prepares to load the runs that the Wake names and that are not in memory. */
static bool wake_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	const Troupe__Runs__Wake *wake = load->ask->message;
	Troupe__Runs__Wake *absent = load->request = ac_load_alloc(load, sizeof(*absent));
	absent->watches = ac_load_alloc(load, wake->n_watches * sizeof(*absent->watches));
	for (size_t i = 0; i < wake->n_watches; i++) {
		const struct ac_partition *partition = wake_partition(shard, wake->watches[i]);
		Troupe__Runs__Watch key = *wake->watches[i];
		if (partition == NULL) {
			return false;
		}
		key.event = (ProtobufCBinaryData){0};
		key.json = ac_manager_is_json(partition->manager);
		if (ac_partition_find_at(partition, key.offset, key.index) == NULL) {
			absent->watches[absent->n_watches++] = pr_copy(&key.base, &load->allocator);
		}
	}
	load->wants_triggers = true;
	return true;
}

static rt_err wake_work(struct ac_run_load *load)
{
	const Troupe__Runs__Wake *absent = load->request;
	load->most = UINT32_MAX;
	for (size_t i = 0; i < absent->n_watches; i++) {
		const Troupe__Runs__Watch *watch = absent->watches[i];
		char at[PS_TIMER_NAME_MAX];
		const struct rt_bytes name =
			ac_run_name_print(&(struct ac_run_name){rt_bytes_str(watch->process),
						  watch->offset, watch->index, AC_RUN_NO_OP},
				at);
		load->json = watch->json;
		load->bytes = 0;
		RT_TRY(ac_load_entity(
			load, rt_bytes_str(watch->entity), name, name, AC_RUN_QUEUE_NONE));
	}
	return RT_OK;
}

static void wake_finish(struct ac_run_load *load)
{
	const struct ac_run_shard *shard = load->shard;
	const Troupe__Runs__Wake *wake = load->ask->message;
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		(void)ac_partition_take(
			ac_manager_find(shard->runs, found->name.process)->partitions[shard->index],
			found);
	}
	for (size_t i = 0; i < wake->n_watches; i++) {
		const Troupe__Runs__Watch *watch = wake->watches[i];
		const struct ac_run *run = ac_partition_find_at(
			wake_partition(shard, watch), watch->offset, watch->index);
		if (run != NULL && watch->op < run->op_count) {
			wait_take_wake(run->ops[watch->op], watch);
		}
	}
}

static const struct ac_load_kind wake_load = {wake_prepare, wake_work, wake_finish};

bool ac_wait_wake(struct ac_ask *ask)
{
	const Troupe__Runs__Wake *wake = ask->message;
	struct ac_partition *partition;
	for (size_t i = 0; i < wake->n_watches; i++) {
		if (!ac_watch_check(wake->watches[i], ask->shard->runs, ask->call) ||
			ac_manager_get(ask->shard->runs, wake->watches[i]->process, ask->call) ==
				NULL) {
			return true;
		}
		if (wake_partition(ask->shard, wake->watches[i]) == NULL) {
			return false;
		}
	}
	if (!ac_ask_is_loaded(ask, &wake_load)) {
		return false;
	}
	TAILQ_FOREACH (partition, &ask->shard->partitions, in_shard) {
		if (!TAILQ_EMPTY(&partition->dirty) && !ac_partition_flush(partition)) {
			return false;
		}
	}
	ac_ask_answer_later(ask);
	return true;
}
