/*
 * proxy.h - stands in the node for a state that is in a worker (docs/workers.md).
 *
 * Its owner is an entity, or one read of a state that no entity has (an old one, or on a node that
 * does not lead). Calls gather in it, their command ids known to be new, and leave as a turn when
 * the thread has nothing else to do; their outcomes are written and answered as decisions in the
 * node are. Whenever the worker's state may differ from the log the seat is given up: the next turn
 * has a new key and brings the history. A result is heard only by the proxy that waits for that
 * very turn, so no command has two effects.
 *
 *   IDLE --call--> DUE --the worker has the state--> AWAY --result, or none--> DUE or IDLE
 *                   |--it lacks the history--> READING --a page--> AWAY
 *                   |--no worker, or the history is not committed yet--> PARKED --> DUE
 *
 *   proxy.c         which of these comes next
 *   proxy_worker.c  which worker, and the wait for one
 *   proxy_turn.c    history and calls become a turn
 *   proxy_result.c  a result becomes records and answers
 *
 * Threads: the one that owns the shard.
 * Memory:  may be dropped in any phase: a turn or read under way is disowned, and frees itself.
 */
#ifndef ACTORS_ENTITY_PROXY_H
#define ACTORS_ENTITY_PROXY_H

#include "actors/contract/releases.h"
#include "actors/entity/read.h"
#include "actors/work/sessions.h"

enum ac_proxy_phase {
	AC_PROXY_IDLE,
	AC_PROXY_DUE,
	AC_PROXY_PARKED,
	AC_PROXY_READING,
	AC_PROXY_IN_FLIGHT
};

/* Fields of an Event of work.proto. */
enum {
	AC_EVENT_NAME = 1,
	AC_EVENT_VERSION,
	AC_EVENT_PAYLOAD,
	AC_EVENT_TAG,
	AC_EVENT_TIME
};

#define AC_PROXY_SWEEP_MS 50u /* between the looks at parked proxies */

struct ac_proxy {
	struct ac_shard *shard;
	struct ac_entity *entity; /* NULL: of a read, */
	void (*done)(void *arg);  /* whose call has its answer */
	void *arg;
	uint64_t upto_seq;

	enum ac_proxy_phase phase;
	TAILQ_ENTRY(ac_proxy) place; /* DUE, PARKED */
	struct ac_calls asked;       /* in the turn that is away */
	struct ac_calls calls;       /* for the next ones */
	bool full;                   /* takes no call until one is answered */
	uint64_t orphaned_ms;        /* since when there is no worker; 0: there is one */
	uint32_t waiting_count;      /* of its calls, which the status counts as waiting for one */
	const struct ac_type *waiting_type;
	uint8_t losses;            /* workers that ended over the first call */
	uint64_t backoff_until_ms; /* before its last try */

	struct ac_assignment assignment;
	uint64_t seq;               /* of the worker's state, with the history that is away */
	struct ac_history *history; /* while it is read and sent, page by page */
	struct ac_turn *turn;
	uint64_t time_ms;      /* of the turn */
	bool begun;            /* the worker has made the state */
	bool whole;            /* all history was sent */
	bool outrun;           /* the entity has copied events since, which the worker lacks */
	bool restoring;        /* the turn has a snapshot */
	bool replays;          /* the newest snapshot is of no use */
	struct ac_need *needs; /* what releases could not read of the history */
};

/* ---- for owners ---- */
/* entity NULL: the caller sets done, arg and upto_seq, and adds one call. done may free the proxy. */
struct ac_proxy *ac_proxy_new(struct ac_shard *shard, struct ac_entity *entity);
void ac_proxy_free(struct ac_proxy *proxy); /* forgets its calls; NULL is a no-op */
/* False: calls wait in the entity, which is resumed when that changes. */
static inline bool ac_proxy_is_open(const struct ac_proxy *proxy)
{
	return proxy->phase != AC_PROXY_IN_FLIGHT && !proxy->full;
}
/* False: not before its other calls are decided, and it is not open any more. */
bool ac_proxy_has_capacity(struct ac_proxy *proxy, const struct ac_call *call);
void ac_proxy_add(struct ac_proxy *proxy, struct ac_call *call);
/* Records of its entity were committed. */
void ac_proxy_committed(struct ac_proxy *proxy);
/* Gives up the seat and all calls, of which nothing was written. */
void ac_proxy_drop(struct ac_proxy *proxy, struct ac_calls *dropped);

/* ---- between its sources ---- */
/* Around all that answers calls, since an answer may drop the shard. At the end the proxy goes on
 * with the calls that are left, and may be freed. */
void ac_proxy_enter(struct ac_proxy *proxy);
void ac_proxy_leave(struct ac_proxy *proxy);
void ac_proxy_set_phase(struct ac_proxy *proxy, enum ac_proxy_phase phase);
/* The worker's state is not used again; calls that were asked will be asked anew. */
void ac_proxy_unassign(struct ac_proxy *proxy);
/* The same, but the entity stays with its worker. */
void ac_proxy_restart_state(struct ac_proxy *proxy);
void ac_proxy_unask(struct ac_proxy *proxy);
/* A call that was taken off its lists. rests: the answer rests on the state. */
void ac_proxy_answer(struct ac_proxy *proxy, struct ac_call *call, bool needs_commit);
void ac_proxy_fail_all(struct ac_proxy *proxy, uint32_t code, const char *why);
/* False: the call has failed on the sequence number alone, and is to be answered. */
bool ac_proxy_passes(const struct ac_proxy *proxy, struct ac_call *call);
/* Of the call's command or query. False: the type has none of that name. */
bool ac_proxy_signature(
	const struct ac_type *type, const struct ac_call *call, struct troupe_command_type *out);
/* The call has a payload that does not fit, as its answer says. A process manager would take that
 * for a refusal, so it is told to try again instead. */
void ac_proxy_answer_malformed(struct ac_proxy *proxy, struct ac_call *call);

/* proxy_worker.c */
/* True: it has a seat with a worker that can take the first call. False: it is parked, or calls have
 * failed. */
bool ac_proxy_assign(struct ac_proxy *proxy);
/* As ac_release_reads, for any kind of call. */
bool ac_proxy_reads(const struct ac_type *type, const struct ac_call *call, struct rt_arena *arena,
	struct ac_fit *out);
/* Both give up the seat, so that another release is looked for. */
void ac_proxy_misread(struct ac_proxy *proxy, struct rt_bytes pid, const struct ac_message *event,
	const struct ac_fit *fit);
void ac_proxy_broken(struct ac_proxy *proxy, const char *why);
void ac_proxy_forget_needs(struct ac_proxy *proxy);
void ac_proxy_count_waiting(struct ac_proxy *proxy, uint32_t count, const char *why);
/* proxy_turn.c */
void ac_proxy_read(struct ac_proxy *proxy); /* the next page of the history */
void ac_proxy_end_read(struct ac_proxy *proxy);
void ac_proxy_ask(struct ac_proxy *proxy); /* a turn without history */
/* proxy_result.c: the post of a turn. */
void ac_proxy_turn_is_back(struct rt_thread *thread, struct rt_post *post);

#endif
