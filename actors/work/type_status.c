/* type_status.c - the status of each type that workers run: which workers serve it, and what has
 * failed. Also backs off from commands that crash workers. */
#include <stdio.h>

#include "actors/catalog/releases.h"
#include "actors/work/sessions_core.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

/* most releases of a type in the status, besides those with workers */
#define RELEASES_SHOWN 16u
#define BACKOFF_MS     60000u /* first backoff of a call that has crashed three workers; doubles */
#define BACKOFF_MAX_MS (64u * BACKOFF_MS)

/* Checking a sampled state costs a replay, so a worker has two budgets of replayed events for each
 * type. The first is for states that were loaded from a snapshot, and suffices for 8 to 1,024
 * checks, depending on the length of the histories. The second is for states that were loaded
 * without a snapshot, and suffices for 2 checks. */
#define SAMPLE_BUDGET   (1u << 18)
#define SAMPLE_COST_MIN (SAMPLE_BUDGET / 1024)
#define SAMPLE_COST_MAX (SAMPLE_BUDGET / 8)
/* delay before the next state is sampled, after a sample was refused because workers of several
 * releases serve the type */
#define SAMPLE_RETRY_MS 250u

/* Finds or creates the status counters of a type. There is at most one struct for each type name
 * that workers have declared. The caller holds sessions->mutex. */
static struct ac_type_status *type_status_of(struct ac_sessions *sessions, struct rt_bytes type)
{
	struct ac_type_status *status = sessions->type_statuses;
	while (status != NULL && !rt_bytes_is(type, status->type)) {
		status = status->next;
	}
	if (status == NULL) {
		status = RT_MUST(calloc(1, sizeof(*status) + type.size + 1));
		memcpy(status->type, type.data, type.size);
		status->served_ms = rt_clock_now_ms();
		status->next = sessions->type_statuses;
		sessions->type_statuses = status;
	}
	return status;
}

void ac_type_status_free_all(struct ac_sessions *sessions)
{
	while (sessions->type_statuses != NULL) {
		struct ac_type_status *status = sessions->type_statuses;
		sessions->type_statuses = status->next;
		free(status);
	}
	free(sessions->fatal);
}

void ac_type_status_session_ended(const struct ac_session *session)
{
	for (size_t i = 0; i < session->type_count; i++) {
		const char *name = ac_type_aggregate(session->types[i].type)->name;
		type_status_of(session->sessions, rt_bytes_str(name))->served_ms =
			rt_clock_now_ms();
	}
}

void ac_sessions_set_backlogs(struct ac_sessions *sessions, uint32_t thread,
	const struct ac_type_backlog *list, size_t count)
{
	struct ac_type_status *status;
	RT_ASSERT(thread < AC_THREADS_MAX);
	uv_mutex_lock(&sessions->mutex);
	for (status = sessions->type_statuses; status != NULL; status = status->next) {
		status->backlogs[thread] = (struct ac_backlog){0};
	}
	for (size_t i = 0; i < count; i++) {
		status = type_status_of(
			sessions, rt_bytes_str(ac_type_aggregate(list[i].type)->name));
		ac_backlog_add(&status->backlogs[thread], list[i].backlog);
	}
	ac_sessions_unlock(sessions);
}

void ac_sessions_waiting(
	struct ac_sessions *sessions, const struct ac_type *type, int32_t more, const char *why)
{
	uv_mutex_lock(&sessions->mutex);
	struct ac_type_status *status =
		type_status_of(sessions, rt_bytes_str(ac_type_aggregate(type)->name));
	status->waiting += (uint32_t)more;
	if (why != NULL) {
		snprintf(status->unserved_why, sizeof(status->unserved_why), "%s", why);
	}
	ac_sessions_unlock(sessions);
}

void ac_sessions_unserved(struct ac_sessions *sessions, struct rt_bytes type, const char *why)
{
	uv_mutex_lock(&sessions->mutex);
	struct ac_type_status *status = type_status_of(sessions, type);
	status->unserved++;
	status->unserved_ms = rt_clock_now_ms();
	snprintf(status->unserved_why, sizeof(status->unserved_why), "%s", why);
	ac_sessions_unlock(sessions);
}

void ac_session_defect(struct ac_session *session, const struct ac_call *call)
{
	if (call->in.kind == TROUPE__KIND__KIND_STATE && call->in.trace.maker == PR_TRACE_NODE) {
		return; /* Do not count the node's own state checks as failed client calls. */
	}
	struct rt_bytes name = call->in.name.size > 0 ? call->in.name : rt_bytes_str("the state");
	uv_mutex_lock(&session->sessions->mutex);
	struct ac_type_status *status = type_status_of(session->sessions, call->in.type);
	status->defects++;
	snprintf(status->defect_why, sizeof(status->defect_why), "%.*s failed in worker %s",
		RT_BYTES_ARG(name), session->name);
	ac_sessions_unlock(session->sessions);
}

