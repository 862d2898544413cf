/* assignment.c - chooses the worker for an entity. The newest release is preferred, but in a
 * rolling deploy its first worker must neither get the load of all the others nor replay every
 * history at once. Within a release, entities move from saturated workers to less busy ones. */
#include "actors/catalog/releases.h"
#include "actors/work/sessions_core.h"
#include "proto/buffer_fields.h"
#include "runtime/base/clock.h"

#define TURNS_FORGET 3u
#define BUSY_MS      100u /* a worker is busy once it has had batches in flight for this long */
/* Workers count as loaded from this value of `recent_turns` on. That count decays, so the value
 * means about 200 turns a second. */
#define LOADED_TURNS 320u
/* estimate of the events that a worker replays, after the snapshot, when an entity moves to it */
#define MOVE_EVENTS  50u
/* How long an entity that waits for a replay counts as busy after a call. Its callers may
 * meanwhile be waiting for other entities, behind that replay. */
#define STANDBY_MS   3000u
#define BUSY_TICKS   8u /* the time constant of `busy_share` */
#define SATURATED    (AC_BUSY_ALWAYS * 9 / 10)
#define SPARE        (AC_BUSY_ALWAYS / 25) /* how much less busy a worker must be to get entities */

struct ac_served *ac_session_served(struct ac_session *session, struct rt_bytes type)
{
	for (size_t i = 0; i < session->type_count; i++) {
		const char *name = ac_type_aggregate(session->types[i].type)->name;
		if (rt_bytes_is(type, name)) {
			return &session->types[i];
		}
	}
	return NULL;
}

static bool assignment_is_outranked(const struct ac_session *session, struct ac_session *other)
{
	for (size_t i = 0; i < session->type_count; i++) {
		const struct ac_type *type = session->types[i].type;
		const struct ac_served *served =
			ac_session_served(other, rt_bytes_str(ac_type_aggregate(type)->name));
		if (served != NULL && ac_release_number(served->type) > ac_release_number(type)) {
			return true;
		}
	}
	return false;
}

void ac_sessions_rank(struct ac_sessions *sessions, struct ac_session *changed)
{
	struct ac_session *session, *other;
	TAILQ_FOREACH (session, &sessions->all, place) {
		bool outranked = !changed->ended &&
				 (session->outranked || assignment_is_outranked(session, changed));
		if (session == changed || (changed->ended && session->outranked)) {
			TAILQ_FOREACH (other, &sessions->all, place) {
				outranked = outranked || assignment_is_outranked(session, other);
			}
		}
		session->outranked = outranked;
	}
}

bool ac_session_is_outranked(const struct ac_session *session)
{
	return atomic_load_explicit(&session->outranked, memory_order_relaxed);
}

static bool assignment_is_busy(const struct ac_session *session, uint64_t now_ms)
{
	return !STAILQ_EMPTY(&session->batches) && now_ms > session->busy_since_ms + BUSY_MS;
}

/* Decides by load between two workers that can both serve an entity, one with a newer release than
 * the other. Returns true if the worker with the newer release may take the entity. */
static bool assignment_has_capacity(const struct ac_session *newer, const struct ac_session *older)
{
	uint64_t now_ms = rt_clock_now_ms();
	if (newer->leaving || older->leaving) {
		return !newer->leaving && newer->replayed < AC_REPLAY_BUDGET;
	}
	if (assignment_is_busy(newer, now_ms) || assignment_is_busy(older, now_ms)) {
		return assignment_is_busy(older, now_ms) &&
		       newer->assignments < older->assignments &&
		       newer->replayed < AC_REPLAY_BUDGET;
	}
	return older->recent_turns + newer->recent_turns < LOADED_TURNS ||
	       newer->replayed < AC_REPLAY_BUDGET;
}

struct candidate {
	struct ac_session *session; /* NULL if there is no candidate */
	struct ac_served *served;
	uint32_t release;
};

struct search {
	struct rt_bytes type;
	bool (*fits)(void *arg, const struct ac_type *type);
	void *arg;
};

/* Orders the workers of one release: those that are leaving last, and otherwise round robin. */
static bool assignment_goes_first(
	const struct ac_session *session, const struct ac_served *served, struct candidate other)
{
	return session->leaving != other.session->leaving ? other.session->leaving
							  : served->chosen < other.served->chosen;
}

/* Finds the newest release that search->fits accepts and whose number is strictly between `above`
 * and `below`. Returns the least recently chosen worker of that release. */
