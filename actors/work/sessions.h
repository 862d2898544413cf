/*
 * sessions.h - the workers (users' programs, docs/workers.md) that are connected to a node, and the
 * delivery of turns to them.
 *
 * A session is the connection of one worker. A turn is one unit of work for one entity: some calls,
 * and the history that the worker needs for them. A turn waits in its session until the worker's
 * next long poll takes it, as part of a batch. Each turn comes back exactly once, as a post to the
 * thread that enqueued it: with its result, or without one if the session has ended. This module
 * does not look inside a turn.
 *
 * All shard threads share the sessions, so workers need not know about threads, and batches are
 * larger. A worker connects to every node that it can reach, which saves a hop. The node generates
 * the key of a worker's cached state, because after a failover a sequence number may stand for
 * other events.
 *
 * Threads: any thread, unless a function says otherwise. One short-lived lock protects everything.
 * Memory:  a session lives until it has ended and all its assignments have been released.
 * Limits:  AC_SESSIONS_MAX sessions. Each turn in flight has a waiting call, apart from a few
 *          replays in the background, so the node's limit on calls also bounds the turns.
 */
#ifndef ACTORS_WORK_SESSIONS_H
#define ACTORS_WORK_SESSIONS_H

#include "actors/call/call.h"
#include "actors/catalog/declared.h"
#include "runtime/base/queue.h"

#define AC_SESSIONS_MAX       256u
/* Most sessions of one token; workers without a token count as one token. */
#define AC_SESSIONS_PER_TOKEN 128u
/* A worker's poll gets an empty response if no turn arrives within this time. */
#define AC_POLL_MS            1000u
/* An entity that moves to another worker replays more events than this in the background. */
#define AC_FOREGROUND_EVENTS  256u

struct ac_sessions;
struct ac_session;

enum ac_turn_outcome {
	AC_TURN_DONE,
	AC_TURN_RETURNED, /* the worker did not get to the turn */
	AC_TURN_LOST      /* the worker exited or timed out while it was running the turn's batch */
};

struct ac_turn {
	/* Must be first. The enqueuer sets `run`, which is called when the turn returns. */
	struct rt_post post;
	struct rt_thread *home;
	void *owner;
	uint32_t weight; /* estimated cost of the turn, in calls */
	uint32_t events; /* number of history events that the turn carries */
	bool alone;      /* true if the turn must be the only one in its batch */

	enum ac_turn_outcome outcome;
	uint8_t *result; /* the worker's packed Result message, malloc'd, or NULL */
	size_t result_size;

	STAILQ_ENTRY(ac_turn) place;
	size_t size;
	uint8_t bytes[]; /* the packed Turn message (work.proto) */
};

/* ---- for the node ---- */
/* Creates an empty set of sessions. `timer` is the thread that checks their timeouts. */
struct ac_sessions *ac_sessions_new(struct rt_thread *timer);
/* Ends all sessions and refuses new ones. Call it on the thread that was given to
 * ac_sessions_new. */
void ac_sessions_stop(struct ac_sessions *sessions);
/* Call it after all threads have stopped; does nothing if `sessions` is NULL. */
void ac_sessions_free(struct ac_sessions *sessions);

/* Identifies a worker's connection in the cluster. */
struct ac_connection {
	uint64_t forwarder; /* the node that has the connection; 0 for this node */
	uint64_t id;        /* unique within that node's process, and never 0 */
};

struct ac_session_options {
	uint64_t id;
	struct ac_connection connection;
	const char *name;
	struct rt_bytes by; /* name of the worker's token; empty if it has none */
	uint32_t patience_ms;
	uint32_t leniency; /* from ac_shapes_leniency */
	const struct ac_type *const *types;
	size_t type_count;
};
/* Checks whether the token named `by` may open another session now. Returns RT_E_FULL if the token
 * has used up its share of AC_SESSIONS_MAX. */
rt_err ac_sessions_admit(struct ac_sessions *sessions, struct rt_bytes by, struct rt_errinfo *info);
/* Opens a session, and copies the options. Returns RT_E_FULL as ac_sessions_admit does, and
 * RT_E_CLOSED after ac_sessions_stop. */
