/* sessions.c - workers' sessions with one thread: the calls Open, Poll and Send, and leases. */
#include <stdio.h>

#include "actors/call/fair_share.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"
#include "proto/buffer_fields.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"

#define LEASE_MS     3000u
#define LEASE_MIN_MS 100u
#define LEASE_MAX_MS 3600000u
#define POLL_MS      1000u
#define POLL_MAX_MS  5000u
#define WORK_BYTES   (384u * 1024u) /* soft limit; the last message may exceed it */
/* Most runs that one response to a Poll starts, so that a slow worker polls again within its
 * lease. */
#define WORK_STARTS  128u
#define ALL_STARTS   384u

enum { /* field numbers of the Work message */
	WORK_NUMBER = 1,
	WORK_MESSAGE,
	WORK_SHARD,
	WORK_WARNING
};

static void run_session_fail_ended(struct ac_call *call)
{
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "the session has ended; open another");
}

static void run_session_answer_poll(struct ac_run_session *session)
{
	struct ac_call *poll = session->poll;
	session->poll = NULL;
	session->heard_ms = ac_runs_now_ms(session->manager->runs);
	ac_answer(session->manager->runs->host, poll);
}

static void session_take_back(struct ac_run *run, enum ac_run_session_end how, const char *worker)
{
	const struct ac_run_session *session = run->session;
	const uint32_t lease_ms = session->join->lease_ms;
	run->holder_ms =
		how == AC_SESSION_LEFT
			? 1
			: session->heard_ms +
				  (lease_ms > AC_RUN_HOLDER_MS ? lease_ms : AC_RUN_HOLDER_MS);
	run->needs_function = run->needs_function || !run->is_strict;
	ac_run_detach(run);
	if (how == AC_SESSION_LOST && ++run->head.losses >= AC_RUN_LOSSES_MAX) {
		ac_run_halt(run, false,
			"%u workers in a row have died or blocked during this run, last %.128s",
			run->head.losses, worker);
	}
}

void ac_run_session_end(struct ac_run_session *session, enum ac_run_session_end how)
{
	struct ac_manager *manager = session->manager;
	if (session->poll != NULL) {
		run_session_fail_ended(session->poll);
		run_session_answer_poll(session);
	}
	while (!TAILQ_EMPTY(&session->runs)) {
		session_take_back(TAILQ_FIRST(&session->runs), how, session->join->worker);
	}
	TAILQ_REMOVE(&manager->sessions, session, in_manager);
	manager->session_count--;
	for (uint32_t i = 0; i < manager->owner_count; i++) {
		if (manager->owners[i] == session) {
			manager->owner_count = 0;
			ac_manager_wake_runs(manager, false);
		}
	}
	manager->is_stale = true;
	ac_runs_wake(manager->runs);
	ac_readers_done(&session->readers);
	troupe__consumers__join__free_unpacked(session->join, NULL);
	rt_bytes_free(session->by);
	rt_bytes_free(session->permissions);
	rt_bytes_free(session->work);
	pr_buffer_clear(&session->out);
	free(session->warning);
	free(session);
}

/* Returns NULL, with the call failed, if the session has ended or belongs to another token. */
static struct ac_run_session *session_find(struct ac_runs *runs, uint64_t id, struct ac_call *call)
{
	const struct ac_manager *manager;
	struct ac_run_session *session;
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		TAILQ_FOREACH (session, &manager->sessions, in_manager) {
			if (session->id == id && manager->module == NULL &&
				rt_bytes_equal(session->by, call->in.by)) {
				return session;
			}
		}
	}
	run_session_fail_ended(call);
	return NULL;
}

/* Unpacks the payload into the engine's arena. Returns NULL, with the call failed, if it is
 * malformed. */
static void *session_unpack(
	struct ac_runs *runs, struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &runs->arena};
	struct rt_errinfo info;
	rt_arena_reset(&runs->arena);
	const rt_err err = call->in.json ? rt_errinfo_set(&info, RT_E_INVAL, "must be protobuf")
					 : pr_validate_large(descriptor, call->in.payload, &info);
	if (err != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "payload: %s", info.text);
		return NULL;
	}
	return RT_MUST(protobuf_c_message_unpack(
		descriptor, &allocator, call->in.payload.size, call->in.payload.data));
}

/* ---- Open ---- */

