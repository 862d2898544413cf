/* proxy.c - the state machine of a proxy: collects calls, and decides whether to read history, send
 * a turn or wait. */
#include "actors/entity/proxy.h"

#include <stdio.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/entity/hold.h"
#include "actors/entity/reply.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define CALLS_MAX  128u   /* most calls in one turn */
#define CACHING_MS 60000u /* workers are asked for states to cache this long after an eviction */

/* ---- phases ---- */
void ac_proxy_set_phase(struct ac_proxy *proxy, enum ac_proxy_phase phase)
{
	struct ac_host *host = proxy->shard->host;
	struct ac_proxies *all = &host->proxies;
	if (proxy->phase == AC_PROXY_DUE) {
		TAILQ_REMOVE(&all->due, proxy, place);
	} else if (proxy->phase == AC_PROXY_PARKED) {
		TAILQ_REMOVE(&all->parked, proxy, place);
		if (TAILQ_EMPTY(&all->parked)) {
			rt_timer_stop(host->thread, &all->sweep);
		}
	} else if (proxy->phase != AC_PROXY_IDLE) {
		TAILQ_REMOVE(&all->busy, proxy, place);
	}
	proxy->phase = phase;
	if (phase == AC_PROXY_DUE) {
		TAILQ_INSERT_TAIL(&all->due, proxy, place);
	} else if (phase == AC_PROXY_PARKED) {
		if (TAILQ_EMPTY(&all->parked)) {
			rt_timer_start(host->thread, &all->sweep, AC_PROXY_SWEEP_MS);
		}
		TAILQ_INSERT_TAIL(&all->parked, proxy, place);
	} else if (phase != AC_PROXY_IDLE) {
		TAILQ_INSERT_TAIL(&all->busy, proxy, place);
	}
}

void ac_proxy_enter(struct ac_proxy *proxy)
{
	ac_proxy_set_phase(proxy, AC_PROXY_IDLE);
	if (proxy->entity != NULL) {
		proxy->entity->pending++;
	}
}

void ac_proxy_leave(struct ac_proxy *proxy)
{
	struct ac_entity *entity = proxy->entity;
	bool ended = proxy->phase == AC_PROXY_IDLE && proxy->calls.count == 0;
	rt_arena_reset(&proxy->shard->host->codec.arena);
	if (proxy->waiting_count > 0 && proxy->phase != AC_PROXY_PARKED) {
		ac_proxy_count_waiting(proxy, 0, NULL);
	}
	if (proxy->phase == AC_PROXY_IDLE && !ended) {
		ac_proxy_set_phase(proxy, AC_PROXY_DUE);
	}
	if (entity == NULL) {
		if (ended) {
			proxy->done(proxy->arg);
		}
		return;
	}
	if (ended && entity->waiting.count == 0) {
		proxy->orphaned_ms = 0;
	}
	entity->pending--;
	if (entity->status == AC_READY) {
		ac_entity_resume(entity);
	}
}

static bool proxy_is_committed(const struct ac_proxy *proxy)
{
	return proxy->entity == NULL || proxy->entity->last_offset <= proxy->shard->committed;
}

void ac_proxy_committed(struct ac_proxy *proxy)
{
	if (proxy->phase == AC_PROXY_PARKED && proxy->assignment.session != NULL &&
		proxy->waiting_count == 0 && proxy_is_committed(proxy)) {
		ac_proxy_set_phase(proxy, AC_PROXY_DUE);
	}
}

/* ---- life cycle ---- */
struct ac_proxy *ac_proxy_new(struct ac_shard *shard, struct ac_entity *entity)
{
	struct ac_proxy *proxy = RT_MUST(malloc(sizeof(*proxy)));
	*proxy = (struct ac_proxy){.shard = shard, .entity = entity, .upto_seq = UINT64_MAX};
	return proxy;
}