/* ---- calls that crash or hang workers ---- */
static uint64_t type_status_key_of(const struct ac_call *call)
{
	return rt_hash_mix(
		call->hash + rt_hash(call->in.command_id.data, call->in.command_id.size));
}

void ac_sessions_note_fatal(
	struct ac_sessions *sessions, const struct ac_type *type, const struct ac_call *call)
{
	uint64_t key = type_status_key_of(call);
	uv_mutex_lock(&sessions->mutex);
	if (sessions->fatal == NULL) {
		sessions->fatal = RT_MUST(calloc(AC_FATAL_MAX, sizeof(*sessions->fatal)));
	}
	struct ac_fatal_call *fatal = sessions->fatal;
	for (uint32_t i = 1; i < AC_FATAL_MAX && (fatal->key != key || fatal->type != type); i++) {
		struct ac_fatal_call *each = &sessions->fatal[i];
		fatal = (each->key == key && each->type == type) || each->until_ms < fatal->until_ms
				? each
				: fatal;
	}
	uint32_t before = fatal->key == key && fatal->type == type ? fatal->count : 0;
	uint64_t backoff_ms = rt_backoff_ms(before, BACKOFF_MS, BACKOFF_MAX_MS);
	*fatal = (struct ac_fatal_call){key, rt_clock_now_ms() + backoff_ms, type, before + 1};
	if (fatal->until_ms > sessions->fatal_until_ms) {
		sessions->fatal_until_ms = fatal->until_ms;
	}
	ac_sessions_unlock(sessions);
}

uint64_t ac_sessions_fatal_ms(struct ac_sessions *sessions, const struct ac_type *type,
	const struct ac_call *call, uint64_t now_ms)
{
	uint64_t left_ms = 0;
	if (!call->in.settled ||
		atomic_load_explicit(&sessions->fatal_until_ms, memory_order_relaxed) <= now_ms) {
		return 0;
	}
	uint64_t key = type_status_key_of(call);
	uv_mutex_lock(&sessions->mutex);
	for (const struct ac_fatal_call *each = sessions->fatal;
		each < sessions->fatal + AC_FATAL_MAX; each++) {
		if (each->key == key && each->type == type && each->until_ms > now_ms) {
			left_ms = each->until_ms - now_ms;
		}
	}
	ac_sessions_unlock(sessions);
	return left_ms;
}

/* ---- the status ---- */
/* Counts the workers that run `release` or, if it is NULL, any release of the type `name`. The
 * caller holds the lock. */
static uint32_t type_status_count_workers(
	const struct ac_sessions *sessions, const char *name, const struct ac_release *release)
{
	const struct ac_session *session;
	uint32_t count = 0;
	TAILQ_FOREACH (session, &sessions->all, place) {
		for (size_t i = 0; i < session->type_count; i++) {
			const struct ac_type *type = session->types[i].type;
			count += release != NULL ? type == release->type
						 : strcmp(ac_type_aggregate(type)->name, name) == 0;
		}
	}
	return count;
}

uint64_t ac_assignment_worker(const struct ac_assignment *assignment)
{
	return assignment->session->id;
}

static struct ac_served *type_status_served_of(const struct ac_assignment *assignment)
{
	struct ac_served *served = assignment->session->types;
	while (served->type != assignment->type) {
		served++;
	}
	return served;
}

bool ac_assignment_wants_sample(
	const struct ac_assignment *assignment, bool has_snapshot, uint64_t now_ms)
{
	const struct ac_served *served = type_status_served_of(assignment);
	return served->sample_costs[has_snapshot] < SAMPLE_BUDGET && now_ms >= served->sample_at_ms;
}

bool ac_assignment_pay_sample(
	const struct ac_assignment *assignment, bool has_snapshot, uint64_t events, uint64_t now_ms)
{
	struct ac_served *served = type_status_served_of(assignment);
	if (!ac_sessions_run_only(
		    assignment->session->sessions, assignment->type, assignment->session->id)) {
		served->sample_at_ms = now_ms + SAMPLE_RETRY_MS;
		return false;
	}
	events = events < SAMPLE_COST_MIN ? SAMPLE_COST_MIN : events;
	events = events > SAMPLE_COST_MAX ? SAMPLE_COST_MAX : events;
	served->sample_costs[has_snapshot] += has_snapshot ? (uint32_t)events : SAMPLE_BUDGET / 2;
	return true;
}

bool ac_sessions_run_only(struct ac_sessions *sessions, const struct ac_type *type, uint64_t worker)
{
	const struct ac_release *release = ac_release_of(type);
	const struct ac_session *session;
	bool is_there = false;
	uv_mutex_lock(&sessions->mutex);
	TAILQ_FOREACH (session, &sessions->all, place) {
		is_there = is_there || session->id == worker;
	}
	const uint32_t all =
		type_status_count_workers(sessions, ac_type_aggregate(type)->name, NULL);
	const bool only = is_there && release != NULL &&
			  all == type_status_count_workers(sessions, "", release);
	ac_sessions_unlock(sessions);
	return only;
}

