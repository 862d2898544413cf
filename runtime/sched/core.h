/*
 * core.h - inside of the scheduler: worker, actor cell, and what its files call of each other.
 * Only runtime/sched/ includes this.
 *
 * Threads: everything in a worker and its actors belongs to that worker, plain and non-atomic.
 * Shared are only: call, posts, epoch, and the lanes' two indexes.
 */
#ifndef RUNTIME_SCHED_CORE_H
#define RUNTIME_SCHED_CORE_H

#include <stdalign.h>
#include <stdatomic.h>

#include "runtime/base/assert.h"
#include "runtime/base/random.h"
#include "runtime/sched/actor.h"
#include "runtime/sched/call.h"
#include "runtime/sched/lane.h"
#include "runtime/sched/stats.h"
#include "runtime/sched/thread.h"
#include "runtime/sched/wake.h"

#define RT_SLAB_CELLS    1024u
#define RT_CELL_STATE    64u
#define RT_NO_INDEX      UINT32_MAX
#define RT_QUANTUM       8u  /* messages per turn: a neighbour waits 8 us, throughput is the same */
#define RT_ROUND_TURNS   32u /* turns before the worker publishes and looks around */
#define RT_ROUND_POSTS   256u
#define RT_TURN_ROUNDS   5u     /* before the hook runs although more waits */
#define RT_LANE_BATCH    64u    /* unpublished envelopes to one worker */
#define RT_QUEUED_MAX    2048u  /* lanes are drained below this: intake must not outrun handling */
#define RT_HEADROOM      4096u  /* lanes over a mailbox's cap: local floods do not starve others */
#define RT_REFUSALS_MAX  32768u /* unread ones of one sender, or its mailbox cap */
#define RT_SLICE_NS      50000u
#define RT_SHORT_PARK_NS 200000u
#define RT_SPIN_STRETCH  8u
#define RT_INDEX_BITS    24u
#define RT_ACTORS_MAX    (1u << RT_INDEX_BITS)
#define RT_INDEX_MASK    ((1u << RT_INDEX_BITS) - 1)

/* Flags: ask names an alarm; an answer has been looked at before and comes again. */
enum {
	RT_ENV_ALARM = 2,
	RT_ENV_SEEN = 4
};

enum rt_actor_state {
	RT_ACTOR_IDLE,     /* no messages, in no list */
	RT_ACTOR_RUNNABLE, /* in the run queue */
	RT_ACTOR_RUNNING,  /* in its turn, in no list */
	RT_ACTOR_STALLED,  /* in the stalled list: its last send was refused */
	RT_ACTOR_DEAD      /* free, or still in the run queue or stalled list */
};

enum {
	RT_ACTOR_STOP_ASKED = 1, /* it stops after its turn */
	RT_ACTOR_UNSTARTED = 2   /* started has failed: nothing for stopped to release */
};

/* What few actors need: alarms. */
struct rt_more {
	uint32_t alarms; /* first slot, RT_NO_INDEX: none */
};

/* Header and state: two cache lines, one prefetch pair. */
struct rt_actor {
	struct rt_envelope *head, *tail;
	struct rt_actor *run_next; /* run queue, stalled list or free list: never two at once */
	const struct rt_behaviour *behaviour;
	uint32_t count, cap;
	uint32_t generation;
	uint32_t address; /* worker:8 | index:24 */
	struct rt_more *more;
	uint8_t state, flags;
	uint16_t refusals; /* unread RT_MSG_REFUSED */
	union {
		uint64_t words[RT_CELL_STATE / 8];
		void *outside; /* a state that does not fit */
	} data;
};

_Static_assert(sizeof(struct rt_actor) == 128, "header and state are a pair of cache lines");

struct rt_out {
	struct rt_lane *lane[2];
	struct rt_envelope *owed_first, *owed_last; /* answers that found no room */
	uint32_t unpublished;
};

/* The outside world, so that a simulator can take its place. */
struct rt_ports {
	uint64_t (*now_ns)(void *arg);
	void (*wake)(void *arg, struct rt_thread *thread); /* any thread */
	void *arg;
};

