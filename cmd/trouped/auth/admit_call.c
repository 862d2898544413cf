/*
 * admit_call.c - admits a call: checks its token's rate limit, permission and concurrency limit.
 *
 * Most calls are then submitted unchanged. A call that may wait long, or that must be audited, is
 * replaced by a wrapper: a copy whose response comes back here first. So a waiting read can be
 * failed as soon as its token expires or is revoked, wherever in the cluster the copy waits. The
 * copy's late response is discarded.
 */
#include <stdio.h>

#include "actors/call/command_sender.h"
#include "actors/call/content_hash.h"
#include "actors/call/operations.h"
#include "actors/call/together_calls.h"
#include "actors/consumer/process/positional.h"
#include "actors/system/consumer_table.h"
#include "cmd/trouped/auth/auth_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/queue.h"

#define NS_PER_S             UINT64_C(1000000000)
/* A token may send one second's worth of calls in a burst, up to this many, or a tenth of its rate
 * if that is more. */
#define BURST_CALLS          100u
/* the shortest retry delay given to a rate-limited caller, so that it retries several calls
 * together */
#define RETRY_MS             50u
#define READER_RETRY_MS      500u
#define OVER_RATE            "the token %s may make %u calls a second"
/* Stands in for the hash of a token's permissions (ac_sender_mark) if the caller has no token. It
 * is even and every token's hash is odd, so the two never collide. */
#define NO_TOKEN_PERMISSIONS 2u

struct td_call_wrapper {
	struct ac_call call; /* must be the first member */
	/* The caller's original call, of which `call` is a copy; NULL once the caller has its
	 * response. For a read that may wait, the auth module's lock guards this field. */
	struct ac_call *outer;
	struct td_caller caller;
	struct td_auth *auth; /* set only to audit a removal by a caller without a token */
	LIST_ENTRY(td_call_wrapper) place;
	/* for a read that may long-poll: a copy of all the data that call.in points to */
	uint8_t bytes[];
};

static void admit_answer(struct ac_call *call)
{
	call->out.call_id = call->in.call_id;
	call->done(call);
}

/* ---- limits ---- */

/* Counts one call against the rate limit and returns 0, or returns the milliseconds to wait. */
static uint32_t admit_pace(struct td_principal *principal)
{
	uint64_t rate = principal->rate;
	uint64_t step_ns = (NS_PER_S + rate - 1) / rate;
	uint64_t burst = rate <= BURST_CALLS       ? rate
			 : rate / 10 > BURST_CALLS ? rate / 10
						   : BURST_CALLS;
	uint64_t now_ns = rt_clock_now_ns();
	uint64_t due_ns = atomic_load_explicit(&principal->account->due_ns, memory_order_relaxed);
	uint64_t next_ns;
	do {
		next_ns = (due_ns > now_ns ? due_ns : now_ns) + step_ns;
		if (next_ns > now_ns + burst * step_ns) {
			uint64_t wait_ms = (next_ns - now_ns - burst * step_ns) / RT_NS_PER_MS + 1;
			return wait_ms > RETRY_MS ? (uint32_t)wait_ms : RETRY_MS;
		}
	} while (!atomic_compare_exchange_weak_explicit(&principal->account->due_ns, &due_ns,
		next_ns, memory_order_relaxed, memory_order_relaxed));
	return 0;
}

uint32_t td_auth_prepay(struct td_caller *caller, char why[TD_RATE_TEXT])
{
	struct td_principal *principal = caller->principal;
	uint32_t wait_ms = principal != NULL && principal->rate != 0 ? admit_pace(principal) : 0;
	if (wait_ms > 0) {
		(void)snprintf(
			why, TD_RATE_TEXT, OVER_RATE, principal->token->name, principal->rate);
	}
	caller->prepaid = wait_ms == 0;
	return wait_ms;
}

void td_auth_charge(const struct td_caller *caller)
{
	struct td_principal *principal = caller->principal;
	if (principal != NULL && principal->rate != 0 && admit_pace(principal) != 0) {
		atomic_fetch_add_explicit(&principal->account->due_ns, NS_PER_S / principal->rate,
			memory_order_relaxed);
	}
}