/* Returns NULL, with the call failed, if the Join is invalid. */
static Troupe__Consumers__Join *session_read_join(
	const Troupe__Runs__Open *open, struct ac_call *call)
{
	Troupe__Consumers__Join *join = pr_validate_unpack(
		&troupe__consumers__join__descriptor, NULL, ac_bytes(open->join));
	if (join == NULL || open->worker == 0 || join->n_types > AC_CONSUMER_TYPES_MAX ||
		join->lease_ms > LEASE_MAX_MS) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"Open needs a worker's number, and the Join that the cluster has accepted");
	} else if (ac_readers_check(join, call)) {
		join->version = join->version != 0 ? join->version : 1;
		join->lease_ms = join->lease_ms == 0             ? LEASE_MS
				 : join->lease_ms < LEASE_MIN_MS ? LEASE_MIN_MS
								 : join->lease_ms;
		ac_join_sort_types(join);
		return join;
	}
	troupe__consumers__join__free_unpacked(join, NULL);
	return NULL;
}

struct ac_run_session *ac_run_session_new(struct ac_manager *manager,
	const Troupe__Runs__Open *open, Troupe__Consumers__Join *join, const struct pr_call *in)
{
	struct ac_run_session *session = RT_MUST(calloc(1, sizeof(*session)));
	*session = (struct ac_run_session){.manager = manager,
		.id = rt_random_next(&manager->runs->random) >> 11 | 1,
		.worker = open->worker,
		.join = join,
		.by = rt_bytes_dup(in->by),
		.permissions = rt_bytes_dup(in->position),
		.release = open->release,
		.opened_ms = ac_runs_now_ms(manager->runs),
		.is_relayed = open->relayed,
		.is_leaving = open->leaving,
		.out.limit = SIZE_MAX / 2};
	ac_readers_init(&session->readers, manager->runs->options.registry, join, session->by,
		&session->warning);
	TAILQ_INIT(&session->runs);
	TAILQ_INSERT_TAIL(&manager->sessions, session, in_manager);
	manager->session_count++;
	manager->is_stale = true;
	ac_manager_wake_runs(manager, true);
	return session;
}

static struct ac_run_session *session_admit(
	struct ac_manager *manager, const Troupe__Runs__Open *open, struct ac_call *call)
{
	const struct ac_run_session *other;
	uint32_t own = 0;
	TAILQ_FOREACH (other, &manager->sessions, in_manager) {
		own += rt_bytes_equal(other->by, call->in.by);
	}
	if (manager->session_count == AC_SESSIONS_MAX ||
		(call->in.by.size > 0 &&
			own >= ac_fair_share(own, manager->session_count, AC_SESSIONS_MAX))) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, POLL_MS,
			"%s has %u workers already, which is the limit", manager->name,
			manager->session_count);
		return NULL;
	}
	Troupe__Consumers__Join *join = session_read_join(open, call);
	if (join == NULL) {
		return NULL;
	}
	/* End the session that this worker had through a relay (relay.h), whose node may have died
	 * without ending it. */
	struct ac_run_session *replaced = ac_manager_session(manager, join->replaces);
	if (replaced != NULL && replaced->is_relayed && rt_bytes_equal(replaced->by, call->in.by)) {
		ac_run_session_end(replaced, AC_SESSION_LEFT);
	}
	return ac_run_session_new(manager, open, join, &call->in);
}

static void session_reply_opened(struct ac_run_session *session, struct ac_call *call)
{
	const struct ac_runs *runs = session->manager->runs;
	const struct ac_run_shard *shard;
	Troupe__Runs__Opened opened = TROUPE__RUNS__OPENED__INIT;
	opened.session = session->id;
	opened.shards = RT_MUST(calloc(runs->options.shard_count, sizeof(*opened.shards)));
	TAILQ_FOREACH (shard, &runs->led, in_led) {
		opened.shards[opened.n_shards++] = shard->index;
	}
	session->heard_ms = ac_runs_now_ms(runs);
	ac_reply_message(call, &opened.base);
	free(opened.shards);
}

static bool session_knows_release(const struct ac_manager *manager, uint32_t release)
{
	const Troupe__Consumer__Registration *registration = manager->registration;
	return manager->progress != NULL && registration != NULL && release != 0 &&
	       release <= registration->releases[registration->n_releases - 1]->number;
}

