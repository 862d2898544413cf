/*
 * runs_worker.c - workers that speak proto/runs.proto, and that crash, stall, lose responses and stop
 * gracefully. A worker that is down starts again with the newest release.
 *
 * In calls and events, `who` and `node` are a worker's index, and `what` and `boot` the serial number of
 * a session or attempt. What has ended meanwhile is not found, and so is ignored.
 */
#include "proto/consumers.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/runs.h"

#define GRACE_US CS_MS(1500) /* for the attempts of a worker that stops */

static void worker_open_sessions(struct cs_worker *worker);
static void worker_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer);

static void worker_at(struct cs_worker *worker, uint64_t delay,
	void (*run)(struct cs *, struct cs_event *), uint32_t serial)
{
	const uint64_t at = worker->cs->now + delay;
	cs_at(worker->cs, at > worker->stalled_until ? at : worker->stalled_until,
		(struct cs_event){.run = run, .node = worker->index, .boot = serial});
}

/* Returns the event's worker, or NULL if that is stalled, in which case the event happens later. */
static struct cs_worker *worker_of(struct cs *cs, struct cs_event *event)
{
	struct cs_worker *worker = &cs->runs->workers[event->node];
	if (worker->stalled_until <= cs->now) {
		return worker;
	}
	cs_at(cs, worker->stalled_until, *event);
	event->data = NULL;
	return NULL;
}

static void worker_call(struct cs_worker *worker, uint32_t shard, struct cs_service_call call)
{
	char id[12];
	snprintf(id, sizeof(id), "%u", shard);
	call.type = AC_RUNS_TYPE;
	call.id = id;
	call.query = call.once = true;
	call.answered = worker_answered;
	call.who = worker->index;
	cs_service_call_send(worker->cs, &call);
}

/* ---- sessions ---- */

static struct cs_session *session_find(const struct cs_worker *worker, uint32_t serial)
{
	struct cs_session *session = worker->sessions;
	while (session != NULL && session->serial != serial) {
		session = session->next;
	}
	return session;
}

static uint32_t session_any_shard(const struct cs_session *session)
{
	uint32_t shard = cs_below(session->worker->cs, CS_SHARDS);
	while ((session->shards >> shard & 1) == 0) {
		shard = (shard + 1) % CS_SHARDS;
	}
	return shard;
}

static uint32_t session_bits(const uint32_t *shards, size_t count)
{
	uint32_t bits = 0;
	for (size_t i = 0; i < count; i++) {
		bits |= 1u << shards[i];
	}
	return bits;
}

static struct cs_execution *session_execution(const struct cs_session *session, uint64_t id)
{
	struct cs_execution *execution = session->executions;
	while (execution != NULL && execution->id != id) {
		execution = execution->next;
	}
	return execution;
}

/* Drops the session's executions of this run, or all of them if `run` is NULL. */
static void session_drop(struct cs_session *session, const struct cs_run *run)
{
	for (struct cs_execution **at = &session->executions, *execution;
		(execution = *at) != NULL;) {
		if (run == NULL || execution->run == run) {
			*at = execution->next;
			free(execution);
		} else {
			at = &execution->next;
		}
	}
}

static void session_shift(struct cs_session *session, uint32_t count)
{
	for (uint32_t i = 0; i < session->outbox_count; i++) {
		if (i < count) {
			CS_FREE(session->outbox[i]);
		} else {
			session->outbox[i - count] = session->outbox[i];
		}
	}
	session->outbox_count -= count;
}

static void session_end(struct cs_session *session)
{
	struct cs_worker *worker = session->worker;
	struct cs_session **at = &worker->sessions;
	while (*at != session) {
		at = &(*at)->next;
	}
	*at = session->next;
	worker->ended[worker->ended_count++ % CS_ENDED_SESSIONS] = session->id;
	session_drop(session, NULL);
	session_shift(session, session->outbox_count);
	free(session->outbox);
	free(session);
}

