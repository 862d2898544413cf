/* sessions.c - opens sessions of workers, ends them on a timeout or disconnect, and prints their
 * status. */

#include "actors/call/fair_share.h"
#include "actors/catalog/releases.h"
#include "actors/work/sessions_core.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define TICK_MS 50u

void ac_sessions_unlock(struct ac_sessions *sessions)
{
	struct ac_calls answered = sessions->answered;
	struct ac_call *call;
	sessions->answered = (struct ac_calls){0};
	uv_mutex_unlock(&sessions->mutex);
	while ((call = ac_calls_take(&answered)) != NULL) {
		call->done(call);
	}
}

/* ---- ending a session ---- */
void ac_session_free_if_unused(struct ac_session *session)
{
	if (session->ended && session->assignments == 0) {
		pr_buffer_clear(&session->forget);
		free(session->unfit_why);
		free(session->name);
		rt_bytes_free(session->by);
		free(session);
	}
}

void ac_session_end(struct ac_session *session, bool failed, const char *why)
{
	struct ac_sessions *sessions = session->sessions;
	struct ac_call *poll;
	rt_log(failed ? RT_LOG_WARN : RT_LOG_INFO, "work", "worker %s is gone: %s", session->name,
		why);
	session->ended = true;
	TAILQ_REMOVE(&sessions->all, session, place);
	sessions->count--;
	ac_sessions_rank(sessions, session);
	ac_type_status_session_ended(session);
	ac_batches_return(session, failed);
	while ((poll = ac_calls_take(&session->polls)) != NULL) {
		ac_call_fail(poll, TROUPE__CODE__CODE_NOT_FOUND, "the session has ended: %s", why);
		ac_calls_add(&sessions->answered, poll);
	}
	ac_session_free_if_unused(session);
}

bool ac_session_has_ended(const struct ac_session *session)
{
	return atomic_load_explicit(&session->ended, memory_order_relaxed);
}

uint32_t ac_session_leniency(const struct ac_session *session)
{
	return session->leniency;
}

void ac_sessions_hung_up(struct ac_sessions *sessions, struct ac_connection connection)
{
	uv_mutex_lock(&sessions->mutex);
	struct ac_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &sessions->all, place, next) {
		if (session->connection.forwarder == connection.forwarder &&
			session->connection.id == connection.id) {
			ac_session_end(session, true, "its connection was closed");
		}
	}
	ac_sessions_unlock(sessions);
}

void ac_sessions_forwarder_lost(struct ac_sessions *sessions, uint64_t forwarder)
{
	uv_mutex_lock(&sessions->mutex);
	struct ac_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &sessions->all, place, next) {
		if (session->connection.forwarder == forwarder) {
			ac_session_end(session, false, "the node that forwarded its calls is gone");
		}
	}
	ac_sessions_unlock(sessions);
}

/* ---- the periodic tick ---- */
/* Returns each replaying session's share of AC_REPLAY_BUDGET. The sessions share one budget because
 * the node reads the histories for all workers. */
static uint64_t sessions_replay_share(const struct ac_sessions *sessions)
{
	const struct ac_session *session;
	uint64_t count = 0;
	TAILQ_FOREACH (session, &sessions->all, place) {
		count += session->replayed > 0 && !ac_session_is_outranked(session);
	}
	return AC_REPLAY_BUDGET / (count > 0 ? count : 1) + 1;
}

static void sessions_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_sessions *sessions = RT_CONTAINER(timer, struct ac_sessions, timer);
	uv_mutex_lock(&sessions->mutex);
	uint64_t now_ms = rt_clock_now_ms(), share = sessions_replay_share(sessions);
	struct ac_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &sessions->all, place, next) {
		session->replayed -= session->replayed < share ? session->replayed : share;
		session->recent_turns +=
			session->turns - session->ticked_turns - (session->recent_turns + 31) / 32;
		session->ticked_turns = session->turns;
		bool owes = !STAILQ_EMPTY(&session->batches) || session->polls.count == 0;
		if (owes && now_ms > session->owes_since_ms + session->patience_ms) {
			char why[64];
			snprintf(why, sizeof(why), "no response for %u ms", session->patience_ms);
			ac_session_end(session, true, why);
		} else {
			ac_batches_send(session, now_ms);
		}
	}
	ac_sessions_weigh(sessions);
	sessions->ticking = sessions->count > 0;
	if (sessions->ticking) {
		rt_timer_start(thread, timer, TICK_MS);
	}
	ac_sessions_unlock(sessions);
}