bool ac_run_session_open(struct ac_ask *ask)
{
	const Troupe__Runs__Open *open = ask->message;
	struct ac_manager *manager = ac_manager_get(ask->shard->runs, open->process, ask->call);
	if (manager == NULL) {
		return true;
	}
	if (manager->module != NULL) {
		ac_call_fail_retry(ask->call, TROUPE__CODE__CODE_UNAVAILABLE, POLL_MS,
			"the process manager %s runs in the node that leads shard %u",
			manager->name, ask->shard->index);
		return true;
	}
	struct ac_run_session *session = ac_manager_session(manager, open->worker);
	/* A worker without a session has just registered its release, so reread the process
	 * manager's registration from the meta group. A worker that has a session skips this, and
	 * so can reconnect while the meta group has no leader. */
	if (session == NULL && ask->refresh == 0) {
		ask->refresh = ac_manager_refresh(manager);
	}
	const bool is_known = session_knows_release(manager, open->release);
	if (manager->refreshed < ask->refresh && !(is_known && manager->problem[0] != '\0')) {
		return false;
	}
	if (!is_known || (session != NULL && !rt_bytes_equal(session->by, ask->call->in.by))) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_NOT_FOUND,
			"release %u of the process manager %s is not registered; join again",
			open->release, manager->name);
		return true;
	}
	if (session != NULL &&
		(rt_array_has_u64(open->ended, open->n_ended, session->id) ||
			!rt_bytes_equal(session->permissions, ask->call->in.position))) {
		ac_run_session_end(session, AC_SESSION_DROPPED);
		session = NULL;
	}
	session = session != NULL ? session : session_admit(manager, open, ask->call);
	if (session != NULL) {
		session_reply_opened(session, ask->call);
	}
	return true;
}

/* ---- Poll ---- */

void ac_run_session_tell(struct ac_run_session *session, const Troupe__Runs__ToWorker *message)
{
	pr_buffer_message(&session->out, WORK_MESSAGE, &message->base);
	RT_ASSERT(!session->out.failed);
	ac_runs_wake(session->manager->runs);
}

/* Returns true if the session can take another run. A worker has a session with every shard thread
 * of the cluster. Each thread starts only a share of ALL_STARTS runs, in proportion to the shards
 * that it leads, so that the time in which the worker serves all its sessions once does not grow
 * with the cluster. */
bool ac_run_session_has_capacity(const struct ac_run_session *session)
{
	const struct ac_runs *runs = session->manager->runs;
	const struct ac_module *module = session->manager->module;
	return session->run_count < AC_SESSION_RUNS && session->starts < WORK_STARTS &&
	       session->out.size < 2 * WORK_BYTES &&
	       (module != NULL ? !ac_module_is_full(module)
			       : session->starts * runs->options.shard_count <
					 ALL_STARTS * runs->led_count);
}

/* Moves as many messages from session->out to `work` as fit. */
static void session_take_messages(struct ac_run_session *session, struct pr_buffer *work)
{
	struct pr_buffer *out = &session->out;
	struct rt_bytes rest = rt_bytes_of(out->data, out->size);
	struct pr_field field;
	if (out->size <= WORK_BYTES) {
		*work = *out;
		*out = (struct pr_buffer){.limit = work->limit};
		return;
	}
	while (out->size - rest.size < WORK_BYTES && pr_field_next(&rest, &field) > 0) {
	}
	pr_buffer_add(work, out->data, out->size - rest.size);
	memmove(out->data, rest.data, rest.size);
	out->size = rest.size;
}

static void run_session_serve(struct ac_run_session *session)
{
	const struct ac_run_shard *shard;
	struct pr_buffer work = {.limit = SIZE_MAX / 2};
	if (session->out.size == 0 && !session->has_new_shards && session->warning == NULL) {
		if (ac_runs_now_ms(session->manager->runs) >= session->poll_until_ms) {
			run_session_answer_poll(session);
		}
		return;
	}
	session_take_messages(session, &work);
	pr_buffer_varint(&work, WORK_NUMBER, ++session->number);
	for (shard = TAILQ_FIRST(&session->manager->runs->led);
		session->has_new_shards && shard != NULL; shard = TAILQ_NEXT(shard, in_led)) {
		uint8_t field[11] = {WORK_SHARD << 3 | PR_WIRE_VARINT};
		pr_buffer_add(&work, (const char *)field,
			(size_t)(pr_varint_put(field + 1, shard->index) - field));
	}
	if (session->warning != NULL) {
		pr_buffer_bytes(&work, WORK_WARNING, rt_bytes_str(session->warning));
	}
	free(session->warning);
	session->warning = NULL;
	session->has_new_shards = false;
	session->starts = 0;
	session->work = rt_bytes_of(work.data, work.size);
	ac_call_payload(session->poll, session->work);
	run_session_answer_poll(session);
}

