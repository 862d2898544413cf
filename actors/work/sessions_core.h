/*
 * sessions_core.h - what the sources of sessions.h share.
 *
 *   sessions.c  how sessions begin and end, and which one an entity gets
 *   batches.c   turns go out with a poll, and their results come with the next
 */
#ifndef ACTORS_WORK_SESSIONS_CORE_H
#define ACTORS_WORK_SESSIONS_CORE_H

#include <stdatomic.h>

#include "actors/work/sessions.h"

#define AC_APPETITE_FIRST 8u

STAILQ_HEAD(ac_turns, ac_turn);

/* The turns of one message. */
struct ac_batch {
	STAILQ_ENTRY(ac_batch) place;
	uint64_t number, sent_ms;
	struct ac_turns turns;
	uint32_t count, weight;
	struct pr_text pieces; /* of its results, so far */
};

struct ac_session {
	struct ac_sessions *sessions;
	TAILQ_ENTRY(ac_session) place;
	uint64_t id, connection;
	char *name;
	uint32_t patience_ms;
	_Atomic bool ended;
	_Atomic uint32_t appetite;
	uint64_t seats, last_key;

	struct ac_turns queue;           /* wait for a poll */
	struct ac_calls polls;           /* wait for turns, until their held_until_ms */
	STAILQ_HEAD(, ac_batch) batches; /* with the worker, the oldest first */
	uint64_t last_batch;
	uint64_t owes_since_ms; /* the results of the oldest batch or, without one, a poll */
	struct pr_text forget;  /* packed fields of the next Turns */
	bool knows_nodes;

	uint64_t begun_ms, turns, unfit;
	char *unfit_why; /* of the last one */
	size_t type_count;
	struct ac_served {
		const struct ac_type *type;
		uint64_t chosen; /* sessions->choices at that time */
	} types[];
};

struct ac_sessions {
	uv_mutex_t mutex;
	TAILQ_HEAD(, ac_session) all;
	uint32_t count;
	uint64_t choices;
	struct pr_text nodes;
	struct ac_calls answered; /* are done when the lock is given up */
	bool stopped;

	struct rt_worker *thread; /* of the timer */
	struct rt_timer timer;
	struct rt_post start;
	bool ticking;
};

/* ---- sessions.c ---- */
void ac_sessions_unlock(struct ac_sessions *sessions);
/* Under the lock. failed: its oldest batch may be to blame. The session may be freed. */
void ac_session_end(struct ac_session *session, bool failed, const char *why);

/* ---- batches.c ---- */
/* Under the lock: answers the polls for which there are turns, and those whose time is up. */
void ac_batches_send(struct ac_session *session, uint64_t now_ms);
/* Under the lock: all turns of the session go back without a result. */
void ac_batches_return(struct ac_session *session, bool failed);

#endif