rt_err ac_sessions_add(struct ac_sessions *sessions, const struct ac_session_options *options,
	struct rt_errinfo *info);
/* Handle a worker's call "work" (deliver results and poll for turns) or "bye" (end the session).
 * call->done runs exactly once, on any thread, possibly before the function returns. */
void ac_sessions_work(struct ac_sessions *sessions, struct ac_call *call);
void ac_sessions_bye(struct ac_sessions *sessions, struct ac_call *call);
/* Ends the sessions of a connection that has closed. Their turns may have crashed the worker. */
void ac_sessions_hung_up(struct ac_sessions *sessions, struct ac_connection connection);
/* Ends the sessions that the node `forwarder` has forwarded, without blaming their turns. */
void ac_sessions_forwarder_lost(struct ac_sessions *sessions, uint64_t forwarder);
/* Sets the list of nodes that workers are told about. `packed` is a Turns message in which only
 * `nodes` is set; it is copied. */
void ac_sessions_set_nodes(struct ac_sessions *sessions, struct rt_bytes packed);
/* Appends a JSON array with the status of each session. */
void ac_sessions_status(struct ac_sessions *sessions, struct pr_buffer *out);

/* Appends a JSON array with the status of each type that workers run. Unless `all` is set, each
 * type lists only its newest releases and the releases that have workers. */
void ac_sessions_types(struct ac_sessions *sessions, const struct ac_registry *registry, bool all,
	struct pr_buffer *out);

/* ---- for entities ---- */
/* An assignment ties an entity to a session. `key` identifies the entity's state in that worker. */
struct ac_assignment {
	struct ac_session *session; /* NULL if the assignment is empty */
	const struct ac_type *type;
	uint64_t key;
};
/* Assigns an entity to a session that serves `type` in a release that `fits` accepts, with a new
 * key. Prefers the newest release unless its worker is overloaded, and within a release the session
 * that was chosen longest ago. Returns an empty assignment if no session fits. `fits` runs under
 * the lock; if it always returns false, it is called at least once for each release. */
struct ac_assignment ac_sessions_choose(struct ac_sessions *sessions, struct rt_bytes type,
	bool (*fits)(void *arg, const struct ac_type *type), void *arg);
/* Returns true if, for any type that this session serves, a worker with a newer release is
 * connected. Takes no lock. */
bool ac_session_is_outranked(const struct ac_session *session);
/* The question whether an entity should move to a worker of a newer release that `fits` accepts. */
struct ac_upgrade {
	bool (*fits)(void *arg, const struct ac_type *type);
	void *arg;
	uint64_t events; /* the length of the entity's history */
	/* Whether a long replay may run in the background, and whether it could begin now. */
	bool has_background, is_background_free;
	bool is_background; /* result: the entity is to stay until the new worker has its state */
};
/* Returns an assignment to such a worker, or an empty one if the entity should stay for now. */
struct ac_assignment ac_assignment_upgrade(
	const struct ac_assignment *assignment, struct ac_upgrade *upgrade);
/* Returns true if the worker is leaving, or saturated while another is not. Takes no lock. */
bool ac_session_sheds(const struct ac_session *session);
/* For an entity of such a worker: returns an assignment to a less busy worker of the same release,
 * or an empty one. `events` is the length of the replay that calls would wait for. */
struct ac_assignment ac_assignment_balance(const struct ac_assignment *assignment, uint64_t events);
/* Notes that the entity waits for a replay elsewhere, so that its worker does not exit in the next
 * seconds, even if it gets no turn. */
void ac_assignment_note_standby(const struct ac_assignment *assignment);
/* Returns a second assignment to the same worker, with a new key, so that the worker builds the
 * entity's state from scratch. */