/* Applies the rate limit; fails the call and returns false if the token is over it. This comes
 * before the permission check, which may parse the payload, so forbidden calls count too. A
 * worker's Poll for saga runs is exempt, or a worker whose commands use up the rate would lose its
 * lease. */
static bool admit_rate(const struct td_caller *caller, struct ac_call *call)
{
	struct td_principal *principal = caller->principal;
	if (principal == NULL || principal->rate == 0 || caller->prepaid ||
		ac_call_server(call) == AC_BY_LISTENER || call->operation == AC_OP_RUNS_POLL ||
		atomic_load_explicit(&principal->validity, memory_order_relaxed) != TD_VALID ||
		(call->out.retry_after_ms = admit_pace(principal)) == 0) {
		return true;
	}
	ac_call_fail(
		call, TROUPE__CODE__CODE_BUSY, OVER_RATE, principal->token->name, principal->rate);
	call->auth.limited = true;
	return false;
}

/* Reads of events have their own concurrency limit, so that waiting reads cannot block commands. */
static bool admit_reads_events(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_EVENTS || ac_call_has(call, AC_OP_IS_POLL);
}

static uint32_t admit_limit(const struct td_principal *principal, const struct ac_call *call)
{
	return admit_reads_events(call) ? principal->readers_max : principal->calls_max;
}

static _Atomic uint32_t *admit_in_flight(struct td_principal *principal, const struct ac_call *call)
{
	return admit_reads_events(call) ? &principal->account->readers : &principal->account->calls;
}

static void admit_leave(struct td_principal *principal, const struct ac_call *call)
{
	if (admit_limit(principal, call) != 0) {
		atomic_fetch_sub_explicit(
			admit_in_flight(principal, call), 1, memory_order_relaxed);
	}
}

/* Counts the call as in flight. Fails the call and returns false if that exceeds the limit. */
static bool admit_enter(struct td_principal *principal, struct ac_call *call)
{
	const char *name = principal->token->name;
	uint32_t most = admit_limit(principal, call);
	bool reads = admit_reads_events(call);
	if (most == 0 || atomic_fetch_add_explicit(admit_in_flight(principal, call), 1,
				 memory_order_relaxed) < most) {
		return true;
	}
	call->out.retry_after_ms = reads ? READER_RETRY_MS : RETRY_MS;
	ac_call_fail(call, TROUPE__CODE__CODE_BUSY, "the token %s may have %u %s at a time", name,
		most, reads ? "readers" : "calls in flight");
	admit_leave(principal, call);
	call->auth.limited = true;
	return false;
}

/* The response to a read whose token has ended meanwhile. The caller may have a new JWT by now, so
 * it is told to retry. With the old one, that retry is denied. */
static struct pr_answer admit_interruption(const struct td_principal *principal)
{
	struct pr_answer answer = td_principal_denial(principal);
	answer.code = principal->jwt != NULL ? TROUPE__CODE__CODE_UNAVAILABLE : answer.code;
	return answer;
}

/* Discards the result of a read if the token has expired or was revoked meanwhile. A worker keeps
 * the last poll of a JWT, because a lost one would end its session. */
static void admit_withhold(const struct td_principal *principal, struct ac_call *call)
{
	if (atomic_load_explicit(&principal->validity, memory_order_relaxed) != TD_VALID &&
		(ac_call_has(call, AC_OP_IS_READ) ||
			(call->in.kind == TROUPE__KIND__KIND_WORK && principal->jwt == NULL))) {
		ac_call_clear(call);
		call->out = admit_interruption(principal);
	}
}

static void admit_done(struct ac_call *call)
{
	admit_leave(call->auth.principal, call);
	admit_withhold(call->auth.principal, call);
	td_redact_answer(call->auth.principal, call);
	call->done = call->auth.done;
	admit_answer(call);
}

/* ---- wrappers ---- */

static void wrapper_deliver(struct ac_call *call)
{
	struct ac_call *outer = ((struct td_call_wrapper *)call)->outer;
	ac_call_move_answer(outer, call);
	td_caller_done(&((struct td_call_wrapper *)call)->caller);
	free(call);
	admit_answer(outer);
}