static struct candidate assignment_find(
	struct ac_sessions *sessions, const struct search *search, int64_t above, int64_t below)
{
	struct candidate best = {0};
	struct ac_session *session;
	TAILQ_FOREACH (session, &sessions->all, place) {
		struct ac_served *served = ac_session_served(session, search->type);
		uint32_t release = served != NULL ? ac_release_number(served->type) : 0;
		if (served == NULL || release <= above || release >= below) {
			continue;
		}
		bool same = best.session != NULL && served->type == best.served->type;
		if (same ? assignment_goes_first(session, served, best)
			 : (best.session == NULL || release >= best.release) &&
					search->fits(search->arg, served->type)) {
			best = (struct candidate){session, served, release};
		}
	}
	return best;
}

static struct ac_assignment assignment_assign(struct candidate candidate)
{
	struct ac_session *session = candidate.session;
	if (session == NULL) {
		return (struct ac_assignment){0};
	}
	candidate.served->chosen = ++session->sessions->choices;
	session->assignments++;
	return (struct ac_assignment){session, candidate.served->type, ++session->last_key};
}

struct ac_assignment ac_sessions_choose(struct ac_sessions *sessions, struct rt_bytes type,
	bool (*fits)(void *arg, const struct ac_type *type), void *arg)
{
	const struct search search = {type, fits, arg};
	uv_mutex_lock(&sessions->mutex);
	struct candidate best = assignment_find(sessions, &search, -1, INT64_MAX), older = {0};
	if (best.release > 1) {
		older = assignment_find(sessions, &search, -1, best.release);
	}
	if (older.session != NULL && assignment_has_capacity(best.session, older.session)) {
		/* Count an estimate against the worker's budget of replayed events now, since many
		 * more entities may be assigned before any history is read. */
		best.session->replayed += MOVE_EVENTS;
	} else if (older.session != NULL) {
		best = older;
	}
	struct ac_assignment assignment = assignment_assign(best);
	ac_sessions_unlock(sessions);
	return assignment;
}

/* Returns true if at least half of the type's workers run the candidate's release or a newer one.
 * They then take all entities that need a long replay, which the exit of the last old worker would
 * otherwise cause all at once. */
static bool assignment_is_half_deployed(struct candidate newer, struct rt_bytes type)
{
	struct ac_session *session;
	int32_t lead = 0;
	TAILQ_FOREACH (session, &newer.session->sessions->all, place) {
		const struct ac_served *served = ac_session_served(session, type);
		if (served != NULL) {
			lead += ac_release_number(served->type) >= newer.release ? 1 : -1;
		}
	}
	return lead >= 0;
}

static bool assignment_upgrades(
	const struct ac_assignment *assignment, struct candidate newer, struct ac_upgrade *upgrade)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(assignment->type);
	const bool restores = aggregate->snapshot_version != 0 &&
			      ac_release_takes_snapshot(newer.served->type,
				      ac_release_snapshot_version(assignment->type));
	const uint64_t events = restores ? MOVE_EVENTS : upgrade->events;
	upgrade->is_background = upgrade->has_background && events > AC_FOREGROUND_EVENTS;
	const bool has_budget = upgrade->is_background ? upgrade->is_background_free
						       : newer.session->replayed < AC_REPLAY_BUDGET;
	bool moves = assignment_has_capacity(newer.session, assignment->session) ||
		     (!restores && has_budget &&
			     assignment_is_half_deployed(newer, rt_bytes_str(aggregate->name)));
	if (upgrade->is_background) {
		return moves && has_budget;
	}
	newer.session->replayed += moves ? events : 0;
	return moves;
}

struct ac_assignment ac_assignment_upgrade(
	const struct ac_assignment *assignment, struct ac_upgrade *upgrade)
{
	const struct search search = {rt_bytes_str(ac_type_aggregate(assignment->type)->name),
		upgrade->fits, upgrade->arg};
	struct ac_sessions *sessions = assignment->session->sessions;
	struct ac_assignment newer = {0};
	uv_mutex_lock(&sessions->mutex);
	struct candidate best =
		assignment_find(sessions, &search, ac_release_number(assignment->type), INT64_MAX);
	if (best.session != NULL && !best.session->leaving) {
		assignment->session->hands_over = true;
		newer = assignment_upgrades(assignment, best, upgrade) ? assignment_assign(best)
								       : newer;
	}
	ac_sessions_unlock(sessions);
	return newer;
}

/* ---- balancing ---- */