static void sessions_start_ticking(struct rt_thread *thread, struct rt_post *post)
{
	sessions_tick(thread, &RT_CONTAINER(post, struct ac_sessions, start)->timer);
}

/* ---- life cycle and admission ---- */
struct ac_sessions *ac_sessions_new(struct rt_thread *timer)
{
	struct ac_sessions *sessions = RT_MUST(calloc(1, sizeof(*sessions)));
	uv_mutex_init(&sessions->mutex);
	TAILQ_INIT(&sessions->all);
	sessions->thread = timer;
	rt_timer_init(&sessions->timer, sessions_tick);
	return sessions;
}

void ac_sessions_stop(struct ac_sessions *sessions)
{
	uv_mutex_lock(&sessions->mutex);
	sessions->stopped = true;
	struct ac_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &sessions->all, place, next) {
		ac_session_end(session, false, "the node is shutting down");
	}
	rt_timer_stop(sessions->thread, &sessions->timer);
	ac_sessions_unlock(sessions);
}

void ac_sessions_free(struct ac_sessions *sessions)
{
	if (sessions != NULL) {
		RT_ASSERT(sessions->count == 0);
		pr_buffer_clear(&sessions->nodes);
		ac_type_status_free_all(sessions);
		uv_mutex_destroy(&sessions->mutex);
		free(sessions);
	}
}

static void session_begin(struct ac_sessions *sessions, const struct ac_session_options *options)
{
	struct ac_session *session = RT_MUST(
		calloc(1, sizeof(*session) + options->type_count * sizeof(session->types[0])));
	session->sessions = sessions;
	session->id = options->id;
	session->connection = options->connection;
	session->name = RT_MUST(strdup(options->name));
	session->by = rt_bytes_dup(options->by);
	session->patience_ms = options->patience_ms;
	session->leniency = options->leniency;
	session->batch_limit = AC_BATCH_LIMIT_INITIAL;
	session->fastest_ms = UINT64_MAX;
	session->begun_ms = session->owes_since_ms = rt_clock_now_ms();
	STAILQ_INIT(&session->queue);
	STAILQ_INIT(&session->batches);
	session->type_count = options->type_count;
	for (size_t i = 0; i < options->type_count; i++) {
		session->types[i].type = options->types[i];
	}
	TAILQ_INSERT_TAIL(&sessions->all, session, place);
	sessions->count++;
	ac_sessions_rank(sessions, session);
	if (!sessions->ticking) {
		sessions->ticking = true;
		sessions->start = (struct rt_post){.run = sessions_start_ticking};
		rt_thread_post(sessions->thread, &sessions->start);
	}
	rt_log(RT_LOG_INFO, "work", "worker %s has connected", session->name);
}

/* Like ac_sessions_admit, but the caller holds the lock. */
static rt_err sessions_admit(
	const struct ac_sessions *sessions, struct rt_bytes by, struct rt_errinfo *info)
{
	const struct ac_session *session;
	uint32_t own = 0;
	TAILQ_FOREACH (session, &sessions->all, place) {
		own += rt_bytes_equal(session->by, by);
	}
	if (own < AC_SESSIONS_PER_TOKEN &&
		own < ac_fair_share(own, sessions->count, AC_SESSIONS_MAX)) {
		return RT_OK;
	}
	if (by.size == 0 || own == 0) {
		return rt_errinfo_set(
			info, RT_E_FULL, "%u workers are connected already", sessions->count);
	}
	return rt_errinfo_set(info, RT_E_FULL,
		"%u workers are connected already with the token %.*s, which is its share of the "
		"limit",
		own, RT_BYTES_ARG(by));
}