static void session_poll(struct cs_session *session)
{
	Troupe__Runs__Poll poll = TROUPE__RUNS__POLL__INIT;
	poll.session = session->id;
	poll.received = session->received;
	poll.wait_ms = session->worker->cs->runs->lease_ms / 4;
	worker_call(session->worker, session_any_shard(session),
		(struct cs_service_call){.name = "Poll",
			.message = &poll.base,
			.wait_ms = poll.wait_ms,
			.what = session->serial});
}

static void session_transmit(struct cs_session *session)
{
	Troupe__Runs__Send send = TROUPE__RUNS__SEND__INIT;
	send.session = session->id;
	send.number = session->number;
	send.messages = session->outbox;
	send.n_messages = session->sending;
	send.leaving = session->says_leaving;
	send.leave = session->says_leave;
	worker_call(session->worker, session_any_shard(session),
		(struct cs_service_call){
			.name = "Send", .message = &send.base, .what = session->serial});
}

/* A Send may end anywhere, as one does that is full. */
static void session_flush(struct cs_session *session)
{
	const struct cs_worker *worker = session->worker;
	const bool has_news = session->outbox_count > 0 ||
			      session->says_leaving != worker->is_leaving ||
			      session->says_leave != worker->has_left;
	if (session->is_sending || !has_news) {
		return;
	}
	session->is_sending = true;
	session->number++;
	session->sending = session->outbox_count;
	if (session->sending > 1 && cs_chance(worker->cs, 10)) {
		session->sending = 1 + cs_below(worker->cs, session->sending);
	}
	session->says_leaving = worker->is_leaving;
	session->says_leave = worker->has_left;
	session_transmit(session);
}

void cs_session_send(struct cs_session *session, const Troupe__Runs__ToNode *message)
{
	struct cs *cs = session->worker->cs;
	uint8_t packed[400];
	RT_ASSERT(troupe__runs__to_node__get_packed_size(message) <= sizeof(packed));
	const struct rt_bytes bytes =
		rt_bytes_of(packed, troupe__runs__to_node__pack(message, packed));
	CS_TRACE(cs, "w%u session %u execution %" PRIu64 " sends %s op %u seen %u %s %.*s",
		session->worker->index, session->serial, message->run,
		troupe__runs__to_node_kind__descriptor.values[message->kind].name, message->op,
		message->seen, message->name, (int)message->id.len, (const char *)message->id.data);
	RT_ARRAY_GROW(session->outbox, session->outbox_cap, session->outbox_count + 1);
	session->outbox[session->outbox_count++] =
		cs_timed_unpack(cs, &troupe__runs__to_node__descriptor, bytes);
}

/* ---- attempts ---- */

static void attempt_report(const struct cs_worker *worker, const struct cs_attempt *attempt)
{
	struct cs_session *session = session_find(worker, attempt->session);
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	char result[12];
	if (session == NULL || session_execution(session, attempt->execution) == NULL) {
		return;
	}
	snprintf(result, sizeof(result), "%u", attempt->serial);
	message.kind = CS_TO_NODE(ATTEMPTED);
	message.run = attempt->execution;
	message.op = attempt->op;
	message.attempt = attempt->number;
	if (attempt->has_failed) {
		message.error = CS_TEXT("the bank is closed");
	} else {
		message.payload = (ProtobufCBinaryData){strlen(result), (uint8_t *)result};
	}
	cs_session_send(session, &message);
	session_flush(session);
}

static void attempt_end(struct cs *cs, struct cs_event *event)
{
	struct cs_worker *worker = worker_of(cs, event);
	struct cs_attempt *attempt = worker != NULL ? worker->attempts : NULL;
	while (attempt != NULL && attempt->serial != event->boot) {
		attempt = attempt->next;
	}
	if (attempt != NULL) {
		attempt->is_running = false;
		attempt_report(worker, attempt);
	}
}