void ac_session_count_busy(struct ac_session *session, uint64_t now_ns)
{
	session->busy_ns += STAILQ_EMPTY(&session->batches) ? 0 : now_ns - session->busy_counted_ns;
	session->busy_counted_ns = now_ns;
}

void ac_sessions_weigh(struct ac_sessions *sessions)
{
	const uint64_t now_ns = rt_clock_now_ns(), tick_ns = now_ns - sessions->ticked_ns + 1;
	uint32_t least = AC_BUSY_ALWAYS;
	struct ac_session *session;
	sessions->ticked_ns = now_ns;
	TAILQ_FOREACH (session, &sessions->all, place) {
		ac_session_count_busy(session, now_ns);
		const uint32_t share = (uint32_t)(session->busy_ns * AC_BUSY_ALWAYS / tick_ns);
		session->busy_share = (session->busy_share * (BUSY_TICKS - 1) + share) / BUSY_TICKS;
		session->busy_ns = 0;
		least = session->busy_share < least ? session->busy_share : least;
	}
	TAILQ_FOREACH (session, &sessions->all, place) {
		session->sheds = session->leaving || (session->busy_share >= SATURATED &&
							     session->busy_share > least + SPARE);
	}
}

/* The busy share says that a move pays in the long run. The queue must be shorter right now too,
 * since that share lags; and so an entity that saturates a worker all by itself stays there. */
static bool assignment_relieves(const struct ac_session *to, const struct ac_session *from)
{
	return !to->leaving && (from->leaving || (to->busy_share + SPARE < from->busy_share &&
							 to->outstanding * 2 < from->outstanding));
}

bool ac_session_sheds(const struct ac_session *session)
{
	return atomic_load_explicit(&session->sheds, memory_order_relaxed);
}

bool ac_session_should_stay(struct ac_session *session)
{
	return session->leaving ? atomic_exchange(&session->hands_over, false)
				: session->sessions->count > 1 &&
					  (session->recent_turns >= LOADED_TURNS ||
						  session->busy_share >= AC_BUSY_ALWAYS / 2);
}

void ac_assignment_note_standby(const struct ac_assignment *assignment)
{
	assignment->session->stay_until_ms = rt_clock_now_ms() + STANDBY_MS;
}

struct ac_assignment ac_assignment_balance(const struct ac_assignment *assignment, uint64_t events)
{
	struct ac_session *from = assignment->session, *to;
	struct candidate best = {0};
	const struct rt_bytes name = rt_bytes_str(ac_type_aggregate(assignment->type)->name);
	uv_mutex_lock(&from->sessions->mutex);
	TAILQ_FOREACH (to, &from->sessions->all, place) {
		struct ac_served *served =
			assignment_relieves(to, from) ? ac_session_served(to, name) : NULL;
		if (served == NULL || served->type != assignment->type) {
			continue;
		}
		from->hands_over = true;
		if (to->replayed < AC_REPLAY_BUDGET &&
			(best.session == NULL || served->chosen < best.served->chosen)) {
			best = (struct candidate){.session = to, .served = served};
		}
	}
	if (best.session != NULL) {
		best.session->replayed += events > MOVE_EVENTS ? events : MOVE_EVENTS;
		/* Once the two have as many entities, only one moves in each tick. */
		from->sheds = from->leaving || from->assignments > best.session->assignments + 1;
	}
	const struct ac_assignment other = assignment_assign(best);
	ac_sessions_unlock(from->sessions);
	return other;
}

/* ---- keys ---- */

struct ac_assignment ac_assignment_sibling(const struct ac_assignment *assignment)
{
	struct ac_assignment other = *assignment;
	uv_mutex_lock(&assignment->session->sessions->mutex);
	other.key = ++assignment->session->last_key;
	assignment->session->assignments++;
	ac_sessions_unlock(assignment->session->sessions);
	return other;
}

void ac_assignment_release(struct ac_assignment *assignment)
{
	struct ac_session *session = assignment->session;
	if (session == NULL) {
		return;
	}
	struct ac_sessions *sessions = session->sessions;
	uv_mutex_lock(&sessions->mutex);
	if (!session->ended) {
		/* Tell the worker to drop the entity's state. If this buffer is full, the worker
		 * keeps the state until its memory budget evicts it. */
		pr_buffer_varint(&session->forget, TURNS_FORGET, assignment->key);
	}
	session->assignments--;
	ac_session_free_if_unused(session);
	ac_sessions_unlock(sessions);
	*assignment = (struct ac_assignment){0};
}