void ac_sessions_note_difference(
	struct ac_sessions *sessions, const struct ac_type *type, const char *why)
{
	uv_mutex_lock(&sessions->mutex);
	struct ac_type_status *status =
		type_status_of(sessions, rt_bytes_str(ac_type_aggregate(type)->name));
	status->differences++;
	status->difference_ms = rt_clock_now_ms();
	snprintf(status->difference_why, sizeof(status->difference_why), "%s", why);
	ac_sessions_unlock(sessions);
}

static void type_status_print_releases(const struct ac_sessions *sessions,
	const struct ac_release *release, uint32_t most, struct pr_buffer *out)
{
	uint32_t shown = 0;
	for (; release != NULL; release = release->older) {
		const Troupe__Work__Type *declared = ac_type_declaration(release->type);
		uint32_t workers =
			release->dropped ? 0 : type_status_count_workers(sessions, "", release);
		if (release->dropped || (shown >= most && workers == 0)) {
			continue;
		}
		pr_buffer_str(out, shown++ > 0 ? ",{" : "{");
		pr_json_uint(out, PR_FIELD(release), release->number);
		pr_json_text(out, PR_FIELD(label), declared->label);
		pr_json_text(out, PR_FIELD(code), declared->code);
		pr_json_uint(out, PR_FIELD(firstSeenMs), release->checked_ms);
		pr_json_uint(out, PR_FIELD(workers), workers);
		pr_json_uint(out, PR_FIELD(retirements), ac_release_retirements(release->type));
		pr_buffer_str(out, "}");
	}
}

static void type_status_print_load(const struct ac_sessions *sessions,
	const struct ac_type_status *status, uint32_t workers, struct pr_buffer *out)
{
	struct ac_session *session;
	struct ac_backlog backlog = {0};
	uint32_t busy = 0;
	for (uint32_t i = 0; i < AC_THREADS_MAX; i++) {
		ac_backlog_add(&backlog, status->backlogs[i]);
	}
	TAILQ_FOREACH (session, &sessions->all, place) {
		busy += ac_session_served(session, rt_bytes_str(status->type)) != NULL
				? session->busy_share
				: 0;
	}
	pr_json_uint(out, PR_FIELD(queuedCalls), backlog.calls);
	pr_json_uint(out, PR_FIELD(oldestQueuedMs), backlog.oldest_ms);
	pr_json_uint(out, PR_FIELD(busyPercent), workers > 0 ? ac_busy_percent(busy / workers) : 0);
}

static void type_status_print(struct ac_sessions *sessions, const char *name, struct pr_buffer *out)
{
	const struct ac_type_status *status = type_status_of(sessions, rt_bytes_str(name));
	uint32_t workers = type_status_count_workers(sessions, name, NULL);
	uint64_t now_ms = rt_clock_now_ms();
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), name);
	pr_json_uint(out, PR_FIELD(workers), workers);
	pr_json_uint(out, PR_FIELD(withoutWorkerMs), workers > 0 ? 0 : now_ms - status->served_ms);
	pr_json_uint(out, PR_FIELD(waitingCalls), status->waiting);
	type_status_print_load(sessions, status, workers, out);
	pr_json_uint(out, PR_FIELD(unservedCalls), status->unserved);
	pr_json_uint(out, PR_FIELD(lastUnservedAgoMs),
		status->unserved > 0 ? now_ms - status->unserved_ms : 0);
	pr_json_text(out, PR_FIELD(lastUnserved), status->unserved_why);
	pr_json_uint(out, PR_FIELD(defects), status->defects);
	pr_json_text(out, PR_FIELD(lastDefect), status->defect_why);
	pr_json_uint(out, PR_FIELD(differences), status->differences);
	pr_json_uint(out, PR_FIELD(lastDifferenceAgoMs),
		status->differences > 0 ? now_ms - status->difference_ms : 0);
	pr_json_text(out, PR_FIELD(lastDifference), status->difference_why);
}

void ac_sessions_types(struct ac_sessions *sessions, const struct ac_registry *registry, bool all,
	struct pr_buffer *out)
{
	const char *comma = "";
	pr_buffer_str(out, "[");
	for (uint32_t i = 0; i < ac_registry_published_count(registry); i++) {
		const char *name = ac_type_aggregate(ac_registry_published_at(registry, i))->name;
		if (ac_release_current(registry, rt_bytes_str(name)) == NULL) {
			continue;
		}
		pr_buffer_str(out, comma);
		comma = ",";
		uv_mutex_lock(&sessions->mutex);
		type_status_print(sessions, name, out);
		pr_json_raw(out, PR_FIELD(releases), "[");
		type_status_print_releases(sessions,
			ac_release_newest(registry, rt_bytes_str(name)),
			all ? UINT32_MAX : RELEASES_SHOWN, out);
		ac_sessions_unlock(sessions);
		pr_buffer_str(out, "]}");
	}
	pr_buffer_str(out, "]");
}