static struct cs_attempt **attempt_find(struct cs_worker *worker, ProtobufCBinaryData key)
{
	const uint64_t hash = rt_hash(key.data, key.len);
	struct cs_attempt **at = &worker->attempts;
	while (*at != NULL && (*at)->key_hash != hash) {
		at = &(*at)->next;
	}
	return at;
}

static void attempt_forget(struct cs_attempt **at)
{
	struct cs_attempt *attempt = *at;
	if (attempt != NULL) {
		*at = attempt->next;
		free(attempt);
	}
}

static void attempt_begin(struct cs_execution *execution, const Troupe__Runs__ToWorker *message)
{
	struct cs_worker *worker = execution->session->worker;
	struct cs *cs = worker->cs;
	struct cs_attempt **at = attempt_find(worker, message->key);
	CS_CHECK(cs, message->op < execution->op_count, "run %u gets AN ATTEMPT OF NO OPERATION",
		execution->run->number);
	const bool is_new = *at == NULL || (!(*at)->is_running && (*at)->has_failed &&
						   (*at)->number != message->attempt);
	struct cs_attempt *attempt = *at = *at != NULL ? *at : RT_MUST(calloc(1, sizeof(**at)));
	attempt->session = execution->session->serial;
	attempt->execution = execution->id;
	attempt->op = message->op;
	attempt->number = message->attempt;
	if (is_new) {
		attempt->run = execution->run;
		attempt->slot = execution->ops[message->op].slot;
		const struct cs_action *step = cs_program_action(attempt->run, attempt->slot);
		attempt->serial = ++cs->runs->serial;
		attempt->key_hash = rt_hash(message->key.data, message->key.len);
		attempt->started_at = cs->now;
		attempt->is_running = true;
		attempt->has_failed = message->attempt <= step->failures;
		cs_effects_attempt_begins(execution, attempt);
		worker_at(worker, cs_below(cs, step->work_max_us), attempt_end, attempt->serial);
	} else if (!attempt->is_running) {
		attempt_report(worker, attempt);
	}
}

/* ---- responses ---- */

static void session_start_run(struct cs_session *session, const Troupe__Runs__ToWorker *start)
{
	struct cs *cs = session->worker->cs;
	Troupe__EventPage *page = cs_timed_unpack(cs, &troupe__event_page__descriptor,
		rt_bytes_of(start->payload.data, start->payload.len));
	CS_CHECK(cs, page->n_events == 1, "a START has %zu events", page->n_events);
	const Troupe__StoredEvent *event = page->events[0];
	struct cs_run *run = cs_runs_find(cs, event->shard, event->offset, event->index);
	CS_CHECK(cs, run != NULL && run->seq == event->seq,
		"A RUN STARTS FOR NO COMMITTED EVENT: %u:%" PRIu64, event->shard, event->offset);
	CS_FREE(page);
	CS_TRACE(cs, "w%u execution %" PRIu64 " is of run %u", session->worker->index, start->run,
		run->number);
	session_drop(session, run);
	struct cs_execution *execution = RT_MUST(calloc(1, sizeof(*execution)));
	execution->next = session->executions;
	execution->session = session;
	execution->run = run;
	execution->id = start->run;
	execution->journal_ops = start->op;
	execution->has_patch = start->key.len > 0;
	session->executions = execution;
	cs_effects_start_seen(execution);
	cs_execution_start(execution);
}

static void session_take(struct cs_session *session, const Troupe__Runs__ToWorker *message)
{
	struct cs_worker *worker = session->worker;
	struct cs_execution *execution = session_execution(session, message->run);
	CS_TRACE(worker->cs,
		"w%u session %u execution %" PRIu64 " gets %s op %u outcome %u attempt %u %s",
		worker->index, session->serial, message->run,
		troupe__runs__to_worker_kind__descriptor.values[message->kind].name, message->op,
		message->outcome, message->attempt, message->error);
	if (message->kind == CS_TO_WORKER(START)) {
		session_start_run(session, message);
	} else if (message->kind == CS_TO_WORKER(FORGET)) {
		attempt_forget(attempt_find(worker, message->key));
	} else if (execution == NULL) {
		return;
	} else if (message->kind == CS_TO_WORKER(OUTCOME)) {
		cs_execution_take(execution, message);
	} else if (message->kind == CS_TO_WORKER(ATTEMPT)) {
		attempt_begin(execution, message);
	} else {
		session_drop(session, execution->run);
	}
}

