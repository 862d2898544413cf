/*
 * proxy.h - a proxy represents, in the node, an entity state that lives in a worker
 * (docs/worker-protocol.md).
 *
 * A proxy belongs to an entity, or to a single read of a state that no entity has (a past state, or
 * a read on a node that does not lead). Calls whose command ids are known to be new collect in the
 * proxy, and are sent as one turn when the thread has nothing else to do. Their outcomes are
 * written and answered like decisions made in the node.
 *
 * Whenever the worker's state may differ from the log, the proxy releases its assignment; the next
 * turn then has a new key and carries the history. A result is accepted only by the proxy that
 * waits for that very turn, so no command takes effect twice.
 *
 *   IDLE --call--> DUE --the worker has the state--> IN_FLIGHT --result, or none--> DUE or IDLE
 *                   |--the worker lacks the history--> READING --a page--> IN_FLIGHT
 *                   |--the last page had too many events for one turn--> IN_FLIGHT
 *                   |--no worker, or the history is not committed yet--> PARKED --> DUE
 *
 *   proxy.c         the state machine
 *   proxy_worker.c  chooses a worker, or waits for one
 *   proxy_standby.c builds the state in another worker, before the entity moves there
 *   proxy_turn.c    builds a turn from history and calls
 *   proxy_result.c  turns a result into records and responses
 *
 * Threads: the thread that owns the shard.
 * Memory:  a proxy may be freed in any phase. A turn or read in flight is then detached, and frees
 *          itself when it returns.
 */
#ifndef ACTORS_ENTITY_PROXY_H
#define ACTORS_ENTITY_PROXY_H

#include "actors/catalog/releases.h"
#include "actors/entity/read.h"
#include "actors/work/sessions.h"

enum ac_proxy_phase {
	AC_PROXY_IDLE,
	AC_PROXY_DUE,
	AC_PROXY_PARKED,
	AC_PROXY_READING,
	AC_PROXY_IN_FLIGHT
};

/* Field numbers of the Event message in work.proto. */
enum {
	AC_EVENT_NAME = 1,
	AC_EVENT_VERSION,
	AC_EVENT_PAYLOAD,
	AC_EVENT_TAG,
	AC_EVENT_TIME
};

#define AC_PROXY_SWEEP_MS 50u /* interval at which proxies that wait for a worker are retried */
/* A read with this value in `by` (normally the caller's token name) asks for the state that a
 * worker holds in memory. If no worker holds it, the cached state or the store serves the read. */
#define AC_HELD_STATE_BY  "$held"

struct ac_proxy {
	struct ac_shard *shard;
	struct ac_entity *entity; /* NULL if the proxy serves a single read */
	/* if the proxy serves a single read and not an entity: called when that read has its
	 * response */
	void (*done)(void *arg);
	void *arg;
	uint64_t upto_seq;
	/* If the proxy serves a single read and not an entity: the first event to replay; 0 for
	 * all. */
	uint64_t from_seq;
	/* If set, the single read only replays the history and these events. */
	const struct ac_import_trial *trial;

	enum ac_proxy_phase phase;
	/* link in the list of its phase in struct ac_proxies, unless the proxy is idle */
	TAILQ_ENTRY(ac_proxy) place;
	struct ac_calls asked; /* calls in the turn that is in flight */
	struct ac_calls calls; /* calls for later turns */
	bool full;             /* accepts no more calls until a call has got its response */
	uint64_t orphaned_ms;  /* since when no suitable worker is connected, or 0 */
	/* Number of the proxy's calls that the status counts as waiting for a worker. */
	uint32_t waiting_count;
	const struct ac_type *waiting_type;
	/* number of workers that crashed or hung while handling the oldest waiting call */
	uint8_t losses;
	/* when `losses` leaves the first call only one more attempt, that attempt waits until this
	 * time */
	uint64_t backoff_until_ms;