struct ac_assignment ac_assignment_sibling(const struct ac_assignment *assignment);
/* Tells the worker to forget the entity's state, and empties the assignment. */
void ac_assignment_release(struct ac_assignment *assignment);
bool ac_session_has_ended(const struct ac_session *session);
/* Returns the ac_leniency flags (actors/catalog/shapes.h): the schema mismatches in calls that the
 * node leaves to this worker instead of rejecting them. */
uint32_t ac_session_leniency(const struct ac_session *session);
/* Returns the largest batch of turns that this worker finishes well within its timeout. The size is
 * the sum of the turns' `weight`, their estimated cost in calls. */
uint32_t ac_session_batch_limit(const struct ac_session *session);
/* Records, for the status, that this worker cannot serve the entity `pid`, and why. */
void ac_session_unfit(struct ac_session *session, struct rt_bytes pid, const char *why);
/* Adds `more`, which may be negative, to the status count of calls that wait for a suitable worker
 * of the type. `why` is the reason, or NULL. */
void ac_sessions_waiting(
	struct ac_sessions *sessions, const struct ac_type *type, int32_t more, const char *why);
/* The calls of one type that workers have yet to finish. */
struct ac_backlog {
	uint32_t calls, oldest_ms;
};
struct ac_type_backlog {
	const struct ac_type *type;
	struct ac_backlog backlog;
};
/* Replaces the backlogs of one shard thread in the status. A type may occur more than once. */
void ac_sessions_set_backlogs(struct ac_sessions *sessions, uint32_t thread,
	const struct ac_type_backlog *list, size_t count);

/* Merges `more` into the sum. */
static inline void ac_backlog_add(struct ac_backlog *sum, struct ac_backlog more)
{
	sum->calls += more.calls;
	sum->oldest_ms = more.oldest_ms > sum->oldest_ms ? more.oldest_ms : sum->oldest_ms;
}
/* Count failures for the status. ac_sessions_unserved: a call failed because no suitable worker was
 * connected. ac_session_defect: a call failed because of a bug in the worker. */
void ac_sessions_unserved(struct ac_sessions *sessions, struct rt_bytes type, const char *why);
void ac_session_defect(struct ac_session *session, const struct ac_call *call);
/* Returns true if the worker has budget left for sampling an entity's state, to check it against a
 * replay (actors/checks/state_checks.h). Takes no lock. */
bool ac_assignment_wants_sample(
	const struct ac_assignment *assignment, bool has_snapshot, uint64_t now_ms);
/* Charges the worker's budget for state checks (state_checks.h) for checking a state with `events`
 * events. Returns false, and charges nothing, while workers of several releases serve the type,
 * because nothing can be checked then. */
bool ac_assignment_pay_sample(const struct ac_assignment *assignment, bool has_snapshot,
	uint64_t events, uint64_t now_ms);
uint64_t ac_assignment_worker(const struct ac_assignment *assignment);
/* Returns true if the session with the id `worker` is still connected, and all workers of the type
 * run the release that `type` belongs to. */
bool ac_sessions_run_only(
	struct ac_sessions *sessions, const struct ac_type *type, uint64_t worker);
void ac_sessions_note_difference(
	struct ac_sessions *sessions, const struct ac_type *type, const char *why);
/* Records that this command has crashed or hung three workers of the release `type`. Timers,
 * schedules and process managers would resend it at once, so it is withheld from that release for a
 * backoff: one minute at first, doubling up to about an hour. */
void ac_sessions_note_fatal(
	struct ac_sessions *sessions, const struct ac_type *type, const struct ac_call *call);
/* Returns for how many more milliseconds the call is withheld from the release `type` because it
 * has crashed or hung workers (ac_sessions_note_fatal). Returns 0 if it may be sent. */
uint64_t ac_sessions_fatal_ms(struct ac_sessions *sessions, const struct ac_type *type,
	const struct ac_call *call, uint64_t now_ms);
/* Queues a turn for the worker. It is sent with the next poll that arrives, or by ac_sessions_flush
 * if a poll is already waiting. */
void ac_session_enqueue(struct ac_session *session, struct ac_turn *turn);
void ac_sessions_flush(struct ac_sessions *sessions);

#endif