/* slice.c: what runs, and in which order. */
struct rt_run {
	struct rt_actor *first, *last; /* the run queue */
	struct rt_actor *stalled;
	struct rt_envelope *current; /* of this turn; NULL: taken by it */
	uint32_t queued;             /* messages in mailboxes */
	uint32_t rounds;             /* since the hook ran */
	bool refused, in_slice;
	uint64_t now_ms;
	struct rt_post *posts_first, *posts_last; /* taken from `posts`, oldest first */
	void (*hook)(struct rt_thread *thread, void *arg);
	void *hook_arg;
};

/* send.c: envelopes for mailboxes here. */
struct rt_pool {
	struct rt_envelope *free;
	struct rt_envelope *chunks;
	uint32_t left; /* never used ones of the first chunk */
};

/* send.c: the ways to and from the other workers. */
struct rt_lanes {
	uint64_t open;            /* lanes known to hold something, as in the call word */
	uint64_t dirty;           /* receivers with unpublished or owed envelopes */
	uint32_t refusals_unread; /* RT_MSG_REFUSED in all mailboxes */
	struct rt_out out[RT_THREADS_MAX];
	struct rt_lane *in[RT_THREADS_MAX][2]; /* by sender and class */
};

/* actor.c */
struct rt_cells {
	struct rt_actor **slabs;
	struct rt_actor *free;
	uint32_t count, made; /* living actors; cells */
};

/* timer.c */
struct rt_timers {
	struct rt_timer *first;
	uint64_t order;
};

/* ask.c */
struct rt_asks {
	struct rt_pending **chunks;
	uint32_t made, free, count;
	struct rt_timeouts *timeouts; /* made on the first ask */
};

/* loop.c */
struct rt_loop {
	bool parked;
	bool open, threaded; /* set while no worker runs */
	uint64_t waits;
	uint64_t parked_at_ns, spin_ns, armed_ms;
	uv_loop_t uv;
	struct rt_wake wake;
	uv_idle_t idle;
	uv_prepare_t prepare;
	uv_timer_t wakeup;
	uv_thread_t handle;
};

struct rt_thread {
	/* Any thread. */
	alignas(128) _Atomic uint64_t call;
	alignas(128) _Atomic(struct rt_post *) posts; /* newest first */
	/* Of parking; written by the worker, read by rt_system_stop. */
	alignas(128) _Atomic uint64_t epoch;

	/* The worker's own. */
	alignas(128) struct rt_system *system;
	void *data;
	uint32_t index;
	struct rt_run run;
	struct rt_pool pool;
	struct rt_cells cells;
	struct rt_timers timers;
	struct rt_asks asks;
	struct rt_thread_stats stats; /* the counts, not the `now` part */
	struct rt_random *chaos;      /* simulated: draws the limits of a slice; else NULL */
	uint64_t trace;
	struct rt_lanes lanes;
	struct rt_loop loop;
};

enum rt_system_state {
	RT_SYSTEM_NEW,
	RT_SYSTEM_RUNNING,
	RT_SYSTEM_STOPPED
};

struct rt_system {
	struct rt_system_options options;
	struct rt_ports ports;
	uint32_t thread_count;
	enum rt_system_state state;
	struct rt_thread **threads;
	struct rt_lane *lanes;     /* [class][from][to] */
	_Atomic uint32_t stopping; /* 1: park when idle; 2: leave */
	uv_mutex_t mutex;
	uv_cond_t idle; /* a worker has parked while stopping */
};

extern _Thread_local struct rt_thread *rt_thread_current;

/* system.c: everything but loops and threads. */
struct rt_system *rt_system_build(
	const struct rt_system_options *options, const struct rt_ports *ports);

/* loop.c */
RT_NODISCARD rt_err rt_loop_open(struct rt_thread *thread, struct rt_errinfo *info);
void rt_loop_run(void *thread); /* a thread's main */
void rt_loop_close(struct rt_thread *thread);
void rt_loop_wake(void *arg, struct rt_thread *thread);

/* slice.c. Runs what is there for about budget_ns: no clock, thread or kernel but through the
 * ports. */
void rt_slice(struct rt_thread *thread, uint64_t budget_ns);
/* Nothing to do but wait for others: nothing runnable and nothing called. */
bool rt_slice_is_idle(const struct rt_thread *thread);
/* Waits for room elsewhere: stalled actors, refused lanes, owed answers. */
bool rt_slice_is_stuck(const struct rt_thread *thread);