static void wrapper_audited_done(struct ac_call *call)
{
	struct td_call_wrapper *wrapper = (struct td_call_wrapper *)call;
	struct td_principal *principal = wrapper->caller.principal;
	admit_leave(principal, call);
	td_audit_operation(principal->auth, &wrapper->caller, call);
	call->done = wrapper_deliver;
	if (call->out.code == TROUPE__CODE__CODE_OK && rt_bytes_is(call->in.type, AC_TOKENS_TYPE)) {
		/* Delay the response until this node's token cache has the change, such as a
		 * revocation. */
		td_token_waiters_add(principal->auth, call, 0);
	} else {
		wrapper_deliver(call);
	}
}

static void wrapper_reader_done(struct ac_call *call)
{
	struct td_call_wrapper *wrapper = (struct td_call_wrapper *)call;
	struct td_principal *principal = wrapper->caller.principal;
	uv_mutex_lock(&principal->auth->thread.lock);
	bool wanted = wrapper->outer != NULL;
	if (wanted) {
		LIST_REMOVE(wrapper, place);
	}
	uv_mutex_unlock(&principal->auth->thread.lock);
	admit_leave(principal, call);
	if (!wanted) {
		ac_call_clear(call);
		td_caller_done(&wrapper->caller);
		free(wrapper);
		return;
	}
	if (call->in.kind == TROUPE__KIND__KIND_FEED &&
		!td_principal_has(principal->all, AC_MAY_FEED)) {
		td_feed_filter_page(principal, call);
	}
	admit_withhold(principal, call);
	td_redact_answer(principal, call);
	wrapper_deliver(call);
}

void td_readers_end(struct td_auth *auth)
{
	struct ac_calls ended = {0};
	struct td_call_wrapper *wrapper, *next;
	LIST_FOREACH_SAFE (wrapper, &auth->readers, place, next) {
		if (wrapper->caller.principal->validity != TD_VALID) {
			wrapper->outer->out = admit_interruption(wrapper->caller.principal);
			ac_calls_add(&ended, wrapper->outer);
			wrapper->outer = NULL;
			LIST_REMOVE(wrapper, place);
		}
	}
	uv_mutex_unlock(&auth->thread.lock);
	for (struct ac_call *call; (call = ac_calls_take(&ended)) != NULL;) {
		admit_answer(call);
	}
	uv_mutex_lock(&auth->thread.lock);
}

static struct td_call_wrapper *wrapper_new(
	const struct td_caller *caller, struct ac_call *call, size_t bytes)
{
	struct td_call_wrapper *wrapper = RT_MUST(malloc(sizeof(*wrapper) + bytes));
	*wrapper = (struct td_call_wrapper){.call = {.in = call->in,
						    .deadline_ms = call->deadline_ms,
						    .done = wrapper_audited_done,
						    .out.call_id = call->in.call_id,
						    .auth.has_operation = true,
						    .operation = call->operation},
		.outer = call,
		.caller = td_caller_copy(caller)};
	return wrapper;
}

static struct ac_call *wrapper_reader(const struct td_caller *caller, struct ac_call *call)
{
	struct td_principal *principal = caller->principal;
	const struct pr_call *in = &call->in;
	struct td_call_wrapper *wrapper = wrapper_new(caller, call,
		in->type.size + in->id.size + in->name.size + in->command_id.size +
			in->depends_on.size + in->position.size + in->payload.size +
			TD_FEED_FILTER_BYTES);
	struct pr_call *own = &wrapper->call.in;
	struct rt_bytes *views[] = {&own->type, &own->id, &own->name, &own->command_id,
		&own->depends_on, &own->position, &own->payload};
	uint8_t *at = wrapper->bytes;
	for (size_t i = 0; i < sizeof(views) / sizeof(views[0]); i++) {
		rt_bytes_put(at, *views[i]);
		views[i]->data = at;
		at += views[i]->size;
	}
	if (in->kind == TROUPE__KIND__KIND_FEED) {
		own->payload.size += td_feed_filter_narrow(principal, in->payload, at);
	}
	wrapper->call.done = wrapper_reader_done;
	uv_mutex_lock(&principal->auth->thread.lock);
	LIST_INSERT_HEAD(&principal->auth->readers, wrapper, place);
	uv_mutex_unlock(&principal->auth->thread.lock);
	return &wrapper->call;
}