rt_err ac_sessions_admit(struct ac_sessions *sessions, struct rt_bytes by, struct rt_errinfo *info)
{
	uv_mutex_lock(&sessions->mutex);
	rt_err err = sessions_admit(sessions, by, info);
	ac_sessions_unlock(sessions);
	return err;
}

rt_err ac_sessions_add(struct ac_sessions *sessions, const struct ac_session_options *options,
	struct rt_errinfo *info)
{
	uv_mutex_lock(&sessions->mutex);
	rt_err err = sessions_admit(sessions, options->by, info);
	err = sessions->stopped ? RT_E_CLOSED : err;
	if (err == RT_OK) {
		session_begin(sessions, options);
	}
	ac_sessions_unlock(sessions);
	return err;
}

void ac_sessions_set_nodes(struct ac_sessions *sessions, struct rt_bytes packed)
{
	struct ac_session *session;
	uv_mutex_lock(&sessions->mutex);
	if (!rt_bytes_equal(packed, rt_bytes_of(sessions->nodes.data, sessions->nodes.size))) {
		pr_buffer_clear(&sessions->nodes);
		pr_buffer_add(&sessions->nodes, (const char *)packed.data, packed.size);
		TAILQ_FOREACH (session, &sessions->all, place) {
			session->knows_nodes = false;
		}
	}
	ac_sessions_unlock(sessions);
}

/* ---- the status ---- */
void ac_session_unfit(struct ac_session *session, struct rt_bytes pid, const char *why)
{
	struct rt_bytes type, id;
	char text[768];
	ac_pid_split(pid, &type, &id);
	snprintf(text, sizeof(text), "%.*s/%.*s: %s", RT_BYTES_ARG(type), RT_BYTES_ARG(id), why);
	uv_mutex_lock(&session->sessions->mutex);
	bool first = session->unfit++ == 0;
	free(session->unfit_why);
	session->unfit_why = RT_MUST(strdup(text));
	ac_sessions_unlock(session->sessions);
	if (first) {
		/* The reason is not logged: it may quote user data, and logs are not erased. */
		rt_log(RT_LOG_WARN, "work", "worker %s cannot serve %.*s/%.*s; the status says why",
			session->name, RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	}
}

static void session_status(const struct ac_session *session, struct pr_buffer *out)
{
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), session->name);
	pr_json_raw(out, PR_FIELD(types), "[");
	for (size_t i = 0; i < session->type_count; i++) {
		pr_buffer_printf(out, "%s\"%s\"", i == 0 ? "" : ",",
			ac_type_aggregate(session->types[i].type)->name);
	}
	pr_buffer_str(out, "]");
	pr_json_raw(out, PR_FIELD(releases), "{");
	for (size_t i = 0; i < session->type_count; i++) {
		const struct ac_type *type = session->types[i].type;
		pr_buffer_printf(out, "%s\"%s\":%u", i == 0 ? "" : ",",
			ac_type_aggregate(type)->name, ac_release_number(type));
	}
	pr_buffer_str(out, "}");
	pr_json_uint(out, PR_FIELD(connectedMs), rt_clock_now_ms() - session->begun_ms);
	pr_json_uint(out, PR_FIELD(forwardedBy), session->connection.forwarder);
	pr_json_uint(out, PR_FIELD(entities), session->assignments);
	pr_json_uint(out, PR_FIELD(turns), session->turns);
	pr_json_uint(out, PR_FIELD(busyPercent), ac_busy_percent(session->busy_share));
	pr_json_uint(out, PR_FIELD(unfit), session->unfit);
	pr_json_text(out, PR_FIELD(lastUnfit), session->unfit > 0 ? session->unfit_why : "");
	pr_buffer_str(out, "}");
}

void ac_sessions_status(struct ac_sessions *sessions, struct pr_buffer *out)
{
	const struct ac_session *session;
	pr_buffer_str(out, "[");
	uv_mutex_lock(&sessions->mutex);
	TAILQ_FOREACH (session, &sessions->all, place) {
		pr_buffer_str(out, session == TAILQ_FIRST(&sessions->all) ? "" : ",");
		session_status(session, out);
	}
	ac_sessions_unlock(sessions);
	pr_buffer_str(out, "]");
}
