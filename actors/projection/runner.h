/*
 * runner.h - one instance of a projection: a thread that long-polls the feed from where the view
 * is, applies pages, and commits. Or, as a builder, one that fills a new generation beside the live
 * one from the beginning and puts it in its place.
 *
 * Batches adapt: while the next page is there already, the transaction goes on, up to a number of
 * events and an age; when nothing waits, it is committed. So one event alone is committed at once.
 *
 *   starting -> running <-> paused       Waiting for the feed or the database is no state of its
 *                 |  ^                   own: it runs, but for the time being it cannot.
 *                 v  |
 *               stopped                  At an event, or a view of another version.
 *
 * From each of them to gone, when the feed says that it does not have what the view has: the store
 * was put back from a copy, recovered or made anew. Then a builder replaces the view, as it does
 * one of another version, and nobody is answered from the old one.
 *
 * A view that another cluster owns is left alone: the runner keeps its own in another slot of the
 * database (runner_slot.c).
 *
 * Threads:  open, close, tell, nudge, look from any thread; the rest is the runner's. tell runs a
 *           function on the runner's thread, between transactions.
 * Blocking: everything may; nothing here is for workers.
 */
#ifndef ACTORS_PROJECTION_RUNNER_H
#define ACTORS_PROJECTION_RUNNER_H

#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

#include "actors/projection/apply.h"
#include "actors/projection/feed_source.h"
#include "actors/projection/owner.h"

#define AC_PROJECTION_GONE_TEXT                                                                  \
	"it is of another history than the store, which was put back from a copy, recovered or " \
	"made anew; it is being built anew"

enum ac_projection_state {
	AC_PROJECTION_STARTING,
	AC_PROJECTION_RUNNING,
	AC_PROJECTION_PAUSED,
	AC_PROJECTION_HELD, /* for a moment, while a new generation takes over */
	AC_PROJECTION_STOPPED,
	AC_PROJECTION_OUTDATED, /* the view is of an older version: only a rebuild helps */
	AC_PROJECTION_GONE,     /* the store has another history: it is built anew */
	AC_PROJECTION_ENDED     /* a builder whose work is done, or in vain */
};

struct ac_projection_options {
	const struct ac_registry *registry;
	const struct troupe_projection *projection;
	const char *view_url, *feed_url, *instance; /* borrowed for its life */
	uint32_t shard_count;                       /* 0: the feed's node is asked */
	uint64_t instead_of;                        /* a builder's: the generation it replaces */
	uint32_t slot;                              /* a builder's: where it builds */
	/* For blocking calls from any thread: the runner's own client may be busy with long polls. */
	struct ac_projection_source *control;
	uint64_t reserve_bytes; /* of the disk; a backlog is not written into its last half */
	bool takes_over;        /* a builder's: that slot is another cluster's */
	uint64_t home;          /* a hash of this node's host and data directory */
	bool is_private;        /* the view lies in that directory */
	/* The view has got on. Called on the runner's thread, without a lock. NULL: nobody asks. */
	void (*moved)(void *arg);
	void *arg;
};

/* What others see of a runner; written by it, under its lock. */
struct ac_projection_status {
	enum ac_projection_state state;
	bool feed_waits, database_waits; /* it waits for the feed, for the database */
	char error[512];                 /* the last one; "": none since it went on */
	char held[256];    /* a shard that waits too long for what its command depends on */
	char query[256];   /* what is wrong with a query of the view; "": nothing */
	char rebuild[224]; /* how the last rebuild ended */
	uint32_t shard_count, mine, instances, held_shards;
	uint64_t generation;
	uint64_t applied, batches, duplicates; /* since the process began */
	uint64_t parked;                       /* events that are parked now */
	uint64_t oldest_ms; /* wall time of the oldest event not applied that it knows; 0: none */
	uint64_t started_ns;
	uint64_t sample_ns, sample_applied, before_ns, before_applied; /* for the rate */
	bool caught_up; /* has been where the feed's end was when it began to run, or went on */
	bool gone;      /* the live generation is of another history */
	bool confirmed; /* the feed has said that it has what the view has */
	bool placed;    /* it has found its slot, and opened the view there */
	uint32_t slot;
	char neighbor[AC_PROJECTION_ID_MAX]; /* the cluster that has slot 0, if known */
	struct ps_view_sizes sizes;
};

