/* proxy_worker.c - chooses the worker for a proxy: one that can read the first call and all that is
 * known of the entity's history. Without such a worker the calls wait, and then fail with the
 * reason. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/unknown_names.h"
#include "actors/entity/carry.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define WAIT_MS       5000u /* how long calls wait for a worker */
/* After so many failed replays in the background, a move replays in the foreground, where a history
 * that crashes workers is recognized. */
#define STANDBY_TRIES 3u

/* A part of the entity's history that a release could not read; at most one for each release. */
struct ac_need {
	struct ac_need *next;
	const struct ac_type *broken; /* the release whose code failed, with its error in `why` */
	/* if `broken` is NULL: the event that a release would misread */
	struct ac_message event;
	char why[RT_ERRINFO_TEXT];
	uint8_t bytes[];
};

static struct ac_sessions *proxy_sessions(const struct ac_proxy *proxy)
{
	return proxy->shard->host->proxies.sessions;
}

bool ac_proxy_reads(const struct ac_type *type, const struct ac_call *call, struct rt_arena *arena,
	struct ac_fit *out)
{
	bool command = call->in.kind == TROUPE__KIND__KIND_COMMAND;
	if ((!command && call->in.kind != TROUPE__KIND__KIND_QUERY) ||
		ac_entity_is_builtin_command(call)) {
		out->writer = NULL;
		return true;
	}
	const struct ac_message message = {.kind = command ? AC_MESSAGE_COMMAND : AC_MESSAGE_QUERY,
		.name = call->in.name,
		.payload = call->in.payload,
		.json = call->in.json};
	return ac_release_reads(type, &message, arena, out);
}

/* ---- needs ---- */
static struct ac_need *proxy_add_need(struct ac_proxy *proxy, size_t size)
{
	struct ac_need *need = RT_MUST(calloc(1, sizeof(*need) + size));
	need->next = proxy->needs;
	proxy->needs = need;
	return need;
}

/* Appends a reason like "release 1 lacks field fee of event Paid; start a worker of release 2". */
static void proxy_describe(const struct ac_type *reader, const struct ac_message *message,
	const struct ac_fit *fit, struct pr_buffer *out)
{
	struct ac_misread why = fit->why;
	/* Omit the hint that something may have been renamed; it helps only when writing a
	 * release. */
	why.renamed = NULL;
	pr_buffer_printf(out, "release %u ", ac_release_number(reader));
	ac_schema_describe(message, &why, out);
	if (fit->writer != NULL) {
		pr_buffer_printf(out, "; start a worker of release %u (troupe release list)",
			ac_release_number(fit->writer));
	}
}

void ac_proxy_misread(struct ac_proxy *proxy, struct rt_bytes pid, const struct ac_message *event,
	const struct ac_fit *fit)
{
	struct ac_need *need = proxy_add_need(proxy, event->name.size + event->payload.size);
	struct pr_buffer text = {0};
	char what[PS_MANIFEST_MAX + 64], unfit[sizeof(what) + 32];
	need->event = *event;
	need->event.name.data = need->bytes;
	need->event.payload.data = need->bytes + event->name.size;
	rt_bytes_put(rt_bytes_put(need->bytes, event->name), event->payload);
	snprintf(what, sizeof(what), "event %.*s of version %u", RT_BYTES_ARG(event->name),
		event->version);
	if (fit->why.cause == AC_MISREAD_NAME || fit->why.cause == AC_MISREAD_VERSION) {
		pr_buffer_printf(&text, "%s, which this entity has: ", what);
	} else {
		pr_buffer_str(&text, "this entity's history without loss: ");
	}
	proxy_describe(proxy->assignment.type, event, fit, &text);
	snprintf(need->why, sizeof(need->why), "%.*s", (int)text.size, text.data);
	pr_buffer_clear(&text);
	snprintf(unfit, sizeof(unfit), "it does not read %s", what);
	if (proxy->trial == NULL) {
		ac_session_unfit(proxy->assignment.session, pid, unfit);
	}
	proxy->replays = false; /* The next worker may be able to use the snapshot. */
	ac_proxy_unassign(proxy);
}

