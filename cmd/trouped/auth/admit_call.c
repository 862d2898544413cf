/* Most calls go on as they are. One that may wait long, or that the trail is to tell of, is replaced
 * by an escort, a copy that comes back here first. The caller of a waiting read can then be answered
 * when its token ends, wherever in the cluster the copy waits; that is thrown away when it comes. */
#include <stdio.h>

#include "actors/contract/consumer_table.h"
#include "actors/contract/content.h"
#include "actors/contract/sender.h"
#include "actors/contract/timer_calls.h"
#include "actors/process/positional.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/call_kinds.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define NS_PER_S             UINT64_C(1000000000)
#define BURST_CALLS          100u /* at once: those of a second up to so many, then of a tenth */
#define RETRY_MS             50u  /* at least, so that callers come back in batches */
#define READER_RETRY_MS      500u
#define OVER_RATE            "the token %s may make %u calls a second"
#define NO_TOKEN_PERMISSIONS 2u /* those of tokens are odd */

struct td_escort {
	struct ac_call call;   /* first */
	struct ac_call *outer; /* NULL: it was answered; of a reader under the lock */
	struct td_caller caller;
	LIST_ENTRY(td_escort) place;
	uint8_t bytes[]; /* of a reader: all that `in` points to */
};

static void admit_answer(struct ac_call *call)
{
	call->out.call_id = call->in.call_id;
	call->done(call);
}

/* ---- limits ---- */

/* 0: it may call now, and that is counted. Else so many milliseconds later. */
static uint32_t admit_pace(struct td_holder *holder)
{
	uint64_t rate = holder->rate;
	uint64_t step_ns = (NS_PER_S + rate - 1) / rate;
	uint64_t burst = rate <= BURST_CALLS       ? rate
			 : rate / 10 > BURST_CALLS ? rate / 10
						   : BURST_CALLS;
	uint64_t now_ns = rt_clock_now_ns();
	uint64_t due_ns = atomic_load_explicit(&holder->due_ns, memory_order_relaxed);
	uint64_t next_ns;
	do {
		next_ns = (due_ns > now_ns ? due_ns : now_ns) + step_ns;
		if (next_ns > now_ns + burst * step_ns) {
			uint64_t wait_ms = (next_ns - now_ns - burst * step_ns) / RT_NS_PER_MS + 1;
			return wait_ms > RETRY_MS ? (uint32_t)wait_ms : RETRY_MS;
		}
	} while (!atomic_compare_exchange_weak_explicit(
		&holder->due_ns, &due_ns, next_ns, memory_order_relaxed, memory_order_relaxed));
	return 0;
}

uint32_t td_guard_prepay(struct td_caller *caller, char why[TD_RATE_TEXT])
{
	struct td_holder *holder = caller->holder;
	uint32_t wait_ms = holder != NULL && holder->rate != 0 ? admit_pace(holder) : 0;
	if (wait_ms > 0) {
		(void)snprintf(why, TD_RATE_TEXT, OVER_RATE, holder->token->name, holder->rate);
	}
	caller->prepaid = wait_ms == 0;
	return wait_ms;
}

void td_guard_charge(const struct td_caller *caller)
{
	struct td_holder *holder = caller->holder;
	if (holder != NULL && holder->rate != 0 && admit_pace(holder) != 0) {
		atomic_fetch_add_explicit(
			&holder->due_ns, NS_PER_S / holder->rate, memory_order_relaxed);
	}
}

static bool admit_asks_who_calls(const struct pr_call *in)
{
	return in->kind == TROUPE__KIND__KIND_CLUSTER &&
	       rt_bytes_equal(in->name, rt_bytes_str("caller"));
}

/* The rate counts before the permission, whose check may parse the payload, so forbidden calls count
 * too. Returns false, having failed the call, if the token is over its rate. */