static void session_polled(struct cs_session *session, struct rt_bytes payload)
{
	Troupe__Runs__Work *work =
		cs_timed_unpack(session->worker->cs, &troupe__runs__work__descriptor, payload);
	if (work->n_shards > 0 && (work->number == 0 || work->number > session->received)) {
		session->shards = session_bits(work->shards, work->n_shards);
	}
	cs_effects_worker_heard(session->worker, session->shards);
	if (work->number > session->received) {
		session->received = work->number;
		for (size_t i = 0; i < work->n_messages && !session->worker->has_left; i++) {
			session_take(session, work->messages[i]);
		}
		for (struct cs_execution *at = session->executions; at != NULL; at = at->next) {
			cs_execution_idle(at);
		}
	}
	CS_FREE(work);
	session_flush(session);
	session_poll(session);
}

static void session_answered(
	struct cs_session *session, bool is_poll, const struct cs_answer *answer)
{
	if (answer->code == TROUPE__CODE__CODE_NOT_FOUND ||
		(answer->code == TROUPE__CODE__CODE_OK && !is_poll && session->says_leave)) {
		session_end(session);
	} else if (answer->code != TROUPE__CODE__CODE_OK) {
		(is_poll ? session_poll : session_transmit)(session);
	} else if (is_poll) {
		session_polled(session, rt_bytes_of(answer->payload, answer->size));
	} else {
		session_shift(session, session->sending);
		session->is_sending = false;
		session_flush(session);
	}
}

static void worker_opened(struct cs_worker *worker, uint32_t shard, const struct cs_answer *answer)
{
	struct cs *cs = worker->cs;
	Troupe__Runs__Opened *opened = cs_timed_unpack(
		cs, &troupe__runs__opened__descriptor, rt_bytes_of(answer->payload, answer->size));
	struct cs_session *session = worker->sessions;
	while (session != NULL && session->id != opened->session) {
		session = session->next;
	}
	if (session != NULL) {
		session->shards |= 1u << shard;
	} else if (!rt_array_has_u64(worker->ended, CS_ENDED_SESSIONS, opened->session)) {
		session = RT_MUST(malloc(sizeof(*session)));
		*session = (struct cs_session){.next = worker->sessions,
			.worker = worker,
			.id = opened->session,
			.serial = ++cs->runs->serial,
			.shards = session_bits(opened->shards, opened->n_shards),
			.node = answer->node,
			.opened_at = cs->now};
		for (uint32_t i = 0; i < cs->shape.shards; i++) {
			const uint64_t sent_at = worker->open_sent_at[i];
			if ((session->shards >> i & 1) != 0 && sent_at != 0) {
				session->opened_at =
					sent_at < session->opened_at ? sent_at : session->opened_at;
				worker->open_sent_at[i] = 0;
			}
		}
		worker->sessions = session;
		CS_TRACE(cs, "w%u has session %u at n%" PRIu64 " for shards %x", worker->index,
			session->serial, session->node, session->shards);
		CS_CHECK(cs, session->shards != 0, "a session has no shards");
		cs_effects_worker_heard(worker, session->shards);
		session_poll(session);
		session_flush(session);
	}
	CS_FREE(opened);
}

/* A response on its way to a worker, which may be stalled. */
struct worker_response {
	uint64_t worker;
	char name;               /* the first letter of the call's */
	struct cs_answer answer; /* must be last */
};