void ac_proxy_broken(struct ac_proxy *proxy, const char *why)
{
	struct ac_need *need = proxy_add_need(proxy, 0);
	need->broken = proxy->assignment.type;
	snprintf(need->why, sizeof(need->why), "%s", why);
	ac_proxy_unassign(proxy);
}

void ac_proxy_forget_needs(struct ac_proxy *proxy)
{
	while (proxy->needs != NULL) {
		struct ac_need *need = proxy->needs;
		proxy->needs = need->next;
		free(need);
	}
}

void ac_proxy_take_needs(struct ac_proxy *proxy, struct ac_proxy *from)
{
	/* A failure of the release that has the state must not take the entity from it. */
	while (from->needs != NULL && from->needs->broken != proxy->assignment.type) {
		struct ac_need *need = from->needs;
		from->needs = need->next;
		need->next = proxy->needs;
		proxy->needs = need;
	}
}

/* ---- the search ---- */
struct search {
	const struct ac_proxy *proxy;
	const struct ac_call *call;
	const struct ac_need *unread; /* a part of the history that some worker cannot read */
	/* the newest release that can read the entity's history, but not the call's payload */
	const struct ac_type *reader;
	struct ac_fit fit; /* why `reader` cannot read the call */
	/* True if some release that can read the entity's history, but not `call`, can read one of
	 * the calls queued behind `call`. */
	bool later;
};

static bool proxy_fits(void *arg, const struct ac_type *type)
{
	struct search *search = arg;
	struct ac_fit fit;
	for (const struct ac_need *need = search->proxy->needs; need != NULL; need = need->next) {
		if (need->broken != NULL ? need->broken == type
					 : !ac_release_reads(type, &need->event, NULL, &fit)) {
			search->unread = search->unread == NULL || need->broken != NULL
						 ? need
						 : search->unread;
			return false;
		}
	}
	if (ac_proxy_reads(type, search->call, NULL, &fit)) {
		return true;
	}
	if (search->reader == NULL || ac_release_number(type) > ac_release_number(search->reader)) {
		search->reader = type;
		search->fit = fit;
	}
	for (const struct ac_call *call = search->call->next; call != NULL && !search->later;
		call = call->next) {
		search->later = ac_proxy_reads(type, call, NULL, &fit);
	}
	return false;
}

/* ---- waiting ---- */
void ac_proxy_count_waiting(struct ac_proxy *proxy, uint32_t count, const char *why)
{
	if (count != proxy->waiting_count) {
		ac_sessions_waiting(proxy_sessions(proxy), proxy->waiting_type,
			(int32_t)(count - proxy->waiting_count), why);
		proxy->waiting_count = count;
	}
}

static void proxy_fail_first(struct ac_proxy *proxy, const char *why)
{
	struct ac_call *call = ac_calls_take(&proxy->calls);
	ac_sessions_unserved(proxy_sessions(proxy), call->in.type, why);
	ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", why);
	ac_proxy_answer(proxy, call, false);
}

/* Handles calls for which no worker is available. Fails those that have waited too long with `why`,
 * and parks the proxy if others keep waiting. `all` says that `why` holds for every call, and not
 * only for the first. */