static bool admit_rate(const struct td_caller *caller, struct ac_call *call)
{
	struct td_holder *holder = caller->holder;
	if (holder == NULL || holder->rate == 0 || caller->prepaid ||
		call->in.kind == TROUPE__KIND__KIND_PING || admit_asks_who_calls(&call->in) ||
		atomic_load_explicit(&holder->standing, memory_order_relaxed) != TD_VALID ||
		(call->out.retry_after_ms = admit_pace(holder)) == 0) {
		return true;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_BUSY, OVER_RATE, holder->token->name, holder->rate);
	call->guarded.limited = true;
	return false;
}

static bool admit_is_consumers(const struct pr_call *in, const char *query)
{
	return in->kind == TROUPE__KIND__KIND_QUERY && ac_consumers_is_call(in) &&
	       rt_bytes_equal(in->name, rt_bytes_str(query));
}

/* Reads of events have a limit of their own: those that wait must not keep commands out. */
static bool admit_reads_events(const struct pr_call *in)
{
	return pr_kind_of(in->kind)->waits == PR_WAITS_FOR_EVENTS || admit_is_consumers(in, "Poll");
}

static uint32_t admit_most(const struct td_holder *holder, const struct pr_call *in)
{
	return admit_reads_events(in) ? holder->readers_max : holder->calls_max;
}

static _Atomic uint32_t *admit_under_way(struct td_holder *holder, const struct pr_call *in)
{
	return admit_reads_events(in) ? &holder->readers : &holder->calls;
}

static void admit_leave(struct td_holder *holder, const struct pr_call *in)
{
	if (admit_most(holder, in) != 0) {
		atomic_fetch_sub_explicit(admit_under_way(holder, in), 1, memory_order_relaxed);
	}
}

/* False: it is over a limit, and has failed. */
static bool admit_enter(struct td_holder *holder, struct ac_call *call)
{
	const char *name = holder->token->name;
	uint32_t most = admit_most(holder, &call->in);
	bool reads = admit_reads_events(&call->in);
	if (most == 0 || atomic_fetch_add_explicit(admit_under_way(holder, &call->in), 1,
				 memory_order_relaxed) < most) {
		return true;
	}
	call->out.retry_after_ms = reads ? READER_RETRY_MS : RETRY_MS;
	ac_call_fail(call, TROUPE__CODE__CODE_BUSY, "the token %s may have %u %s at a time", name,
		most, reads ? "readers" : "calls under way");
	admit_leave(holder, &call->in);
	call->guarded.limited = true;
	return false;
}

/* What was read for a token that has ended meanwhile is not shown. */
static void admit_withhold(const struct td_holder *holder, struct ac_call *call)
{
	if (atomic_load_explicit(&holder->standing, memory_order_relaxed) != TD_VALID &&
		(pr_kind_of(call->in.kind)->reads || call->in.kind == TROUPE__KIND__KIND_WORK)) {
		ac_call_clear(call);
		call->out = td_holder_refusal(holder);
	}
}

static void admit_done(struct ac_call *call)
{
	admit_leave(call->guarded.holder, &call->in);
	admit_withhold(call->guarded.holder, call);
	td_redact_answer(call->guarded.holder, call);
	call->done = call->guarded.done;
	admit_answer(call);
}

/* ---- escorts ---- */

static void escort_deliver(struct ac_call *call)
{
	struct ac_call *outer = ((struct td_escort *)call)->outer;
	ac_call_move_answer(outer, call);
	free(call);
	admit_answer(outer);
}

static void escort_audited_done(struct ac_call *call)
{
	struct td_escort *escort = (struct td_escort *)call;
	struct td_holder *holder = escort->caller.holder;
	admit_leave(holder, &call->in);
	td_notes_done(holder->guard, &escort->caller, call);
	call->done = escort_deliver;
	if (call->out.code == TROUPE__CODE__CODE_OK &&
		rt_bytes_equal(call->in.type, rt_bytes_str(AC_TOKENS_TYPE))) {
		td_doubts_add(holder->guard, call,
			0); /* Who is told of a revocation finds it in force here. */
	} else {
		escort_deliver(call);
	}
}