	struct ac_assignment assignment;
	uint64_t seq; /* sequence number of the worker's state, including history in flight */
	struct ac_history *history; /* set while the history is being read and sent page by page */
	struct ac_turn *turn;
	uint64_t time_ms; /* timestamp of the commands in the turn in flight */
	bool begun;       /* the worker has created the state */
	bool whole;       /* the whole history has been sent */
	/* The built-in command "$Copy" has appended events that the worker's state lacks. */
	bool outrun;
	bool restoring;    /* the turn in flight carries a snapshot */
	bool had_snapshot; /* the worker's state was restored from a snapshot */
	bool is_sampled;   /* the state is queued for comparison with a replay (actors/checks) */
	/* How many times the type's snapshots had been invalidated by the time that the worker
	 * created this entity's state. */
	uint32_t retirements;
	uint64_t save_at; /* from which sequence number the last turn asked for a snapshot, or 0 */
	uint64_t retry_save_at; /* no snapshot is asked for before this sequence number */
	/* How many more turns ask the worker for a state for the shard's cache, and whether the
	 * last turn did. */
	uint8_t cache_turns;
	bool caches;
	bool replays; /* the newest snapshot is unusable, so all events are replayed */
	/* The turn in flight has only a carry command (carry.h), with a request for the entity's
	 * state before and after it. The two states are compared to check that the command changes
	 * nothing. */
	bool compares;
	/* The worker has once returned fewer than three results for a `compares` turn, so carry
	 * commands are sent without the two requests for the state. */
	bool stops_early;
	bool is_standby;            /* this proxy replays for another proxy's `standby` */
	uint8_t standby_failures;   /* since the entity last moved */
	struct ac_standby *standby; /* the state in the worker to which the entity moves, or NULL */
	struct ac_need *needs;      /* the parts of the history that some release could not read */
};

/* ---- for the proxy's owner ---- */
/* Creates a proxy. If `entity` is NULL, the caller must set `done`, `arg` and `upto_seq`, and add
 * exactly one call. `done` may free the proxy. */
struct ac_proxy *ac_proxy_new(struct ac_shard *shard, struct ac_entity *entity);
/* Frees the proxy without responding to its calls. Accepts NULL. */
void ac_proxy_free(struct ac_proxy *proxy);
/* Returns false if new calls must wait in the entity. The entity is resumed when the proxy opens
 * again. */
static inline bool ac_proxy_is_open(const struct ac_proxy *proxy)
{
	return proxy->phase != AC_PROXY_IN_FLIGHT && !proxy->full;
}
/* Returns false if the call must wait until the proxy's other calls are decided: the turn is full,
 * or one of them has the same command id. ac_proxy_is_open is then false too. */
bool ac_proxy_has_capacity(struct ac_proxy *proxy, const struct ac_call *call);
void ac_proxy_add(struct ac_proxy *proxy, struct ac_call *call);
/* Tells the proxy that records of its entity have been committed. */
void ac_proxy_committed(struct ac_proxy *proxy);
/* Notes that the node or the worker has removed the proxy's state from its memory. */
void ac_proxy_note_eviction(const struct ac_proxy *proxy);
/* Releases the assignment, and moves all calls to `dropped`. Nothing has been written for these
 * calls. */
void ac_proxy_drop(struct ac_proxy *proxy, struct ac_calls *dropped);

/* ---- private to the proxy's source files ---- */
/* Returns true if the call is a state read with which actors/checks compares a worker's state with
 * a replay. The only other state reads that the node itself makes are for sweeps. */
bool ac_call_is_state_check(const struct ac_call *call);
/* Call these two before and after any code that responds to calls, because responding can make this
 * node stop serving the shard while the proxy is in use. ac_proxy_leave schedules the remaining
 * calls, and may free the proxy. */
void ac_proxy_enter(struct ac_proxy *proxy);
void ac_proxy_leave(struct ac_proxy *proxy);
void ac_proxy_set_phase(struct ac_proxy *proxy, enum ac_proxy_phase phase);
/* Detaches the entity from its worker, so that the state in that worker is not used again. Calls in
 * flight will be sent again. */
void ac_proxy_unassign(struct ac_proxy *proxy);
/* Like ac_proxy_unassign, but the entity stays with the same worker. It gets a new key, the id by
 * which the worker knows an entity's state, so that the state is built afresh. */