static void proxy_wait(struct ac_proxy *proxy, const char *why, bool all)
{
	uint64_t now_ms = rt_thread_now_ms(proxy->shard->host->thread);
	if (proxy->shard->host->proxies.closing) {
		ac_proxy_fail_all(
			proxy, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		return;
	}
	proxy->orphaned_ms = proxy->orphaned_ms == 0 ? now_ms : proxy->orphaned_ms;
	bool over = now_ms >= proxy->orphaned_ms + WAIT_MS;
	uint32_t before = proxy->calls.count;
	for (uint32_t left = all ? before : 1; left > 0 && proxy->calls.count > 0; left--) {
		const struct ac_call *call = proxy->calls.first;
		/* Fail before the deadline, so that the caller still gets the reason. A timer's
		 * call fails at once: it is retried anyway, and would block the shard's other
		 * timers. */
		if (over || call->firing != NULL ||
			(call->deadline_ms != 0 &&
				call->deadline_ms < now_ms + 2 * AC_PROXY_SWEEP_MS)) {
			proxy_fail_first(proxy, why);
		} else if (all) {
			ac_calls_add(&proxy->calls, ac_calls_take(&proxy->calls));
		}
	}
	if (proxy->calls.count > 0 && (all || proxy->calls.count == before)) {
		ac_proxy_count_waiting(proxy, proxy->calls.count, why);
		ac_proxy_set_phase(proxy, AC_PROXY_PARKED);
	}
}

/* Handles the case that some worker's release can decode the entity's history, but none can also
 * decode the first waiting call. */
static void proxy_without_reader(
	struct ac_proxy *proxy, const struct search *search, const char *type)
{
	struct ac_call *call = proxy->calls.first;
	bool command = call->in.kind == TROUPE__KIND__KIND_COMMAND;
	const struct ac_message message = {
		.kind = command ? AC_MESSAGE_COMMAND : AC_MESSAGE_QUERY, .name = call->in.name};
	struct pr_buffer why = {0};
	if (search->fit.writer == NULL) {
		ac_unknown_name_fail(search->reader, call);
		ac_proxy_answer(proxy, ac_calls_take(&proxy->calls), false);
		return;
	}
	pr_buffer_printf(&why, "no worker of %s reads this call%s: ", type,
		search->unread != NULL ? " and the entity's history" : "");
	proxy_describe(search->reader, &message, &search->fit, &why);
	pr_buffer_add(&why, "", 1);
	/* Do not wait for a suitable worker if that would block later calls that can be served. */
	if (search->later || proxy->full) {
		proxy_fail_first(proxy, why.data);
	} else {
		proxy_wait(proxy, why.data, false);
	}
	pr_buffer_clear(&why);
}

static void proxy_without_worker(struct ac_proxy *proxy, const struct search *search)
{
	const struct ac_registry *registry = proxy->shard->host->codec.registry;
	struct ac_call *call = proxy->calls.first;
	const struct ac_type *type = ac_registry_known(registry, call->in.type);
	const char *name = ac_type_aggregate(type)->name;
	struct ac_fit fit;
	char why[RT_ERRINFO_TEXT + 64];
	proxy->waiting_type = type;
	if (search->reader != NULL) {
		proxy_without_reader(proxy, search, name);
	} else if (search->unread != NULL && search->unread->broken != NULL) {
		/* Fail the waiting calls as QUARANTINED. Later calls look for a worker again,
		 * because the next release may be able to replay the history. */
		snprintf(why, sizeof(why), "%s", search->unread->why);
		ac_proxy_forget_needs(proxy);
		ac_proxy_fail_all(proxy, TROUPE__CODE__CODE_QUARANTINED, why);
	} else if (ac_release_all_dropped(registry, type)) {
		snprintf(why, sizeof(why), "the type %s was dropped", name);
		ac_proxy_fail_all(proxy, TROUPE__CODE__CODE_NOT_FOUND, why);
	} else if (!ac_proxy_reads(type, call, NULL, &fit) && fit.writer == NULL) {
		proxy_without_reader(proxy, &(struct search){.reader = type}, name);
	} else {
		snprintf(why, sizeof(why), "no worker serves %s%s%s", name,
			search->unread != NULL ? " that reads " : "",
			search->unread != NULL ? search->unread->why : "");
		ac_proxy_unassign(proxy);
		proxy_wait(proxy, why, true);
	}
}

static void proxy_without_catalog(struct ac_proxy *proxy)
{
	proxy->waiting_type =
		ac_registry_known(proxy->shard->host->codec.registry, proxy->calls.first->in.type);
	ac_proxy_unassign(proxy);
	proxy_wait(proxy,
		"a release that this node does not know yet has written to the shard; the node is "
		"waiting for the coordinator",
		true);
}

/* ---- assignments ---- */
static bool proxy_is_fatal(struct ac_proxy *proxy)
{
	struct ac_call *call = proxy->calls.first;
	uint64_t left_ms = ac_sessions_fatal_ms(proxy_sessions(proxy), proxy->assignment.type, call,
		rt_thread_now_ms(proxy->shard->host->thread));
	if (left_ms > 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL,
			"defect in aggregate %s: three workers ended or hung while running this "
			"call; it is retried by a new release, or in %" PRIu64 " s",
			ac_type_aggregate(proxy->assignment.type)->name, left_ms / 1000 + 1);
		ac_proxy_answer(proxy, ac_calls_take(&proxy->calls), false);
	}
	return left_ms > 0;
}