static void escort_reader_done(struct ac_call *call)
{
	struct td_escort *escort = (struct td_escort *)call;
	struct td_holder *holder = escort->caller.holder;
	uv_mutex_lock(&holder->guard->lock);
	bool wanted = escort->outer != NULL;
	if (wanted) {
		LIST_REMOVE(escort, place);
	}
	uv_mutex_unlock(&holder->guard->lock);
	admit_leave(holder, &call->in);
	if (!wanted) {
		ac_call_clear(call);
		free(escort);
		return;
	}
	if (call->in.kind == TROUPE__KIND__KIND_FEED && !td_holder_has(holder->all, AC_MAY_FEED)) {
		td_sieve_page(holder, call);
	}
	admit_withhold(holder, call);
	td_redact_answer(holder, call);
	escort_deliver(call);
}

void td_readers_end(struct td_guard *guard)
{
	struct ac_calls ended = {0};
	for (struct td_escort *escort = LIST_FIRST(&guard->readers), *next; escort != NULL;
		escort = next) {
		next = LIST_NEXT(escort, place);
		if (escort->caller.holder->standing != TD_VALID) {
			escort->outer->out = td_holder_refusal(escort->caller.holder);
			ac_calls_add(&ended, escort->outer);
			escort->outer = NULL;
			LIST_REMOVE(escort, place);
		}
	}
	uv_mutex_unlock(&guard->lock);
	for (struct ac_call *call; (call = ac_calls_take(&ended)) != NULL;) {
		admit_answer(call);
	}
	uv_mutex_lock(&guard->lock);
}

static struct td_escort *escort_new(
	const struct td_caller *caller, struct ac_call *call, size_t bytes)
{
	struct td_escort *escort = RT_MUST(malloc(sizeof(*escort) + bytes));
	*escort = (struct td_escort){.call = {.in = call->in,
					     .deadline_ms = call->deadline_ms,
					     .done = escort_audited_done,
					     .out.call_id = call->in.call_id},
		.outer = call,
		.caller = *caller};
	return escort;
}

static struct ac_call *escort_reader(const struct td_caller *caller, struct ac_call *call)
{
	struct td_holder *holder = caller->holder;
	const struct pr_call *in = &call->in;
	struct td_escort *escort = escort_new(caller, call,
		in->type.size + in->id.size + in->name.size + in->command_id.size +
			in->depends_on.size + in->position.size + in->payload.size +
			TD_SIEVE_BYTES);
	struct pr_call *own = &escort->call.in;
	struct rt_bytes *views[] = {&own->type, &own->id, &own->name, &own->command_id,
		&own->depends_on, &own->position, &own->payload};
	uint8_t *at = escort->bytes;
	for (size_t i = 0; i < sizeof(views) / sizeof(views[0]); i++) {
		if (views[i]->size > 0) {
			memcpy(at, views[i]->data, views[i]->size);
		}
		views[i]->data = at;
		at += views[i]->size;
	}
	if (in->kind == TROUPE__KIND__KIND_FEED) {
		own->payload.size += td_sieve_narrow(holder, in->payload, at);
	}
	escort->call.done = escort_reader_done;
	uv_mutex_lock(&holder->guard->lock);
	LIST_INSERT_HEAD(&holder->guard->readers, escort, place);
	uv_mutex_unlock(&holder->guard->lock);
	return &escort->call;
}

/* ---- the decision ---- */

bool td_guard_may(struct td_guard *guard, const struct td_caller *caller, const struct pr_call *in)
{
	const struct td_holder *holder = caller->holder;
	if (holder == NULL) {
		return !td_guard_required(guard) || td_need_none(in);
	}
	return atomic_load_explicit(&holder->standing, memory_order_relaxed) == TD_VALID &&
	       td_need_met(holder, in, NULL);
}