struct ac_projection_runner;
struct ac_projection_task {
	rt_err (*run)(struct ac_projection_runner *runner, struct ac_projection_task *task);
	rt_err err;
	struct rt_errinfo info;
	bool begun, done;
	TAILQ_ENTRY(ac_projection_task) place;
};

/* ---- guarded by the runner's lock ---- */
struct ac_projection_task_queue {
	TAILQ_HEAD(, ac_projection_task) queue;
	_Atomic bool attention; /* mail or closing: looked at between records, without the lock */
};

/* What queries see, at least. NULL while the number of shards is not known. */
struct ac_projection_published {
	uint64_t *offsets; /* of shards that are mine */
	bool *mine;
	uint32_t *terms; /* marks of the feed's end: whatever has them is of this history */
	struct ac_projection_owner
		verified; /* offsets and marks that the feed has given or confirmed */
};

/* What a live runner knows of its builder, which its thread makes and frees. */
struct ac_projection_rebuild {
	struct ac_projection_runner *builder;
	bool ended; /* the builder asks for nothing any more and can be joined */
	/* The thread's, without the lock. */
	bool swapped_back; /* or begun once: an outdated view is not built by itself any more */
	uint64_t after_ns; /* not before: the next build of a view of another history */
};

/* ---- the thread's ---- */
/* runner_feed.c: pages from the feed. */
struct ac_projection_feed_state {
	struct ac_projection_source *source;
	struct ac_projection_page page;
	bool has_page; /* page is not applied yet */
	bool more;     /* the feed had more than the last page */
	bool peeked;   /* a page that was peeked at may come again with the poll */
	uint64_t *asked_from[AC_PROJECTION_LANES];
	uint64_t *head; /* the feed's end when it began to run, or went on */
	bool head_known;
	uint32_t backoff_ms;
	uint64_t retry_ns;
	uint64_t others_ns; /* not before: the next look at what other instances have stored */
	uint32_t others_wait_ms;
};

/* runner_view.c: which shards are this instance's. */
struct ac_projection_sharing {
	bool *mine;
	bool excludes; /* others were told to keep out */
	bool leaving;  /* this one was */
	uint64_t renew_ns;
};

/* runner_slot.c: which slot is this cluster's. */
struct ac_projection_slot_state {
	struct ac_projection_owner self;
	char *stored;         /* the owner of the open generation, as last verified */
	bool must_build;      /* the slot was chosen although it lacks this history's rows */
	uint64_t unproven_ns; /* since when it waits for a slot's writer to show its cluster */
	uint64_t renew_ns, measure_ns;
	_Atomic uint32_t slot; /* any thread may read it */
	_Atomic bool suspect;  /* set by a query that found rows of another history */
};

/* rebuild.c: a builder on its way to being the live view. */
struct ac_projection_takeover {
	bool sealed, live_held;
	uint64_t *target; /* the live one's offsets, once that is held; else NULL */
	uint32_t *marks;  /* likewise */
	bool known;       /* the feed was asked whether it has them */
	bool gone;        /* and has not: there is nothing to wait for */
};

struct ac_projection_runner {
	struct ac_projection_options options; /* set at creation */
	struct ac_projection_runner *live;    /* of a builder: whom it replaces */
	uv_thread_t thread;

	uv_mutex_t lock;
	uv_cond_t wakeup;  /* the runner waits for it */
	uv_cond_t changed; /* others wait: something was published, or mail is done */
	bool closing, nudged;
	struct ac_projection_task_queue task;
	struct ac_projection_status status;
	struct ac_projection_published published;
	struct ac_projection_rebuild rebuild;

