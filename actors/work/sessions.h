/*
 * sessions.h - the workers that are connected to a node (docs/workers.md), and the way of turns to
 * them and back. "Worker" is such a program here; struct rt_thread is a thread of the node.
 *
 * A turn waits in its session until a poll takes it along, in a batch. It comes back exactly once,
 * as a post to the thread that gave it: with its result, or without when the session has ended.
 * What a turn says is not looked at here.
 *
 * Threads: any, under one short lock, unless said otherwise.
 * Memory:  a session stays until it has ended and every ac_sessions_choose of it was released.
 * Limits:  AC_SESSIONS_MAX; an entity has one turn at a time, so the node's calls bound the turns.
 */
#ifndef ACTORS_WORK_SESSIONS_H
#define ACTORS_WORK_SESSIONS_H

#include <sys/queue.h>

#include "actors/contract/call.h"
#include "actors/contract/declared.h"

#define AC_SESSIONS_MAX       256u
#define AC_SESSIONS_PER_TOKEN 128u  /* or of all workers without one */
#define AC_POLL_MS            1000u /* then a poll is answered without turns */

struct ac_sessions;
struct ac_session;

enum ac_turn_outcome {
	AC_TURN_DONE,
	AC_TURN_RETURNED, /* The worker did not come to it. */
	AC_TURN_LOST      /* The worker ended or fell silent over the batch that it was in. */
};

struct ac_turn {
	struct rt_post post; /* first; `run` is the giver's */
	struct rt_thread *home;
	void *owner;
	uint32_t weight; /* the work, in calls */
	uint32_t events; /* of the history */
	bool alone;      /* in a batch of its own */

	enum ac_turn_outcome outcome;
	uint8_t *result; /* a packed Result, malloc'd, or NULL */
	size_t result_size;

	STAILQ_ENTRY(ac_turn) place;
	size_t size;
	uint8_t bytes[]; /* a packed Turn */
};

/* ---- for the node ---- */
/* timer: the thread that watches the time. */
struct ac_sessions *ac_sessions_new(struct rt_thread *timer);
/* On that thread. Ends all sessions, and takes no more. */
void ac_sessions_stop(struct ac_sessions *sessions);
void ac_sessions_free(struct ac_sessions *sessions); /* no thread runs; NULL is a no-op */

struct ac_session_options {
	uint64_t id, connection;
	const char *name;
	struct rt_bytes by; /* the worker's token; empty: none */
	uint32_t patience_ms;
	const struct ac_type *const *types;
	size_t type_count;
};
/* RT_E_FULL: the token can have no further session now. */
RT_NODISCARD rt_err ac_sessions_admit(
	struct ac_sessions *sessions, struct rt_bytes by, struct rt_errinfo *info);
/* Copies the options. RT_E_FULL likewise; RT_E_CLOSED. */
RT_NODISCARD rt_err ac_sessions_add(struct ac_sessions *sessions,
	const struct ac_session_options *options, struct rt_errinfo *info);
/* The calls "work" and "bye". call->done runs once, on any thread, maybe from inside. */
void ac_sessions_work(struct ac_sessions *sessions, struct ac_call *call);
void ac_sessions_bye(struct ac_sessions *sessions, struct ac_call *call);
void ac_sessions_hung_up(struct ac_sessions *sessions, uint64_t connection);
/* packed: a Turns that has only `nodes`; copied. */
void ac_sessions_set_nodes(struct ac_sessions *sessions, struct rt_bytes packed);
/* Adds a JSON array with an object for each session. */
void ac_sessions_status(struct ac_sessions *sessions, struct pr_buffer *out);

/* Adds a JSON array with an object for each type of workers; unless `all`, with its newest releases
 * and those that have workers. */
void ac_sessions_types(struct ac_sessions *sessions, const struct ac_registry *registry, bool all,
	struct pr_buffer *out);

/* ---- for entities ---- */
/* A session whose type of that name fits, with a new key for a state in it: of the newest release
 * unless its worker is overloaded, and there the one that was chosen longest ago. `fits` runs under
 * the lock, and for each release at least once if it always says no. */
struct ac_assignment {
	struct ac_session *session; /* NULL: there is none */
	const struct ac_type *type;
	uint64_t key;
};
struct ac_assignment ac_sessions_choose(struct ac_sessions *sessions, struct rt_bytes type,
	bool (*fits)(void *arg, const struct ac_type *type), void *arg);
/* Is a worker of a newer release connected, for any of its types? Takes no lock. */
bool ac_session_is_outranked(const struct ac_session *session);
/* A seat at a newer release that fits and has capacity, or an empty one. events: of the entity. */
struct ac_assignment ac_assignment_upgrade(const struct ac_assignment *assignment, uint64_t events,
	bool (*fits)(void *arg, const struct ac_type *type), void *arg);
/* Another one in the same session. */
struct ac_assignment ac_assignment_sibling(const struct ac_assignment *assignment);
/* The worker is told to forget the state. The seat is empty then. */
void ac_assignment_release(struct ac_assignment *assignment);
bool ac_session_has_ended(const struct ac_session *session);
/* The weight of a batch that this worker gets through well within its patience. */
uint32_t ac_session_batch_limit(const struct ac_session *session);
/* An entity cannot be served by this worker: counted, and shown in the status. */
void ac_session_unfit(struct ac_session *session, struct rt_bytes pid, const char *why);
/* For the status: so many calls more, or fewer, wait for a worker that can take them. why may be NULL. */
void ac_sessions_waiting(
	struct ac_sessions *sessions, const struct ac_type *type, int32_t more, const char *why);
/* For the status: a call has failed for want of such a worker; the worker has failed a call. */
void ac_sessions_unserved(struct ac_sessions *sessions, struct rt_bytes type, const char *why);
void ac_session_defect(struct ac_session *session, const struct ac_call *call);
/* The command has ended three workers of this release. Timers, schedules and process managers would
 * send it again at once, so that release does not get it for a minute, then two, up to an hour. */
void ac_sessions_note_fatal(
	struct ac_sessions *sessions, const struct ac_type *type, const struct ac_call *call);
/* For how long the release does not get the call; 0: it does. */
uint64_t ac_sessions_fatal_ms(struct ac_sessions *sessions, const struct ac_type *type,
	const struct ac_call *call, uint64_t now_ms);
/* The turn leaves with the next poll that comes, or at ac_sessions_flush with one that waits. */
void ac_session_enqueue(struct ac_session *session, struct ac_turn *turn);
void ac_sessions_flush(struct ac_sessions *sessions);

#endif
