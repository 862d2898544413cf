/*
 * sessions_core.h - private declarations of the files that implement sessions.h.
 *
 *   sessions.c     opens and ends sessions
 *   assignment.c   chooses the session for an entity
 *   type_status.c  the status of each type; commands that crash workers
 *   batches.c      sends turns with a poll, and takes their results from the next poll
 */
#ifndef ACTORS_WORK_SESSIONS_CORE_H
#define ACTORS_WORK_SESSIONS_CORE_H

#include <stdatomic.h>

#include "actors/work/sessions.h"

#define AC_BATCH_LIMIT_INITIAL 8u
/* Limits how fast entities move while their present worker can still serve them: the number of
 * history events that the other workers may get in one tick of 50 ms. A move is charged twice, when
 * it is decided and when the history is sent, so this allows 20,000 events a second. */
#define AC_REPLAY_BUDGET       2000u
#define AC_BUSY_ALWAYS         10000u /* ac_session.busy_share of a worker that is never idle */
#define AC_THREADS_MAX         64u
#define AC_FATAL_MAX           1024u

static inline uint32_t ac_busy_percent(uint32_t busy_share)
{
	return (busy_share * 100 + AC_BUSY_ALWAYS / 2) / AC_BUSY_ALWAYS;
}

STAILQ_HEAD(ac_turns, ac_turn);

/* The turns that were sent to a worker in one message. */
struct ac_batch {
	STAILQ_ENTRY(ac_batch) place;
	uint64_t number, sent_ms;
	struct ac_turns turns;
	uint32_t count, weight;
	struct pr_buffer pieces; /* the parts of the batch's results that have arrived so far */
};

struct ac_session {
	struct ac_sessions *sessions;
	TAILQ_ENTRY(ac_session) place;
	uint64_t id;
	struct ac_connection connection;
	char *name;
	struct rt_bytes by; /* name of the worker's token; empty if it has none */
	uint32_t patience_ms, leniency;
	_Atomic bool ended;
	_Atomic uint32_t batch_limit;
	uint64_t assignments, last_key;
	_Atomic bool outranked; /* another session has a newer release of one of its types */
	/* since when the worker has had at least one batch in flight without a break */
	uint64_t busy_since_ms;
	/* History events sent to the worker for replay, as a rate limit: each tick subtracts this
	 * session's share of AC_REPLAY_BUDGET. */
	uint64_t replayed;
	uint64_t recent_turns; /* count of turns that decays by 1/32 with each tick */
	uint32_t outstanding;  /* number of turns that are queued or in flight */
	/* The time with a batch in flight since the last tick, counted up to busy_counted_ns; and
	 * its share of about the last half second. */
	uint64_t busy_ns, busy_counted_ns;
	uint32_t busy_share;
	bool leaving;                   /* the worker serves only until its entities have moved */
	_Atomic bool hands_over;        /* since the last batch, an entity has been about to move */
	_Atomic uint64_t stay_until_ms; /* see ac_assignment_note_standby */
	uint64_t told_ms;               /* when a poll last got its response */
	uint64_t fastest_ms;            /* the shortest time of a batch, taken for the round trip */
	uint32_t small_batches;         /* how many of the next batches get only a few turns */
	_Atomic bool sheds;             /* see ac_session_sheds */
	uint64_t ticked_turns;          /* `turns` at the last tick */

	struct ac_turns queue;           /* turns that wait for a poll */
	struct ac_calls polls;           /* polls that wait for turns, until their held_until_ms */
	STAILQ_HEAD(, ac_batch) batches; /* batches in flight, the oldest first */
	uint64_t last_batch;
	/* When the node began to wait for the results of the worker's oldest batch or, if the
	 * worker has no batch, for a poll. */
	uint64_t owes_since_ms;
	/* The keys of the entity states that the worker is to drop from its memory, serialized as
	 * fields of the next Turns message. */
	struct pr_buffer forget;
	bool knows_nodes;

	uint64_t begun_ms, turns, unfit;
	/* the last entity that this worker failed to replay or would misread, and the reason */
	char *unfit_why;
	size_t type_count;
	struct ac_served {
		const struct ac_type *type;
		/* The value of sessions->choices when this session was last chosen for the type. */
		uint64_t chosen;
		/* How much of the budget for state checks (comparing a worker's state with a
		 * replay) is spent: [1] on states that were loaded from a snapshot, [0] on other
		 * states. */
		_Atomic uint32_t sample_costs[2];
		/* before this time, no entity's state is sampled for a check against a replay */
		_Atomic uint64_t sample_at_ms;
	} types[];
};

/* The status counters of one type name. */
struct ac_type_status {
	struct ac_type_status *next;
	uint64_t served_ms; /* when the type's last worker left, or when this struct was created */
	uint32_t waiting;   /* number of calls that wait for a worker */
	struct ac_backlog backlogs[AC_THREADS_MAX]; /* the last sample of each shard thread */
	uint64_t unserved, unserved_ms, defects, differences, difference_ms;
	char unserved_why[RT_ERRINFO_TEXT], defect_why[256], difference_why[400];
	char type[];
};

/* A command that has crashed or hung three workers of a release. */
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
	struct ac_calls answered; /* calls whose `done` runs once the lock has been released */
	bool stopped;
	struct ac_type_status *type_statuses;
	struct ac_fatal_call *fatal; /* array of AC_FATAL_MAX entries; NULL until one is needed */
	/* the latest until_ms of any entry in `fatal`, the commands that keep crashing workers */
	_Atomic uint64_t fatal_until_ms;

	struct rt_thread *thread; /* the thread that runs `timer` */
	struct rt_timer timer;
	struct rt_post start;
	bool ticking;
	uint64_t ticked_ns;
};

/* ---- sessions.c ---- */
void ac_sessions_unlock(struct ac_sessions *sessions);
/* Ends the session, and may free it. The caller holds the lock. `failed` is true if the session's
 * oldest batch may have crashed or hung the worker. */
void ac_session_end(struct ac_session *session, bool failed, const char *why);

void ac_session_free_if_unused(struct ac_session *session); /* the caller holds the lock */

/* ---- assignment.c ---- */
/* Returns NULL if the worker does not serve a type of this name. */
struct ac_served *ac_session_served(struct ac_session *session, struct rt_bytes type);
/* Updates each session's `outranked`, which says that another session has a newer release of one of
 * its types. Call it with the lock held, after the session `changed` has begun or ended. */
void ac_sessions_rank(struct ac_sessions *sessions, struct ac_session *changed);
/* Updates each session's `busy_share` and `sheds`. Call it at each tick, with the lock held. */
void ac_sessions_weigh(struct ac_sessions *sessions);
/* Returns the field `stay` of the worker's next batch. The caller holds the lock. */
bool ac_session_should_stay(struct ac_session *session);
/* Brings `busy_ns` up to date. Call it with the lock held, before `batches` changes. */
void ac_session_count_busy(struct ac_session *session, uint64_t now_ns);

/* ---- type_status.c ---- */
/* The caller holds the lock. */
void ac_type_status_session_ended(const struct ac_session *session);
void ac_type_status_free_all(struct ac_sessions *sessions);

/* ---- batches.c ---- */
/* Responds to the polls for which there are turns, and to polls that have timed out. The caller
 * holds the lock. */
void ac_batches_send(struct ac_session *session, uint64_t now_ms);
/* Returns all turns of the session to their threads without a result. The caller holds the lock. */
void ac_batches_return(struct ac_session *session, bool failed);

#endif