/* send.c */
void rt_publish(struct rt_thread *thread);
void rt_intake(struct rt_thread *thread);
/* Counts it and frees it; a request that asks gets RT_MSG_GONE instead. */
void rt_dead_letter(struct rt_thread *thread, struct rt_envelope *env, enum rt_dead kind);
void rt_envelope_drop(struct rt_envelope *env); /* the payload only */
void rt_envelope_pool_done(struct rt_thread *thread);

/* actor.c */
/* Stops it now. Not the one whose turn it is. */
void rt_actor_bury(struct rt_thread *thread, struct rt_actor *actor);
void rt_actor_bury_all(struct rt_thread *thread);
/* Makes the cell of a DEAD actor free, once it is in no list. */
void rt_actor_release(struct rt_thread *thread, struct rt_actor *actor);

/* The actor's, made on first use. */
struct rt_more *rt_more_of(struct rt_actor *actor);

/* ask.c. A turn for an envelope of the answers' class. */
enum rt_turn rt_answer_turn(
	struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env);
/* Turns a request around and sends it back as an answer of that type; moves env in. */
void rt_answer_send(struct rt_thread *thread, struct rt_envelope *env, uint32_t type);
/* An answer that will not be handled: its question is over. */
void rt_pending_drop(struct rt_thread *thread, const struct rt_envelope *env);
void rt_pending_done(struct rt_thread *thread);
void rt_alarms_end_all(struct rt_thread *thread, struct rt_more *more);

/* post.c */
void rt_posts_take(struct rt_thread *thread);
bool rt_posts_run(struct rt_thread *thread, uint32_t most);

/* timer.c */
bool rt_timers_fire(struct rt_thread *thread);
/* When the next timer is due, UINT64_MAX: never. */
uint64_t rt_timers_next_ms(const struct rt_thread *thread);

static inline bool rt_chance(struct rt_thread *thread, uint32_t one_in)
{
	return __builtin_expect(thread->chaos != NULL, 0) &&
	       rt_random_below(thread->chaos, one_in) == 0;
}

/* An actor of this worker. NULL: it has stopped, and its cell has the next generation. */
static inline struct rt_actor *rt_actor_resolve(const struct rt_thread *thread, struct rt_ref ref)
{
	uint32_t index = (uint32_t)ref.bits & RT_INDEX_MASK;
	if (__builtin_expect(index >= thread->cells.made, 0)) {
		return NULL;
	}
	struct rt_actor *actor = &thread->cells.slabs[index / RT_SLAB_CELLS][index % RT_SLAB_CELLS];
	return actor->generation == (uint32_t)(ref.bits >> 32) ? actor : NULL;
}

/* On its thread, or nobody runs it and the caller is no worker either (set-up, tests). */
static inline bool rt_is_owner(const struct rt_thread *thread)
{
	return rt_thread_current == thread || (rt_thread_current == NULL && !thread->loop.threaded);
}

static inline void rt_run_push(struct rt_thread *thread, struct rt_actor *actor)
{
	actor->state = RT_ACTOR_RUNNABLE;
	actor->run_next = NULL;
	if (thread->run.first == NULL) {
		thread->run.first = actor;
	} else {
		thread->run.last->run_next = actor;
	}
	thread->run.last = actor;
}

/* Into the run queue if it has messages. */
static inline void rt_actor_ready(struct rt_thread *thread, struct rt_actor *actor)
{
	if (actor->head != NULL) {
		rt_run_push(thread, actor);
	} else {
		actor->state = RT_ACTOR_IDLE;
	}
}

static inline struct rt_ref rt_actor_self(const struct rt_actor *actor)
{
	return (struct rt_ref){(uint64_t)actor->generation << 32 | actor->address};
}

/* The worker that runs the caller, from the thread: one load. */
static inline struct rt_thread *rt_thread_here(const struct rt_actor *actor)
{
	struct rt_thread *thread = rt_thread_current;
	RT_DASSERT(thread != NULL && thread->index == actor->address >> RT_INDEX_BITS);
	return thread;
}

static inline void rt_envelope_put(struct rt_thread *thread, struct rt_envelope *env)
{
	env->next = thread->pool.free;
	thread->pool.free = env;
}

/* A sender that does not read its refusals gets no more of them: its tells to others are full. */
static inline bool rt_refusals_full(const struct rt_actor *actor)
{
	return actor->refusals >= (actor->cap < RT_REFUSALS_MAX ? actor->cap : RT_REFUSALS_MAX);
}

#endif