void ac_proxy_restart_state(struct ac_proxy *proxy);
void ac_proxy_unask(struct ac_proxy *proxy);
/* Responds to a call that was removed from the proxy's lists. `needs_commit` says that the response
 * depends on the state, and so must wait until the entity's records are committed. */
void ac_proxy_answer(struct ac_proxy *proxy, struct ac_call *call, bool needs_commit);
void ac_proxy_fail_all(struct ac_proxy *proxy, uint32_t code, const char *why);
/* Looks up the message types of the call's command or query. Returns false if the type has no
 * command or query of that name. */
bool ac_proxy_signature(
	const struct ac_type *type, const struct ac_call *call, struct troupe_command_type *out);
/* Responds to a call that has failed because of a malformed payload. A process manager would treat
 * BAD_REQUEST as a business refusal, so it gets UNAVAILABLE instead, and retries. */
void ac_proxy_answer_malformed(struct ac_proxy *proxy, struct ac_call *call);

/* Handles the first waiting call, a "$Retract", for an entity whose last event is `seq`. It needs
 * no replay, so it also works if no worker can read the history. */
void ac_proxy_retract(struct ac_proxy *proxy, uint64_t seq);
/* Responds to all calls, because the entity is deleted. */
void ac_proxy_answer_deleted(struct ac_proxy *proxy, const struct ac_deleted *deleted);

/* ---- proxy_worker.c ---- */
/* Returns true if the proxy is assigned to a worker that can handle its first waiting call. Returns
 * false if the proxy now waits for such a worker (AC_PROXY_PARKED), or if calls were failed
 * instead. */
bool ac_proxy_assign(struct ac_proxy *proxy);
/* Returns false if the release `type` lacks the call's message or would misread it. Like
 * ac_release_reads, but takes a call of any kind. */
bool ac_proxy_reads(const struct ac_type *type, const struct ac_call *call, struct rt_arena *arena,
	struct ac_fit *out);
/* ac_proxy_misread records that the release of the assigned worker would misread one of the
 * entity's events, and ac_proxy_broken that its code failed to replay them. Both unassign the
 * worker, so that another release is tried. */
void ac_proxy_misread(struct ac_proxy *proxy, struct rt_bytes pid, const struct ac_message *event,
	const struct ac_fit *fit);
void ac_proxy_broken(struct ac_proxy *proxy, const char *why);
void ac_proxy_forget_needs(struct ac_proxy *proxy);
/* Takes over what `from` has learned of the releases that cannot read the entity's history. */
void ac_proxy_take_needs(struct ac_proxy *proxy, struct ac_proxy *from);
void ac_proxy_count_waiting(struct ac_proxy *proxy, uint32_t count, const char *why);
/* ---- proxy_standby.c ---- */
/* Returns true if the thread may begin another replay in the background. */
bool ac_standby_has_capacity(const struct ac_proxy *proxy);
/* Begins to replay the entity's history in the worker of `assignment`, which it takes over. */
void ac_standby_begin(struct ac_proxy *proxy, struct ac_assignment assignment);
/* Returns the release of the standby's worker once that has the state, and otherwise NULL. */
const struct ac_type *ac_standby_ready(const struct ac_proxy *proxy);
/* Moves the entity to its ready standby. The next turn brings the events since the replay. */
void ac_standby_promote(struct ac_proxy *proxy);
void ac_standby_free(struct ac_proxy *proxy); /* does nothing if the proxy has no standby */
/* ---- proxy_turn.c ---- */
/* sends the worker a turn with the next part of the entity's history */
void ac_proxy_read(struct ac_proxy *proxy);
void ac_proxy_end_read(struct ac_proxy *proxy);
void ac_proxy_ask(struct ac_proxy *proxy); /* sends the waiting calls as a turn without history */
/* Runs on the shard's thread when a turn comes back from its worker (proxy_result.c). */
void ac_proxy_turn_is_back(struct rt_thread *thread, struct rt_post *post);

#endif
