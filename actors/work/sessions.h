/*
 * sessions.h - the workers that are connected to a node (docs/workers.md), and the way of turns to
 * them and back. "Worker" is such a program here; struct rt_worker is a thread of the node.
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

#define AC_SESSIONS_MAX 128u
#define AC_POLL_MS      1000u /* then a poll is answered without turns */

struct ac_sessions;
struct ac_session;

enum ac_turn_fate {
	AC_TURN_DONE,
	AC_TURN_RETURNED, /* The worker did not come to it. */
	AC_TURN_LOST      /* The worker ended or fell silent over the batch that it was in. */
};

struct ac_turn {
	struct rt_post post; /* first; `run` is the giver's */
	struct rt_worker *home;
	void *owner;
	uint32_t weight; /* the work, in calls */
	bool alone;      /* in a batch of its own */

	enum ac_turn_fate fate;
	uint8_t *result; /* a packed Result, malloc'd, or NULL */
	size_t result_size;

	STAILQ_ENTRY(ac_turn) place;
	size_t size;
	uint8_t bytes[]; /* a packed Turn */
};

/* ---- for the node ---- */
/* timer: the thread that watches the time. */
struct ac_sessions *ac_sessions_new(struct rt_worker *timer);
/* On that thread. Ends all sessions, and takes no more. */
void ac_sessions_stop(struct ac_sessions *sessions);
void ac_sessions_free(struct ac_sessions *sessions); /* no thread runs; NULL is a no-op */

struct ac_session_options {
	uint64_t id, connection;
	const char *name;
	uint32_t patience_ms;
	const struct ac_type *const *types;
	size_t type_count;
};
/* Copies the options. RT_E_FULL, RT_E_CLOSED. */
RT_NODISCARD rt_err ac_sessions_add(
	struct ac_sessions *sessions, const struct ac_session_options *options);
/* The calls "work" and "bye". call->done runs once, on any thread, maybe from inside. */
void ac_sessions_work(struct ac_sessions *sessions, struct ac_call *call);
void ac_sessions_bye(struct ac_sessions *sessions, struct ac_call *call);
void ac_sessions_hung_up(struct ac_sessions *sessions, uint64_t connection);
/* packed: a Turns that has only `nodes`; copied. */
void ac_sessions_set_nodes(struct ac_sessions *sessions, struct rt_bytes packed);
/* Adds a JSON array with an object for each session. */
void ac_sessions_status(struct ac_sessions *sessions, struct pr_text *out);

/* ---- for entities ---- */
/* Of the sessions whose type of that name fits, the one that was chosen longest ago, with a new key
 * for a state in it. `fits` runs under the lock. */
struct ac_seat {
	struct ac_session *session; /* NULL: there is none */
	const struct ac_type *type;
	uint64_t key;
};
struct ac_seat ac_sessions_choose(struct ac_sessions *sessions, struct rt_bytes type,
	bool (*fits)(void *arg, const struct ac_type *type), void *arg);
/* Another one in the same session. */
struct ac_seat ac_seat_beside(const struct ac_seat *seat);
/* The worker is told to forget the state. The seat is empty then. */
void ac_seat_release(struct ac_seat *seat);
bool ac_session_has_ended(const struct ac_session *session);
/* The weight of a batch that this worker gets through well within its patience. */
uint32_t ac_session_appetite(const struct ac_session *session);
/* An entity cannot be served by this worker: counted, and shown in the status. */
void ac_session_unfit(struct ac_session *session, struct rt_bytes pid, const char *why);
/* The turn leaves with the next poll that comes, or at ac_sessions_flush with one that waits. */
void ac_session_give(struct ac_session *session, struct ac_turn *turn);
void ac_sessions_flush(struct ac_sessions *sessions);

#endif