static void wrapper_removal_done(struct ac_call *call)
{
	struct td_call_wrapper *wrapper = (struct td_call_wrapper *)call;
	td_audit_operation(wrapper->auth, &wrapper->caller, call);
	wrapper_deliver(call);
}

/* Removals cannot be undone, so they are audited even where no token is needed. */
static struct ac_call *wrapper_removal(
	struct td_auth *auth, const struct td_caller *caller, struct ac_call *call)
{
	struct td_call_wrapper *wrapper = wrapper_new(caller, call, 0);
	wrapper->auth = auth;
	wrapper->call.done = wrapper_removal_done;
	return &wrapper->call;
}

/* ---- the decision ---- */

static bool admit_may(struct td_auth *auth, const struct td_principal *principal,
	enum ac_operation_id operation, const struct pr_call *in)
{
	if (principal == NULL) {
		return !td_auth_required(auth) || td_authorize_is_public(operation);
	}
	return atomic_load_explicit(&principal->validity, memory_order_relaxed) == TD_VALID &&
	       td_authorize_call(principal, operation, in, NULL);
}

bool td_auth_may(struct td_auth *auth, const struct td_caller *caller, const struct pr_call *in)
{
	return admit_may(auth, caller->principal, ac_operation_find(in), in);
}

void td_auth_deny(struct td_auth *auth, const struct td_caller *caller, struct ac_call *call)
{
	const struct td_principal *principal = caller->principal;
	if (principal == NULL || principal->validity != TD_VALID) {
		call->out = td_principal_denial(principal);
	} else {
		char missing[AC_PERMISSION_TEXT] = "";
		char text[AC_PERMISSION_TEXT];
		(void)td_authorize_call(
			principal, ac_operation_find(&call->in), &call->in, missing);
		td_audit_sanitize(rt_bytes_str(missing), text, sizeof(text));
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
			"the token %s lacks the permission \"%s\"", principal->token->name, text);
	}
	td_auth_audit_denied_call(auth, caller, &call->in, &call->out);
}

static bool admit_may_wait(const struct ac_call *call)
{
	return admit_reads_events(call) || ac_call_has(call, AC_OP_IS_WAITING) ||
	       (call->operation == AC_OP_VIEW && call->in.position.size > 0);
}

/* Sets the caller's identity and feed permissions in a call to "$consumers". A consumer's session
 * belongs to the token that opened it (actors/consumer/consumers.h). */
static void admit_name_session_owner(const struct td_principal *principal, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	bool reads =
		call->operation == AC_OP_CONSUMERS_JOIN || call->operation == AC_OP_CONSUMERS_POLL;
	in->by = principal != NULL ? principal->name : (struct rt_bytes){0};
	in->position = principal != NULL && reads ? principal->feed_rights : (struct rt_bytes){0};
	if (principal != NULL && call->operation == AC_OP_CONSUMERS_WAIT &&
		!td_principal_covers(principal, AC_MAY_PROCESS, &in->id, 1)) {
		in->position = rt_bytes_str(AC_CONSUMERS_NO_DETAILS);
	}
}

/* Records who sent a command, so that a retry can be distinguished from another sender's use of the
 * same command id (command_sender.h). All callers without a token count as one sender. That sender
 * is recorded only if the command could otherwise be mistaken for one that a schedule sent. No
 * sender is recorded for a process manager's commands, because all tokens that may run the process
 * manager share its command ids; authorize.c has checked that permission. */
static void admit_mark_sender(const struct td_principal *principal, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	in->permissions = principal != NULL && call->operation == AC_OP_CONSUMERS_JOIN
				  ? td_authorize_runner(principal, in)
				  : 0;
	in->fingerprint = 0;
	if (in->kind == TROUPE__KIND__KIND_COMMAND &&
		(principal != NULL || in->content == AC_CONTENT_GIVEN) &&
		!ac_positional_is_process_command(in)) {
		ac_sender_mark(
			in, principal != NULL ? principal->permissions : NO_TOKEN_PERMISSIONS);
	}
}