/* Returns the assignment to which a proxy with a suitable worker moves now, or an empty one. */
static struct ac_assignment proxy_find_better(struct ac_proxy *proxy, struct search *search)
{
	struct ac_upgrade upgrade = {.fits = proxy_fits,
		.arg = search,
		.events = proxy->seq,
		.has_background = proxy->entity != NULL && proxy->whole &&
				  proxy->standby_failures < STANDBY_TRIES,
		.is_background_free = ac_standby_has_capacity(proxy)};
	struct ac_assignment better = {0};
	if (ac_session_is_outranked(proxy->assignment.session)) {
		better = ac_assignment_upgrade(&proxy->assignment, &upgrade);
	}
	if (better.session == NULL && proxy->entity != NULL && proxy->whole &&
		ac_session_sheds(proxy->assignment.session) &&
		!ac_call_is_state_check(search->call)) {
		/* Count on a snapshot only if this state came from one: a new one may be
		 * unwritten. */
		const uint64_t events =
			proxy->had_snapshot ? proxy->entity->snapshots.events : proxy->seq;
		upgrade.is_background = upgrade.has_background && events > AC_FOREGROUND_EVENTS;
		if (!upgrade.is_background || upgrade.is_background_free) {
			better = ac_assignment_balance(&proxy->assignment,
				upgrade.is_background ? 0 : proxy->entity->snapshots.events);
		}
	}
	if (upgrade.is_background && (better.session != NULL || !upgrade.is_background_free)) {
		ac_assignment_note_standby(&proxy->assignment);
	}
	if (better.session != NULL && upgrade.is_background) {
		ac_standby_begin(proxy, better);
		return (struct ac_assignment){0};
	}
	return better;
}

bool ac_proxy_assign(struct ac_proxy *proxy)
{
	struct search search = {.proxy = proxy, .call = proxy->calls.first};
	struct ac_assignment assignment = {0};
	if (!ac_catalog_mark_is_reached(proxy->shard)) {
		proxy_without_catalog(proxy);
		return false;
	}
	if (ac_standby_ready(proxy) != NULL && proxy_fits(&search, ac_standby_ready(proxy))) {
		ac_standby_promote(proxy);
	}
	if (proxy->assignment.session == NULL || ac_session_has_ended(proxy->assignment.session) ||
		!proxy_fits(&search, proxy->assignment.type)) {
		if (proxy->is_standby) {
			ac_proxy_fail_all(
				proxy, TROUPE__CODE__CODE_UNAVAILABLE, "the worker is gone");
			return false;
		}
		assignment = ac_sessions_choose(
			proxy_sessions(proxy), search.call->in.type, proxy_fits, &search);
		if (assignment.session == NULL) {
			proxy_without_worker(proxy, &search);
			return false;
		}
	} else if (proxy->standby != NULL) {
		ac_assignment_note_standby(&proxy->assignment);
	} else if (proxy->history == NULL && !proxy->is_standby) {
		assignment = proxy_find_better(proxy, &search);
	}
	proxy->orphaned_ms = 0;
	if (assignment.session != NULL) {
		ac_proxy_unassign(proxy);
		proxy->assignment = assignment;
		proxy->standby_failures = 0;
		if (!ac_session_is_outranked(assignment.session)) {
			ac_standby_free(proxy);
		}
	}
	if (proxy->entity != NULL && proxy->entity->type != proxy->assignment.type) {
		proxy->entity->type = proxy->assignment.type;
		proxy->entity->aggregate = ac_type_aggregate(proxy->assignment.type);
	}
	const uint32_t retirements = ac_release_retirements(proxy->assignment.type);
	if (proxy->retirements != retirements && (proxy->begun || proxy->history != NULL)) {
		ac_proxy_restart_state(proxy);
	}
	proxy->retirements = retirements;
	/* A carry command (carry.h) turns the state into events that replace the history. So
	 * rebuild the state from all events, instead of trusting a snapshot that may never have
	 * been verified. */
	if (ac_carry_is_command(search.call) && (proxy->had_snapshot || !proxy->begun)) {
		proxy->replays = true;
		if (proxy->had_snapshot) {
			ac_proxy_restart_state(proxy);
		}
	}
	return !proxy_is_fatal(proxy);
}