void ac_run_sessions_serve(struct ac_manager *manager)
{
	const uint64_t now_ms = ac_runs_now_ms(manager->runs);
	struct ac_run_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &manager->sessions, in_manager, next) {
		if (TAILQ_EMPTY(&manager->runs->led)) {
			ac_run_session_end(session, AC_SESSION_DROPPED);
		} else if (manager->module != NULL) {
			ac_module_serve(session);
		} else if (session->poll != NULL) {
			run_session_serve(session);
		} else if (now_ms >= session->heard_ms + session->join->lease_ms) {
			rt_log(RT_LOG_INFO, "runs", "process %s: worker %.128s has lost its lease",
				manager->name, session->join->worker);
			ac_run_session_end(session, AC_SESSION_LOST);
		}
	}
}

void ac_run_sessions_wake_ready(const struct ac_manager *manager)
{
	struct ac_run_shard *shard;
	TAILQ_FOREACH (shard, &manager->runs->led, in_led) {
		if (!TAILQ_EMPTY(&manager->partitions[shard->index]->ready)) {
			ac_run_shard_wake(shard);
		}
	}
	ac_runs_wake(manager->runs);
}

void ac_run_session_poll(struct ac_run_shard *shard, struct ac_call *call)
{
	struct ac_runs *runs = shard->runs;
	const Troupe__Runs__Poll *poll =
		session_unpack(runs, call, &troupe__runs__poll__descriptor);
	struct ac_run_session *session =
		poll != NULL ? session_find(runs, poll->session, call) : NULL;
	if (session != NULL && !rt_bytes_equal(session->permissions, call->in.position)) {
		/* The token was replaced by one with the same name and other permissions. */
		run_session_fail_ended(call);
		session = NULL;
	}
	if (session == NULL) {
		ac_answer(runs->host, call);
		return;
	}
	if (session->poll != NULL) {
		run_session_answer_poll(session); /* The worker has abandoned its earlier poll. */
	}
	const uint64_t now_ms = ac_runs_now_ms(runs);
	const uint32_t wait_ms = poll->wait_ms != 0 ? poll->wait_ms : POLL_MS;
	const uint64_t until_ms = now_ms + (wait_ms < POLL_MAX_MS ? wait_ms : POLL_MAX_MS);
	session->called_ms = poll->silent_ms < now_ms ? now_ms - poll->silent_ms : 0;
	session->poll = call;
	session->poll_until_ms = call->deadline_ms != 0 && call->deadline_ms < until_ms
					 ? call->deadline_ms
					 : until_ms;
	if (poll->received < session->number) {
		ac_call_payload(call, session->work);
		run_session_answer_poll(session);
	} else {
		rt_bytes_free(session->work);
		session->work = (struct rt_bytes){0};
		ac_run_sessions_wake_ready(session->manager);
	}
}

/* ---- Send ---- */

struct ac_run *ac_run_session_run(const struct ac_run_session *session, uint64_t ticket)
{
	struct ac_link *link =
		ac_table_find(&session->manager->runs->by_ticket, rt_hash_mix(ticket), NULL);
	struct ac_run *run = link != NULL ? RT_CONTAINER(link, struct ac_run, by_ticket) : NULL;
	return run != NULL && run->session == session && run->ticket == ticket ? run : NULL;
}

/* Returns the permission that access control found missing for this message; empty if none. The
 * lines of *denials are in message order, and are consumed as they are used. */
static struct rt_bytes session_denial(struct rt_bytes *denials, size_t message)
{
	const uint8_t *end = denials->size > 0 ? memchr(denials->data, '\n', denials->size) : NULL;
	const uint8_t *at = denials->data;
	size_t number = 0;
	if (end == NULL) {
		return (struct rt_bytes){0};
	}
	while (at < end && *at >= '0' && *at <= '9') {
		number = number * 10 + (size_t)(*at++ - '0');
	}
	const bool is_last = *at == '+';
	at += is_last + 1;
	if (message < number || at >= end) {
		return (struct rt_bytes){0};
	}
	if (!is_last) {
		*denials = rt_bytes_of(end + 1, denials->size - (size_t)(end + 1 - denials->data));
	}
	return rt_bytes_of(at, (size_t)(end - at));
}