/* Checks the caller's permissions for a Send, the call in which a worker submits the commands of
 * sagas' runs. Returns a copy of the call that lists the forbidden commands, or NULL if there are
 * none. */
static struct ac_call *admit_deny_commands(const struct td_caller *caller, struct ac_call *call)
{
	struct pr_buffer denials = {0};
	td_runs_check_send(caller, &call->in, &denials);
	call->in.position = rt_bytes_of(denials.data, denials.size);
	struct ac_call *wrapper = denials.size > 0 ? wrapper_reader(caller, call) : NULL;
	call->in.position = (struct rt_bytes){0};
	pr_buffer_clear(&denials);
	return wrapper;
}

static void admit_describe(
	struct td_auth *auth, const struct td_caller *caller, struct ac_call *call)
{
	struct pr_buffer text = {0};
	if (call->operation == AC_OP_CLUSTER_CALLER) {
		td_auth_describe(auth, caller, &text);
	} else {
		td_issuers_print_logins(td_auth_issuers(auth), &text);
	}
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

static void admit_name_sender(
	struct td_auth *auth, const struct td_principal *principal, struct ac_call *call)
{
	admit_mark_sender(principal, call);
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND && auth != NULL &&
		td_auth_issuers(auth) != NULL) {
		td_subject_stamp(principal, call);
	}
}

struct ac_call *td_auth_admit(
	struct td_auth *auth, const struct td_caller *caller, struct ac_call *call)
{
	struct td_principal *principal = caller->principal;
	const struct pr_call *in = &call->in;
	call->operation = (uint8_t)ac_operation_find(in);
	call->in.by = principal != NULL && !ac_call_has(call, AC_OP_IS_READ) ? principal->name
									     : (struct rt_bytes){0};
	if (ac_call_server(call) == AC_BY_CONSUMERS) {
		admit_name_session_owner(principal, call);
	} else if (ac_call_server(call) == AC_BY_RUNS) {
		td_runs_name_caller(principal, call);
	}
	call->auth.limited = false;
	if (!admit_rate(caller, call)) {
		/* admit_rate has set the response. */
	} else if (!admit_may(auth, principal, call->operation, in)) {
		td_auth_deny(auth, caller, call);
	} else if (ac_call_server(call) == AC_BY_NOBODY) {
		ac_operation_refuse(call);
	} else if (call->operation == AC_OP_PART) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"only nodes may send " AC_PART_COMMAND);
	} else if (call->operation == AC_OP_CLUSTER_CALLER ||
		   call->operation == AC_OP_CLUSTER_LOGINS) {
		admit_describe(auth, caller, call);
	} else if (principal == NULL || in->kind == TROUPE__KIND__KIND_PING) {
		admit_name_sender(auth, principal, call);
		if (auth != NULL && ac_call_has(call, AC_OP_IS_REMOVAL)) {
			return wrapper_removal(auth, caller, call);
		}
		call->auth.has_operation = true;
		return call;
	} else if (admit_enter(principal, call)) {
		admit_name_sender(auth, principal, call);
		struct ac_call *denying = call->operation == AC_OP_RUNS_SEND
						  ? admit_deny_commands(caller, call)
						  : NULL;
		if (denying != NULL) {
			return denying;
		}
		if (td_audit_applies(call)) {
			return &wrapper_new(caller, call, 0)->call;
		}
		if (admit_may_wait(call) && principal != auth->local) {
			return wrapper_reader(caller, call);
		}
		if (principal->calls_max != 0 || in->kind == TROUPE__KIND__KIND_WORK ||
			(in->kind != TROUPE__KIND__KIND_COMMAND &&
				td_redact_applies(principal, call))) {
			call->auth.principal = principal;
			call->auth.done = call->done;
			call->done = admit_done;
		}
		call->auth.has_operation = true;
		return call;
	}
	admit_answer(call);
	return NULL;
}