void ac_proxy_unask(struct ac_proxy *proxy)
{
	struct ac_call *call;
	if (proxy->asked.count > 0) {
		while ((call = ac_calls_take(&proxy->calls)) != NULL) {
			ac_calls_add(&proxy->asked, call);
		}
		proxy->calls = proxy->asked;
		proxy->asked = (struct ac_calls){0};
	}
}

void ac_proxy_unassign(struct ac_proxy *proxy)
{
	if (proxy->turn != NULL) {
		proxy->turn->owner = NULL;
		proxy->turn = NULL;
	}
	ac_proxy_end_read(proxy);
	ac_proxy_unask(proxy);
	ac_assignment_release(&proxy->assignment);
	proxy->begun = proxy->whole = proxy->outrun = false;
	proxy->had_snapshot = proxy->is_sampled = false;
	ac_proxy_set_phase(proxy, AC_PROXY_IDLE);
}

void ac_proxy_restart_state(struct ac_proxy *proxy)
{
	struct ac_assignment assignment = ac_assignment_sibling(&proxy->assignment);
	ac_proxy_unassign(proxy);
	proxy->assignment = assignment;
}

void ac_proxy_note_eviction(const struct ac_proxy *proxy)
{
	struct ac_host *host = proxy->shard->host;
	host->proxies.caches_until_ms = rt_thread_now_ms(host->thread) + CACHING_MS;
}

void ac_proxy_drop(struct ac_proxy *proxy, struct ac_calls *dropped)
{
	struct ac_call *call;
	ac_standby_free(proxy);
	ac_proxy_unassign(proxy);
	ac_proxy_count_waiting(proxy, 0, NULL);
	while ((call = ac_calls_take(&proxy->calls)) != NULL) {
		ac_calls_add(dropped, call);
	}
}

void ac_proxy_free(struct ac_proxy *proxy)
{
	if (proxy == NULL) {
		return;
	}
	ac_standby_free(proxy);
	ac_proxy_unassign(proxy);
	ac_proxy_count_waiting(proxy, 0, NULL);
	ac_proxy_forget_needs(proxy);
	free(proxy);
}

/* ---- calls ---- */
bool ac_call_is_state_check(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_STATE && call->in.trace.maker == PR_TRACE_NODE &&
	       !ac_hold_is_trial(call) && !rt_bytes_is(call->in.by, AC_RETENTION_BY);
}

/* Also returns false for a retry of a command that the proxy still holds. The shard remembers a
 * command id only once the command is decided, so the retry must wait until then to be
 * recognized. */
bool ac_proxy_has_capacity(struct ac_proxy *proxy, const struct ac_call *call)
{
	struct rt_bytes id = call->in.command_id;
	proxy->full = proxy->calls.count == CALLS_MAX;
	for (const struct ac_call *other = proxy->calls.first;
		other != NULL && id.size > 0 && !proxy->full; other = other->next) {
		proxy->full = rt_bytes_equal(other->in.command_id, id);
	}
	return !proxy->full;
}

void ac_proxy_add(struct ac_proxy *proxy, struct ac_call *call)
{
	ac_calls_add(&proxy->calls, call);
	if (proxy->phase == AC_PROXY_IDLE) {
		ac_proxy_set_phase(proxy, AC_PROXY_DUE);
	}
}

void ac_proxy_answer(struct ac_proxy *proxy, struct ac_call *call, bool needs_commit)
{
	proxy->full = false;
	if (proxy->entity != NULL && needs_commit) {
		ac_decision_answer(proxy->entity, call);
	} else if (proxy->entity != NULL) {
		ac_answer(proxy->shard->host, call);
	}
}

void ac_proxy_answer_malformed(struct ac_proxy *proxy, struct ac_call *call)
{
	if (ac_call_is_of_process(call)) {
		const struct pr_call *in = &call->in;
		struct rt_bytes said = call->out.error;
		char why[RT_ERRINFO_TEXT];
		size_t size = (size_t)snprintf(why, sizeof(why),
			"no release of %.*s reads the %.*s of a process manager",
			RT_BYTES_ARG(in->type), RT_BYTES_ARG(in->name));
		/* Keep the worker's error out of the status, since it may quote the payload. */
		ac_sessions_unserved(proxy->shard->host->proxies.sessions, in->type, why);
		snprintf(why + size, sizeof(why) - size, ": %.*s", RT_BYTES_ARG(said));
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", why);
	}
	ac_proxy_answer(proxy, call, false);
}

