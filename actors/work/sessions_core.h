/*
 * sessions_core.h - what the sources of sessions.h share.
 *
 *   sessions.c  how sessions begin and end
 *   assignment.c     which one an entity gets
 *   type_status.c   how each type is served, for the status; calls that end workers
 *   batches.c   turns go out with a poll, and their results come with the next
 */
#ifndef ACTORS_WORK_SESSIONS_CORE_H
#define ACTORS_WORK_SESSIONS_CORE_H

#include <stdatomic.h>

#include "actors/work/sessions.h"

#define AC_BATCH_LIMIT_INITIAL 8u
/* Events of history that the workers of newer releases get in a tick of 50 ms, while an older one could
 * serve the load. A move counts twice, when it is decided and when it is sent: so 20,000 a second. */
#define AC_REPLAY_BUDGET       2000u
#define AC_FATAL_MAX           1024u

STAILQ_HEAD(ac_turns, ac_turn);

/* The turns of one message. */
struct ac_batch {
	STAILQ_ENTRY(ac_batch) place;
	uint64_t number, sent_ms;
	struct ac_turns turns;
	uint32_t count, weight;
	struct pr_buffer pieces; /* of its results, so far */
};

struct ac_session {
	struct ac_sessions *sessions;
	TAILQ_ENTRY(ac_session) place;
	uint64_t id, connection;
	char *name;
	char *by; /* its token; empty: none */
	uint32_t patience_ms;
	_Atomic bool ended;
	_Atomic uint32_t batch_limit;
	uint64_t assignments, last_key;
	_Atomic bool outranked; /* another session has a newer release of one of its types */
	uint64_t busy_since_ms; /* it has had a batch all the time */
	uint64_t replayed; /* events of history, less its share of AC_REPLAY_BUDGET for each tick */
	uint64_t recent_turns; /* a sum that loses a 32nd with each tick */
	uint64_t ticked_turns; /* `turns` at the last tick */

	struct ac_turns queue;           /* wait for a poll */
	struct ac_calls polls;           /* wait for turns, until their held_until_ms */
	STAILQ_HEAD(, ac_batch) batches; /* with the worker, the oldest first */
	uint64_t last_batch;
	uint64_t owes_since_ms;  /* the results of the oldest batch or, without one, a poll */
	struct pr_buffer forget; /* packed fields of the next Turns */
	bool knows_nodes;

	uint64_t begun_ms, turns, unfit;
	char *unfit_why; /* of the last one */
	size_t type_count;
	struct ac_served {
		const struct ac_type *type;
		uint64_t chosen; /* sessions->choices at that time */
	} types[];
};

/* Of one type's name. */
struct ac_type_status {
	struct ac_type_status *next;
	uint64_t served_ms; /* when its last worker left, or it was first looked at */
	uint32_t waiting;   /* calls */
	uint64_t unserved, unserved_ms, defects;
	char unserved_why[RT_ERRINFO_TEXT], defect_why[256];
	char type[];
};

/* A command that has ended three workers of a release. */
struct ac_fatal_call {
	uint64_t key, until_ms;
	const struct ac_type *type;
	uint32_t count;
};

struct ac_sessions {
	uv_mutex_t mutex;
	TAILQ_HEAD(, ac_session) all;
	uint32_t count;
	uint64_t choices;
	struct pr_buffer nodes;
	struct ac_calls answered; /* are done when the lock is given up */
	bool stopped;
	struct ac_type_status *type_statuses;
	struct ac_fatal_call *fatal;     /* AC_FATAL_MAX of them, or NULL */
	_Atomic uint64_t fatal_until_ms; /* the latest of theirs */

	struct rt_thread *thread; /* of the timer */
	struct rt_timer timer;
	struct rt_post start;
	bool ticking;
};

/* ---- sessions.c ---- */
void ac_sessions_unlock(struct ac_sessions *sessions);
/* Under the lock. failed: its oldest batch may be to blame. The session may be freed. */
void ac_session_end(struct ac_session *session, bool failed, const char *why);

void ac_session_free_if_unused(struct ac_session *session); /* under the lock */

/* ---- assignment.c ---- */
/* Under the lock: the session has begun or ended. */
void ac_sessions_rank(struct ac_sessions *sessions, struct ac_session *changed);

/* ---- type_status.c ---- */
void ac_type_status_session_ended(
	const struct ac_session *session); /* under the lock: it has ended */
void ac_type_status_free_all(struct ac_sessions *sessions);

/* ---- batches.c ---- */
/* Under the lock: answers the polls for which there are turns, and those whose time is up. */
void ac_batches_send(struct ac_session *session, uint64_t now_ms);
/* Under the lock: all turns of the session go back without a result. */
void ac_batches_return(struct ac_session *session, bool failed);

#endif