static void worker_take_response(struct cs *cs, struct cs_event *event)
{
	struct cs_worker *worker = worker_of(cs, event);
	const struct worker_response *response = event->data;
	if (worker == NULL || worker->id != response->worker) {
		return;
	}
	if (response->name == 'O') {
		worker->opening &= ~(1u << event->boot);
		if (response->answer.code == TROUPE__CODE__CODE_OK) {
			worker_opened(worker, event->boot, &response->answer);
		}
	} else if (session_find(worker, event->boot) != NULL) {
		session_answered(session_find(worker, event->boot), response->name == 'P',
			&response->answer);
	}
	worker_open_sessions(worker);
}

static void worker_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	const uint32_t code = answer->code;
	CS_CHECK(cs,
		code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_NOT_FOUND ||
			code == TROUPE__CODE__CODE_TIMEOUT,
		"a worker's %s gets code %u: %s", call->name, code, answer->error);
	struct worker_response *response = RT_MUST(malloc(sizeof(*response) + answer->size));
	response->worker = cs->runs->workers[call->who].id;
	response->name = call->name[0];
	memcpy(&response->answer, answer, sizeof(*answer) + answer->size);
	const bool backs_off = response->name == 'O' && code == TROUPE__CODE__CODE_NOT_FOUND;
	cs_at(cs, cs->now + (backs_off ? CS_MS(100) : 0),
		(struct cs_event){.run = worker_take_response,
			.node = call->who,
			.boot = call->what,
			.data = response});
}

static void worker_open(struct cs_worker *worker, uint32_t shard)
{
	Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	Troupe__Runs__Open open = TROUPE__RUNS__OPEN__INIT;
	char *types[] = {CS_TEXT(CS_ORDER)}, code[12];
	uint8_t packed[100];
	snprintf(code, sizeof(code), "%u", worker->release);
	join.kind = TROUPE__CONSUMERS__KIND__KIND_PROCESS;
	join.types = types;
	join.n_types = 1;
	join.code = code;
	join.worker = CS_TEXT("worker");
	join.lease_ms = worker->cs->runs->lease_ms;
	join.runs = true;
	open.process = CS_TEXT(CS_PROCESS);
	open.worker = worker->id;
	open.join = (ProtobufCBinaryData){troupe__consumers__join__pack(&join, packed), packed};
	open.release = worker->release;
	open.ended = worker->ended;
	open.n_ended =
		worker->ended_count < CS_ENDED_SESSIONS ? worker->ended_count : CS_ENDED_SESSIONS;
	open.leaving = worker->is_leaving;
	worker->opening |= 1u << shard;
	if (worker->open_sent_at[shard] == 0) {
		worker->open_sent_at[shard] = worker->cs->now;
	}
	worker_call(worker, shard,
		(struct cs_service_call){.name = "Open", .message = &open.base, .what = shard});
}

static void worker_open_sessions(struct cs_worker *worker)
{
	uint32_t covered = worker->opening;
	for (const struct cs_session *at = worker->sessions; at != NULL; at = at->next) {
		covered |= at->shards;
	}
	for (uint32_t shard = 0; shard < worker->cs->shape.shards && !worker->has_left; shard++) {
		if ((covered >> shard & 1) == 0) {
			worker_open(worker, shard);
		}
	}
}

/* ---- lives ---- */

static void worker_come_up(struct cs *cs, struct cs_event *event)
{
	struct cs_worker *worker = &cs->runs->workers[event->node];
	*worker = (struct cs_worker){.cs = cs,
		.id = ++cs->runs->serial,
		.index = event->node,
		.release = cs->runs->release};
	CS_TRACE(cs, "w%u starts with release %u", worker->index, worker->release);
	worker_open_sessions(worker);
}

static void worker_clear(struct cs_worker *worker)
{
	while (worker->sessions != NULL) {
		session_end(worker->sessions);
	}
	while (worker->attempts != NULL) {
		attempt_forget(&worker->attempts);
	}
	worker->id = worker->stalled_until = 0;
	cs_service_call_forget(worker->cs, worker_answered, worker->index);
}