void ac_proxy_fail_all(struct ac_proxy *proxy, uint32_t code, const char *why)
{
	struct ac_call *call;
	ac_proxy_unassign(proxy);
	while ((call = ac_calls_take(&proxy->calls)) != NULL) {
		ac_call_fail(call, code, "%s", why);
		ac_proxy_answer(proxy, call, false);
	}
}

void ac_proxy_answer_deleted(struct ac_proxy *proxy, const struct ac_deleted *deleted)
{
	struct ac_call *call;
	ac_proxy_unassign(proxy);
	while ((call = ac_calls_take(&proxy->calls)) != NULL) {
		proxy->full = false;
		if (proxy->entity != NULL) {
			ac_deletion_answer(proxy->entity, call);
		} else {
			ac_deletion_fail(call, deleted);
		}
	}
}

/* Fails the calls whose deadline is before `time_ms`. */
static void proxy_expire(struct ac_proxy *proxy, uint64_t time_ms, const char *why)
{
	for (uint32_t left = proxy->calls.count; left > 0; left--) {
		struct ac_call *call = ac_calls_take(&proxy->calls);
		if (call->deadline_ms == 0 || call->deadline_ms >= time_ms) {
			ac_calls_add(&proxy->calls, call);
		} else {
			ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", why);
			ac_proxy_answer(proxy, call, false);
		}
	}
}

/* Makes the checks that need only the sequence number, such as the expected version. Returns false
 * if the call has failed; the caller must then send its response. */
static bool proxy_passes(const struct ac_proxy *proxy, struct ac_call *call)
{
	call->out.seq = proxy->seq;
	switch (call->in.kind) {
	case TROUPE__KIND__KIND_COMMAND:
		return !ac_decision_is_outdated(call) && ac_decision_is_expected(call, proxy->seq);
	case TROUPE__KIND__KIND_QUERY:
		return ac_query_has_events(call, proxy->seq);
	default:
		return ac_stream_has_state(call, proxy->seq, proxy->upto_seq);
	}
}

bool ac_proxy_signature(
	const struct ac_type *type, const struct ac_call *call, struct troupe_command_type *out)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	int index = 0;
	*out = (struct troupe_command_type){0};
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND) {
		index = ac_type_command(type, call->in.name);
		*out = index < 0 ? *out : aggregate->commands[index];
	} else if (call->in.kind == TROUPE__KIND__KIND_QUERY) {
		index = ac_type_query(type, call->in.name);
		out->message = index < 0 ? NULL : aggregate->queries[index].message;
		out->reply = index < 0 ? NULL : aggregate->queries[index].reply;
	}
	return index >= 0 || ac_entity_is_builtin_command(call);
}

/* ---- choosing the next step ---- */
/* Handles the proxy's first waiting call, which is a built-in command such as $Delete, in the node
 * instead of in the worker. */
static void proxy_take_own(struct ac_proxy *proxy)
{
	proxy->full = false;
	proxy->outrun = proxy->outrun || ac_copy_is_command(proxy->calls.first->in.name);
	ac_entity_handle_builtin(proxy->entity, ac_calls_take(&proxy->calls));
	proxy->seq = proxy->entity->seq;
	if (proxy->entity->deleted_ms != 0) {
		ac_proxy_answer_deleted(proxy, NULL);
	}
}

void ac_proxy_retract(struct ac_proxy *proxy, uint64_t seq)
{
	ac_proxy_unassign(proxy);
	proxy->seq = proxy->entity->seq = seq;
	if (proxy_passes(proxy, proxy->calls.first)) {
		proxy_take_own(proxy);
	} else {
		ac_proxy_answer(proxy, ac_calls_take(&proxy->calls), true);
	}
}