/* Sets run->retrying to the text with which a worker with an older package (relay.h) reports that
 * it is retrying something; an empty text clears the field. The text is kept in the run and not in
 * an operation, because the run may have no operation yet. */
static void session_take_retrying(struct ac_run *run, const char *text)
{
	if (run->retrying == NULL) {
		run->retrying_ms = ac_runs_now_ms(ac_run_engine(run));
	}
	free(run->retrying);
	run->retrying = NULL;
	if (text[0] != '\0') {
		run->retrying = RT_MUST(strndup(text, ac_runs_text(rt_bytes_str(text)).size));
		ac_run_note_error(run, rt_bytes_str(text));
	}
}

static void session_take_report(struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	struct ac_op *op = ac_replay_op(run, message->op);
	if (message->kind == AC_OP(NOTE) && run->session->is_relayed) {
		session_take_retrying(run, message->error);
	}
	if (op == NULL || !ac_op_is_pending(op)) {
		return;
	}
	if (message->kind == AC_OP(ATTEMPTED)) {
		ac_step_attempted(op, message);
	} else {
		ac_runs_keep_text(&op->note, rt_bytes_str(message->error));
	}
}

void ac_run_session_take(struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	ac_run_wake(run);
	run->moved_ms = ac_runs_now_ms(ac_run_engine(run));
	switch (message->kind) {
	case AC_OP(COMMAND):
	case AC_OP(STEP):
	case AC_OP(SLEEP):
	case AC_OP(WAIT):
	case AC_OP(PATCH):
		ac_replay_claim(run, message);
		break;
	case AC_OP(CANCEL):
		ac_replay_cancel(run, message->op);
		break;
	case AC_OP(ATTEMPTED):
	case AC_OP(NOTE):
		session_take_report(run, message);
		break;
	case AC_OP(IDLE):
		run->is_idle = message->seen == run->sent;
		run->is_strict = (message->flags & AC_FLAG_STRICT) != 0;
		break;
	case AC_OP(END):
		ac_run_finish(run, message);
		break;
	case AC_OP(HALT):
		ac_run_halt(run, false, "%s",
			message->error[0] != '\0' ? message->error : "it has failed");
		break;
	default:
		ac_run_halt(run, false,
			"the worker has sent a message of the unknown kind %d; upgrade the nodes",
			(int)message->kind);
	}
}

static void session_take_all(
	struct ac_run_session *session, const Troupe__Runs__Send *send, const struct pr_call *in)
{
	struct rt_bytes denials = in->position;
	for (size_t i = 0; i < send->n_messages; i++) {
		struct ac_run *run = ac_run_session_run(session, send->messages[i]->run);
		const struct rt_bytes denial = session_denial(&denials, i);
		if (run == NULL) {
			continue;
		}
		if (denial.size > 0) {
			ac_run_halt(run, false, "the token %.*s lacks the permission \"%.*s\"",
				RT_BYTES_ARG(in->by), RT_BYTES_ARG(denial));
		} else {
			ac_run_session_take(run, send->messages[i]);
		}
	}
}

void ac_run_session_send(struct ac_run_shard *shard, struct ac_call *call)
{
	struct ac_runs *runs = shard->runs;
	const Troupe__Runs__Send *send =
		session_unpack(runs, call, &troupe__runs__send__descriptor);
	struct ac_run_session *session =
		send != NULL ? session_find(runs, send->session, call) : NULL;
	if (session != NULL && send->n_messages > 0 && send->number > session->received + 1) {
		/* A gap in the numbers: an earlier Send call was lost. */
		ac_run_session_end(session, AC_SESSION_DROPPED);
		run_session_fail_ended(call);
	} else if (session != NULL) {
		struct ac_manager *manager = session->manager;
		session->heard_ms = ac_runs_now_ms(runs);
		if (send->number > session->received) {
			session->received = send->number;
			session_take_all(session, send, &call->in);
		}
		ac_run_sessions_wake_ready(manager);
		if (send->leave) {
			ac_run_session_end(session, AC_SESSION_LEFT);
		} else if (send->leaving && !session->is_leaving) {
			session->is_leaving = manager->is_stale = true;
			ac_manager_wake_runs(manager, false);
		}
	}
	ac_answer(runs->host, call);
}