static void worker_go_down(struct cs_worker *worker)
{
	CS_TRACE(worker->cs, "w%u is down", worker->index);
	worker_clear(worker);
	worker_at(worker, cs_below(worker->cs, CS_MS(1000)), worker_come_up, 0);
}

/* Each call takes the next step of a graceful stop. `boot` is the worker's id. */
static void worker_stop(struct cs *cs, struct cs_event *event)
{
	struct cs_worker *worker = worker_of(cs, event);
	if (worker == NULL || worker->id != event->boot) {
		return;
	}
	if (worker->has_left) {
		worker_go_down(worker);
		return;
	}
	CS_TRACE(cs, "w%u %s", worker->index, worker->is_leaving ? "leaves" : "is asked to stop");
	worker->has_left = worker->is_leaving;
	worker->is_leaving = true;
	while (worker->has_left && worker->attempts != NULL) {
		attempt_forget(&worker->attempts);
	}
	for (struct cs_session *at = worker->sessions; at != NULL; at = at->next) {
		session_flush(at);
	}
	worker_at(worker, cs_below(cs, worker->has_left ? CS_MS(100) : GRACE_US), worker_stop,
		event->boot);
}

static void set_disks_low(struct cs *cs, bool low)
{
	CS_TRACE(cs, "all disks are %s", low ? "nearly full" : "not full");
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		if (cs->nodes[id].disk != NULL) {
			mem_disk_space_low(cs->nodes[id].disk, low);
		}
	}
}

static void free_disks(struct cs *cs, struct cs_event *event)
{
	(void)event;
	set_disks_low(cs, false);
}

/* The two faults hardly ever meet by chance. */
static void fill_disks_while_down(struct cs *cs)
{
	if (cs->seed % 16 == 0) {
		set_disks_low(cs, true);
		cs_at(cs, cs->now + CS_S(1) + cs_below(cs, CS_S(15)),
			(struct cs_event){.run = free_disks});
	}
}

static void worker_suffer(struct cs *cs, struct cs_event *event)
{
	struct cs_runs *runs = cs->runs;
	struct cs_worker *worker = &runs->workers[cs_below(cs, runs->worker_count)];
	const uint32_t what = cs_below(cs, 3);
	if (cs->healed) {
		return;
	}
	cs_at(cs, cs->now + cs_below(cs, 2 * runs->worker_fault_every), *event);
	if (worker->id == 0 || worker->is_leaving) {
		return;
	}
	if (what == 0) {
		worker_go_down(worker);
		fill_disks_while_down(cs);
	} else if (what == 1) {
		worker->stalled_until = cs->now + cs_below(cs, CS_MS(2 * runs->lease_ms));
		CS_TRACE(cs, "w%u stalls until %.6f", worker->index,
			(double)worker->stalled_until / 1e6);
	} else {
		worker_at(worker, 0, worker_stop, (uint32_t)worker->id);
	}
}

void cs_workers_start(struct cs *cs)
{
	for (uint32_t i = 0; i < cs->runs->worker_count; i++) {
		cs->runs->workers[i] = (struct cs_worker){.cs = cs, .index = i};
		worker_at(&cs->runs->workers[i], cs_below(cs, CS_MS(500)), worker_come_up, 0);
	}
	if (cs->runs->worker_fault_every > 0) {
		cs_at(cs, cs->now + cs_below(cs, 2 * cs->runs->worker_fault_every),
			(struct cs_event){.run = worker_suffer});
	}
}

void cs_workers_replace(struct cs *cs)
{
	for (uint32_t i = 0; i < cs->runs->worker_count; i++) {
		struct cs_worker *worker = &cs->runs->workers[i];
		if (worker->id != 0 && !worker->is_leaving) {
			worker_at(worker, cs_below(cs, CS_MS(500)), worker_stop,
				(uint32_t)worker->id);
		}
	}
}

void cs_workers_done(struct cs *cs)
{
	for (uint32_t i = 0; i < CS_RUN_WORKERS && cs->runs->workers[i].cs != NULL; i++) {
		worker_clear(&cs->runs->workers[i]);
	}
}