static void proxy_step(struct ac_proxy *proxy)
{
	uint64_t now_ms = rt_thread_now_ms(proxy->shard->host->thread);
	if (now_ms < proxy->backoff_until_ms) {
		ac_proxy_set_phase(proxy, AC_PROXY_PARKED);
		return;
	}
	if (!ac_proxy_assign(proxy)) {
		return;
	}
	uint32_t count = proxy->calls.count;
	proxy_expire(proxy, now_ms,
		"the call's deadline passed before a worker could run it; nothing was written");
	if (proxy->calls.count < count) {
		return; /* The first waiting call may have expired, so choose a worker again. */
	}
	bool own = ac_entity_is_builtin_command(proxy->calls.first);
	if (proxy->outrun && !own) {
		ac_proxy_restart_state(proxy);
	} else if (proxy->whole && !proxy->is_standby && proxy->trial == NULL &&
		   proxy_passes(proxy, proxy->calls.first)) {
		(own ? proxy_take_own : ac_proxy_ask)(proxy);
	} else if (proxy->whole) {
		ac_proxy_answer(proxy, ac_calls_take(&proxy->calls), true);
	} else if (proxy_is_committed(proxy)) {
		ac_proxy_read(proxy);
	} else {
		/* Wait for the commit: a read of the history sees only committed records. */
		ac_proxy_set_phase(proxy, AC_PROXY_PARKED);
	}
}

void ac_proxies_run(struct ac_proxies *proxies)
{
	struct ac_proxy *proxy;
	while ((proxy = TAILQ_FIRST(&proxies->due)) != NULL) {
		ac_proxy_enter(proxy);
		proxy_step(proxy);
		ac_proxy_leave(proxy);
	}
	if (proxies->given) {
		proxies->given = false;
		ac_sessions_flush(proxies->sessions);
	}
}

static void proxy_add_backlog(const struct ac_proxy *proxy, uint64_t now_ms, struct ac_backlog *sum)
{
	const struct ac_calls *lists[] = {&proxy->asked, &proxy->calls, &proxy->entity->waiting};
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		if (lists[i]->count > 0) {
			ac_backlog_add(
				sum, (struct ac_backlog){lists[i]->count,
					     (uint32_t)now_ms - lists[i]->first->arrived_ms});
		}
	}
}

void ac_proxies_count_backlog(struct ac_proxies *proxies, struct rt_thread *thread)
{
	const struct ac_proxy_list *lists[] = {&proxies->due, &proxies->parked, &proxies->busy};
	const struct ac_proxy *proxy;
	struct ac_type_backlog *sums = NULL;
	size_t count = 0, cap = 0;
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		TAILQ_FOREACH (proxy, lists[i], place) {
			if (proxy->entity == NULL) {
				continue;
			}
			if (count == 0 || sums[count - 1].type != proxy->entity->type) {
				RT_ARRAY_GROW(sums, cap, count + 1);
				sums[count++] =
					(struct ac_type_backlog){.type = proxy->entity->type};
			}
			proxy_add_backlog(
				proxy, rt_thread_now_ms(thread), &sums[count - 1].backlog);
		}
	}
	if (proxies->sessions != NULL) {
		ac_sessions_set_backlogs(proxies->sessions, rt_thread_index(thread), sums, count);
	}
	free(sums);
}

static void proxies_sweep(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_proxies *proxies = RT_CONTAINER(timer, struct ac_proxies, sweep);
	(void)thread;
	while (!TAILQ_EMPTY(&proxies->parked)) {
		ac_proxy_set_phase(TAILQ_FIRST(&proxies->parked), AC_PROXY_DUE);
	}
}

void ac_proxies_init(struct ac_proxies *proxies)
{
	TAILQ_INIT(&proxies->due);
	TAILQ_INIT(&proxies->parked);
	TAILQ_INIT(&proxies->busy);
	rt_timer_init(&proxies->sweep, proxies_sweep);
	proxies->turn.limit = SIZE_MAX;
}