	/* The thread's. */
	enum ac_projection_state state;
	uint32_t shard_count;
	struct ac_projection_feed_state feed;
	struct ac_projection_apply apply;
	struct ac_projection_sharing share;
	struct ac_projection_slot_state slot_state;
	struct ac_projection_takeover takeover;
	struct ps_view *view;
	bool outdated;     /* the view is of another version: it is not written */
	bool restart;      /* offsets and shares are to be read anew */
	uint64_t *offsets; /* as the view has them */
	uint32_t *marks;   /* of offsets, and of what is asked from */
	uint32_t backoff_ms;
	uint64_t retry_ns, stored_ns;
	uint64_t watch_ns; /* not before: the next look at the history */
};

RT_NODISCARD rt_err ac_projection_runner_open(const struct ac_projection_options *options,
	struct ac_projection_runner *live, struct ac_projection_runner **out,
	struct rt_errinfo *info);
/* Tells it to end; does not wait. */
void ac_projection_runner_stop(struct ac_projection_runner *runner);
void ac_projection_runner_close(struct ac_projection_runner *runner); /* NULL is a no-op */

/* Runs the mail on the runner's thread and waits for it. RT_E_CLOSED, RT_E_TIMEOUT: it did not run.
 * Else what run returned, and left in info. */
RT_NODISCARD rt_err ac_projection_runner_run_task(
	struct ac_projection_runner *runner, struct ac_projection_task *task);
/* How many shards there are, which a runner learns from the feed's node when it starts. RT_E_AGAIN:
 * not known by then. */
RT_NODISCARD rt_err ac_projection_runner_shards(struct ac_projection_runner *runner,
	uint64_t until_ns, uint32_t *out, struct rt_errinfo *info);
/* With the lock, for a caller that waits for a position: an idle runner looks at once how far the
 * feed is. */
void ac_projection_runner_nudge(struct ac_projection_runner *runner);

/* A wait that doubles each time, from least_ms up to most_ms. */
static inline uint32_t ac_projection_backoff(uint32_t last_ms, uint32_t least_ms, uint32_t most_ms)
{
	uint32_t next_ms = last_ms == 0 ? least_ms : last_ms * 2;
	return next_ms < most_ms ? next_ms : most_ms;
}

/* ---- on the runner's thread ---- */
/* Commits the open transaction, outside of pages. False: it failed, and the runner has seen to
 * it. */
bool ac_projection_runner_commit(struct ac_projection_runner *runner);
void ac_projection_runner_drop_page(struct ac_projection_runner *runner);
/* Reads offsets and shares anew from the database. */
RT_NODISCARD rt_err ac_projection_runner_restart(
	struct ac_projection_runner *runner, struct rt_errinfo *info);
/* Closes the view; it is opened again in the next turn. */
void ac_projection_runner_reopen(struct ac_projection_runner *runner);
void ac_projection_runner_set_state(
	struct ac_projection_runner *runner, enum ac_projection_state state, const char *error);
void ac_projection_runner_publish(struct ac_projection_runner *runner);
/* Sees to what a transaction ended with. True: it is committed, or goes on. */
bool ac_projection_runner_handle_result(
	struct ac_projection_runner *runner, enum ac_projection_result end);
/* The database failed: drops what was open, waits, longer each time, and reads offsets anew. */
void ac_projection_runner_database_failed(struct ac_projection_runner *runner, const char *error);
/* The feed failed: it is asked again after a while, longer each time. */
void ac_projection_runner_feed_failed(struct ac_projection_runner *runner, const char *error);
/* The database (or else the feed) answers again. */
void ac_projection_runner_recovered(struct ac_projection_runner *runner, bool database);
/* Another instance has taken shards of this one, or another generation is live: opens the view
 * anew. */
void ac_projection_runner_fenced(struct ac_projection_runner *runner);
/* The runner stood still: it has not caught up until it reaches the feed's end of now. */
void ac_projection_runner_fell_behind(struct ac_projection_runner *runner);
/* Waits for the time, for mail, and with for_answer for a page or a nudge. */
void ac_projection_runner_wait(
	struct ac_projection_runner *runner, uint64_t until_ns, bool for_answer);