void td_guard_deny(struct td_guard *guard, const struct td_caller *caller, struct ac_call *call)
{
	const struct td_holder *holder = caller->holder;
	if (holder == NULL || holder->standing != TD_VALID) {
		call->out = td_holder_refusal(holder);
	} else {
		char lacks[AC_RIGHT_TEXT] = "";
		char text[AC_RIGHT_TEXT];
		(void)td_need_met(holder, &call->in, lacks);
		td_notes_text(rt_bytes_str(lacks), text, sizeof(text));
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
			"the token %s lacks the right \"%s\"", holder->token->name, text);
	}
	td_guard_note_call(guard, caller, &call->in, &call->out);
}

static bool admit_may_wait(const struct pr_call *in)
{
	return admit_reads_events(in) || admit_is_consumers(in, "Wait") ||
	       (in->kind == TROUPE__KIND__KIND_VIEW && in->position.size > 0) ||
	       (in->kind == TROUPE__KIND__KIND_QUERY && ac_timers_is_call(in) &&
		       rt_bytes_equal(in->name, rt_bytes_str("Take")));
}

/* A session of a consumer belongs to the token that has opened it (actors/consumer/consumers.h). */
static void admit_name_session_owner(const struct td_holder *holder, struct pr_call *in)
{
	bool reads = admit_is_consumers(in, "Join") || admit_is_consumers(in, "Poll");
	in->by = holder != NULL ? holder->name : (struct rt_bytes){0};
	in->position = holder != NULL && reads ? holder->feed_rights : (struct rt_bytes){0};
	if (holder != NULL && admit_is_consumers(in, "Wait") &&
		!td_holder_covers(holder, AC_MAY_PROCESS, &in->id, 1)) {
		in->position = rt_bytes_str(AC_CONSUMERS_NO_DETAILS);
	}
}

/* Callers without a token are one sender, and are marked only if they could pass for a schedule. All
 * that may run a process manager share its ids, which authorize.c has checked. */
static void admit_mark_sender(const struct td_holder *holder, struct pr_call *in)
{
	in->permissions = 0;
	in->fingerprint = 0;
	if (in->kind == TROUPE__KIND__KIND_COMMAND &&
		(holder != NULL || in->content == AC_CONTENT_GIVEN) &&
		!ac_positional_is_order(in)) {
		ac_sender_mark(in, holder != NULL ? holder->permissions : NO_TOKEN_PERMISSIONS);
	}
}

struct ac_call *td_guard_admit(
	struct td_guard *guard, const struct td_caller *caller, struct ac_call *call)
{
	struct td_holder *holder = caller->holder;
	const struct pr_call *in = &call->in;
	call->in.by = holder != NULL && !pr_kind_of(in->kind)->reads ? holder->name
								     : (struct rt_bytes){0};
	if (ac_consumers_is_call(in)) {
		admit_name_session_owner(holder, &call->in);
	}
	call->guarded.limited = false;
	if (!admit_rate(caller, call)) {
		/* It has its response. */
	} else if (!td_guard_may(guard, caller, in)) {
		td_guard_deny(guard, caller, call);
	} else if (admit_asks_who_calls(in)) {
		struct pr_text text = {0};
		td_guard_describe(guard, caller, &text);
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	} else if (holder == NULL || in->kind == TROUPE__KIND__KIND_PING) {
		admit_mark_sender(holder, &call->in);
		return call;
	} else if (admit_enter(holder, call)) {
		admit_mark_sender(holder, &call->in);
		if (td_need_is_audited(in)) {
			return &escort_new(caller, call, 0)->call;
		}
		if (admit_may_wait(in) && holder != guard->local) {
			return escort_reader(caller, call);
		}
		if (holder->calls_max != 0 || in->kind == TROUPE__KIND__KIND_WORK ||
			(in->kind != TROUPE__KIND__KIND_COMMAND && td_redact_applies(holder, in))) {
			call->guarded.holder = holder;
			call->guarded.done = call->done;
			call->done = admit_done;
		}
		return call;
	}
	admit_answer(call);
	return NULL;
}