/* ---- runner_view.c ---- */
/* From other threads too, once ac_projection_runner_shards has told them the number of shards. */
struct ps_view_options ac_projection_runner_view_options(const struct ac_projection_runner *runner);
/* True: the view is open and the offsets are those of the database. */
bool ac_projection_runner_prepare(struct ac_projection_runner *runner);
/* Says in the view that this instance lives, and reads what others have set there. */
void ac_projection_runner_heartbeat(struct ac_projection_runner *runner);
/* Is the transaction to be committed now although more might come? */
bool ac_projection_runner_is_full(void *runner);

/* ---- runner_slot.c, of a live runner ---- */
/* Chooses the slot to open. False: not now, and the runner has been told when to try again. */
bool ac_projection_runner_choose_slot(struct ac_projection_runner *runner);
/* Stores this cluster as the owner of the generation that was just opened. False: as above. */
bool ac_projection_runner_claim(struct ac_projection_runner *runner);
/* Now and then: renews the claim, notices another owner, and measures the view. False: the view was
 * closed. */
bool ac_projection_runner_keep_slot(struct ac_projection_runner *runner);
/* Renews the claim at once. False: the owner has changed or the database fails, and the view was
 * closed. */
bool ac_projection_runner_reclaim(struct ac_projection_runner *runner);
void ac_projection_runner_measure(struct ac_projection_runner *runner);
/* RT_E_EXISTS: another cluster writes slot 0. */
RT_NODISCARD rt_err ac_projection_runner_may_take_over(
	struct ac_projection_runner *runner, struct rt_errinfo *info);
/* Stores this cluster as the owner of a generation that is about to be live. */
RT_NODISCARD rt_err ac_projection_runner_claim_built(
	struct ac_projection_runner *runner, struct ps_view *built, struct rt_errinfo *info);
/* Drops the slots above 0 that no instance uses. */
RT_NODISCARD rt_err ac_projection_runner_drop_slots(
	struct ac_projection_runner *runner, struct rt_errinfo *info);

/* ---- runner_feed.c ---- */
/* Applies one page, or waits for one. */
void ac_projection_runner_work(struct ac_projection_runner *runner);

/* ---- runner_history.c ---- */
/* The feed does not have the events that the view has: the view is to be built anew. */
void ac_projection_runner_gone(struct ac_projection_runner *runner);
/* The feed has the events that the view has. */
void ac_projection_runner_confirm(struct ac_projection_runner *runner);
/* Does what the view's setting "gone" says, which any instance may have written. */
void ac_projection_runner_set_gone(struct ac_projection_runner *runner, bool gone);
/* Waits while the runner applies nothing, and asks the feed now and then whether it has the events
 * that the view has. */
void ac_projection_runner_watch(struct ac_projection_runner *runner, uint64_t until_ns);
/* Starts a builder if the view is of another history or of an older version. */
void ac_projection_runner_auto_rebuild(struct ac_projection_runner *runner);

/* ---- rebuild.c, of a builder ---- */
/* Goes one step towards being the live view, when the feed has little or nothing more. */
void ac_projection_runner_build_step(struct ac_projection_runner *runner);
/* The build or its thread ends: the live runner goes on if it was held. */
void ac_projection_runner_build_end(struct ac_projection_runner *runner);
/* The last thing that its thread does: the live runner may free it. */
void ac_projection_runner_build_over(struct ac_projection_runner *runner);

/* ---- rebuild.c, of a live runner ---- */
/* Starts a builder in that slot: the runner's own, or 0 to take that over. RT_E_EXISTS: there is a
 * builder. */
RT_NODISCARD rt_err ac_projection_runner_build(
	struct ac_projection_runner *runner, uint32_t slot, struct rt_errinfo *info);
/* Frees a builder that is over. */
void ac_projection_runner_reap(struct ac_projection_runner *runner);
/* Makes this instance the only one that writes: others are told through the view to give up their
 * shards. RT_E_AGAIN: they have not yet, ask again. include undoes it. */
RT_NODISCARD rt_err ac_projection_runner_exclude(
	struct ac_projection_runner *runner, struct rt_errinfo *info);
void ac_projection_runner_include(struct ac_projection_runner *runner);

#endif
