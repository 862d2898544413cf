/*
 * runner.h - one instance of a projection: a thread that long-polls the feed from the view's
 * position, applies the pages, and commits.
 *
 * The live runner writes the generation of the view that serves queries. A builder is a second
 * runner that fills a new generation from the first event and then swaps it in.
 *
 * The batch size adapts to the load. While the next page has already arrived, the transaction stays
 * open, up to a number of events and an age. When nothing is waiting it is committed, so a single
 * event is committed at once.
 *
 *   starting -> running <-> paused
 *                 |  ^
 *                 v  |
 *               stopped     (at an event, or because the view is of another version)
 *
 * Waiting for the feed or the database is not a separate state.
 *
 * Each of these states changes to GONE if the feed reports that the view's position is not in its
 * history: the store was restored from a backup, recovered or recreated. A builder then replaces
 * the view, as it does a view of another version, and no query is served from the old view.
 *
 * Each state also changes to DAMAGED if the view's file is corrupt (runner_damage.c).
 *
 * A view that another cluster owns is left alone: the runner keeps its own view in another slot of
 * the database (runner_slot.c).
 *
 * Threads:  any thread may call open, stop, close, run_task, shards and nudge. The other functions
 *           belong to the runner's thread, on which run_task runs a function between transactions.
 * Blocking: any function may block; never call one on a shard thread.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_RUNNER_H
#define ACTORS_CONSUMER_PROJECTION_RUNNER_H

#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

#include "actors/consumer/projection/apply.h"
#include "actors/consumer/projection/feed_source.h"
#include "actors/consumer/projection/options.h"
#include "actors/consumer/projection/owner.h"
#include "runtime/base/backoff.h"

#define AC_PROJECTION_GONE_TEXT                                                                   \
	"the view does not match the store's event history, because the store was restored from " \
	"a backup, recovered or recreated, or has removed events that the view "                  \
	"had not got; it is being rebuilt"

/* The most aggregate types that a feed read can filter by. The filter may also have the two
 * pseudo-types that select notices of removed data. */
#define AC_PROJECTION_TYPES_MAX 14u

enum ac_projection_state {
	AC_PROJECTION_STARTING,
	AC_PROJECTION_RUNNING,
	AC_PROJECTION_PAUSED,
	/* The live runner briefly stops writing while a new generation takes over. */
	AC_PROJECTION_HELD,
	AC_PROJECTION_STOPPED,
	/* The view is of an older version of the projection and must be rebuilt. */
	AC_PROJECTION_OUTDATED,
	/* The view was built from another history than the store's, and is being rebuilt. */
	AC_PROJECTION_GONE,
	/* The view's file is damaged and closed. The error, if any, says why it is not rebuilt. */
	AC_PROJECTION_DAMAGED,
	/* The thread has ended: a builder has finished or failed, or the runner was stopped. */
	AC_PROJECTION_ENDED
};

/* The part of a runner's state that other threads read. The runner writes it with its lock held. */
struct ac_projection_status {
	enum ac_projection_state state;
	/* True while the feed, or the database, is failing and the runner retries. */
	bool feed_waits, database_waits;
	char error[512]; /* The last error; "" once the runner has recovered. */
	/* Describes a shard that has waited too long for events that its next record depends on;
	 * else "". */
	char held[256];
	/* The error in one of the view's declared queries; "" if all are valid. */
	char query[256];
	/* The outcome of the last rebuild: "done", "failed: ...", or "". */
	char rebuild[224];
	uint32_t shard_count, mine, instances, held_shards;
	uint64_t generation, created_ms;
	/* Events applied, transactions committed and duplicates skipped since the process
	 * started. */
	uint64_t applied, batches, duplicates;
	uint64_t parked;  /* the number of events currently parked */
	bool has_skipped; /* the view has missed a notice of removed data, and may keep that data */
	/* The wall-clock time of the oldest event known to be unapplied; 0 if there is none. */
	uint64_t oldest_ms;
	uint64_t started_ns;
	/* The last two samples of `applied`, for computing events per second. */
	uint64_t sample_ns, sample_applied, before_ns, before_applied;
	/* The view has reached the position where the feed ended when the runner started or last
	 * resumed. */
	bool caught_up;
	/* The live tables were built from events that the store no longer has, as after a
	 * restore. */
	bool gone;
	/* The feed has confirmed that the view's position belongs to this cluster's event
	 * history. */
	bool confirmed;
	/* The runner has chosen its place in the database (`slot`), and opened the view there. */
	bool placed;
	uint32_t slot;
	/* The id of the cluster whose view is in the database's default place, slot 0; "" if not
	 * known. */
	char neighbor[AC_PROJECTION_ID_MAX];
	struct ps_view_sizes sizes;
	/* Query threads also write the next four fields. `damages` counts the times that damage was
	 * found; `damage` and `damaged_ns` describe the last time. */
	bool is_damaged;
	uint64_t damages, damaged_ns;
	char damage[RT_ERRINFO_TEXT];
};

struct ac_projection_runner;
/* A function that runs on the runner's thread, at the request of another thread. */
typedef rt_err ac_projection_task_fn(
	struct ac_projection_runner *runner, void *arg, struct rt_errinfo *info);

/* ---- guarded by the runner's lock ---- */
/* The runner's progress as published to queries, which see at least this much. The arrays are NULL
 * until the number of shards is known. */
struct ac_projection_published {
	/* For each shard, the offset up to which the view's database has committed. Valid only for
	 * the shards whose events this instance applies (`mine`). */
	uint64_t *offsets;
	bool *mine;
	/* For each shard, the history mark (Raft term) at the feed's end. An offset with the same
	 * mark belongs to this cluster's history, and not to one that a restore has discarded. */
	uint32_t *terms;
	/* Offsets, with their history marks, that the feed has sent or confirmed. Queries need not
	 * check again that these belong to this cluster's history. */
	struct ac_projection_owner verified;
};

/* A live runner's link to its builder. The live runner's thread creates and frees the builder. */
struct ac_projection_rebuild {
	struct ac_projection_runner *builder;
	/* The builder will send no more tasks to the live runner, and its thread can be joined. */
	bool ended;
	/* Only the runner's thread uses the next two fields, without the lock. */
	/* True if a view of an older version is not to be rebuilt automatically: an operator
	 * has swapped back to it, or one automatic rebuild has been started. */
	bool swapped_back;
	/* The earliest time for the next automatic rebuild of a view that is damaged or of another
	 * history; UINT64_MAX turns those off. */
	uint64_t after_ns;
};

/* ---- used only by the runner's thread ---- */
/* The state of reading pages from the feed (runner_feed.c). */
struct ac_projection_feed_state {
	struct ac_projection_source *source;
	struct ac_projection_page page;
	bool has_page; /* `page` is not fully applied yet */
	bool more;     /* the feed had more events after the last page */
	/* The last page came from an immediate read, made while a long poll was pending. The long
	 * poll may deliver the same events again. */
	bool peeked;
	uint64_t *asked_from[AC_PROJECTION_LANES];
	/* The feed's end when the runner started or last resumed. */
	uint64_t *head;
	bool head_known;
	/* When the view was created, and when `is_filling` was last true. The later of the two
	 * times is sent as ReadFeed.since_ms: the read fails if a sweep after that time has removed
	 * events that the view has not got yet. */
	uint64_t since_ms, restarted_ms;
	bool is_filling; /* the view started from the first event, and has not caught up yet */
	uint32_t backoff_ms;
	uint64_t retry_ns;
	/* The earliest time to read the offsets of other instances again. */
	uint64_t others_ns;
	uint32_t others_wait_ms;
	uint64_t cycles_ns; /* the earliest time to look for missing causes and cycles again */
};

/* How this instance shares the shards with other instances of the projection (runner_view.c). */
struct ac_projection_sharing {
	bool *mine;
	/* This instance has told the others to give up their shards. */
	bool excludes;
	/* Another instance has told this one to give up its shards. */
	bool leaving;
	uint64_t renew_ns;
};

/* Which of the database's places for a view ("slots") this cluster uses (runner_slot.c). */
struct ac_projection_slot_state {
	struct ac_projection_owner self;
	/* The open generation's stored owner, the text that says which cluster writes it, as last
	 * verified. */
	char *stored;
	/* The chosen slot has no rows that stem from this cluster's events, so the view must be
	 * built first. */
	bool must_build;
	/* When the runner began to wait to learn which cluster is writing a slot; 0 if it is not
	 * waiting. */
	uint64_t unproven_ns;
	uint64_t renew_ns, measure_ns;
	/* The slot of the database that holds this cluster's view. Any thread may read it. */
	_Atomic uint32_t slot;
	/* Set by a query that found that the view was built from another history, such as another
	 * cluster's. The runner then chooses anew which slot of the database to use. */
	_Atomic bool suspect;
};

/* The progress of a builder, the runner that fills a view's new generation, in replacing the live
 * view (rebuild.c). */
struct ac_projection_takeover {
	uint64_t instead_of; /* the generation to replace; 0 for any */
	bool takes_over;     /* the view to replace belongs to another cluster */
	bool repairs;        /* the view to replace is damaged */
	bool sealed;         /* the new tables are crash-safe */
	bool live_held;      /* the builder has paused the runner that writes the live view */
	/* The live view's offsets, which the builder (the runner that fills the new generation)
	 * must reach. NULL until the builder first tries to pause the live view's runner. */
	uint64_t *target;
	/* for each offset in `target`, the mark that tells which history it belongs to */
	uint32_t *marks;
	/* The feed has confirmed that `target` belongs to its history or, if `gone` is set, that
	 * the builder's own position does. */
	bool known;
	/* True if the offsets in `target` belong to other logs than this cluster's (another
	 * history), so the builder need not reach them. */
	bool gone;
};

/* The scrub, and the automatic rebuilds of a damaged view (runner_damage.c). */
struct ac_projection_repair {
	uint64_t scrub_ns, day_ends_ns;
	uint32_t rebuilds; /* automatic rebuilds in the day that ends at day_ends_ns */
	/* Static text that says why automatic rebuilds are off (rebuild.after_ns is UINT64_MAX);
	 * NULL if an operator aborted the rebuild. */
	const char *obstacle;
};

struct ac_projection_runner {
	/* The next four fields are set at creation. The objects that they point to outlive the
	 * runner. */
	const struct ac_projections_options *options;
	const struct troupe_projection *projection;
	/* A second source for blocking reads from any thread, because the runner's own client may
	 * be busy with long polls. */
	struct ac_projection_source *control;
	/* For a builder, the live runner whose view it replaces. NULL for a live runner. */
	struct ac_projection_runner *live;
	uv_thread_t thread;

	uv_mutex_t lock;
	uv_cond_t wakeup; /* wakes the runner's thread */
	/* Signalled when the runner has published progress or finished a task. */
	uv_cond_t changed;
	bool closing, nudged;
	TAILQ_HEAD(, ac_projection_task) tasks;
	/* True if a task is queued or the runner is closing. The runner reads the flag between
	 * records, without the lock. */
	_Atomic bool attention;
	struct ac_projection_status status;
	struct ac_projection_published published;
	struct ac_projection_rebuild rebuild;

	/* Only the runner's thread uses the remaining fields. */
	enum ac_projection_state state;
	uint32_t shard_count;
	struct ac_projection_feed_state feed;
	struct ac_projection_apply apply;
	struct ac_projection_sharing share;
	struct ac_projection_slot_state slot_state;
	struct ac_projection_takeover takeover;
	struct ac_projection_repair repair;
	struct ps_view *view;
	/* The view is of another version of the projection, and is not written. */
	bool outdated;
	/* The view's offsets, and which shards this instance owns, must be read from the database
	 * again. */
	bool restart;
	uint64_t *offsets; /* the offsets stored in the view */
	/* For each of `offsets`, its history mark, which tells apart logs that have diverged after
	 * a restore. The array is also reused for the marks of a feed request's position. */
	uint32_t *marks;
	uint32_t backoff_ms;
	uint64_t retry_ns, stored_ns;
	/* The earliest time at which an idle runner checks again that the view's position is still
	 * in the feed's history. */
	uint64_t watch_ns;
};

/* Starts the runner that keeps the projection's live view up to date. Returns RT_E_NOTFOUND if an
 * aggregate type that the projection follows is not loaded. */
rt_err ac_projection_runner_open(const struct ac_projections_options *options,
	const struct troupe_projection *projection, struct ac_projection_source *control,
	struct ac_projection_runner **out, struct rt_errinfo *info);
/* Asks the runner's thread to end, without waiting for it. */
void ac_projection_runner_stop(struct ac_projection_runner *runner);
/* Stops the runner, joins its thread and frees it. NULL is a no-op. */
void ac_projection_runner_close(struct ac_projection_runner *runner);

/* Runs `run` on the runner's thread between transactions, waits for it, and returns its result.
 * Returns RT_E_CLOSED if the runner is closing, or RT_E_TIMEOUT if the task did not start in time;
 * the task has not run then. */
rt_err ac_projection_runner_run_task(struct ac_projection_runner *runner,
	ac_projection_task_fn *run, void *arg, struct rt_errinfo *info);
/* Waits, at most until until_ns, for the runner to learn the cluster's number of shards, and stores
 * it in *out. Returns RT_E_AGAIN if the number is still unknown. */
rt_err ac_projection_runner_shards(struct ac_projection_runner *runner, uint64_t until_ns,
	uint32_t *out, struct rt_errinfo *info);
/* Makes an idle runner read the feed now, for a caller that waits for a position. The caller holds
 * the runner's lock. */
void ac_projection_runner_nudge(struct ac_projection_runner *runner);

/* ---- on the runner's thread ---- */
/* Commits the open transaction and publishes the progress. Returns false if the commit failed; the
 * failure has been handled then. */
bool ac_projection_runner_commit(struct ac_projection_runner *runner);
void ac_projection_runner_drop_page(struct ac_projection_runner *runner);
/* Starts a builder, which rebuilds the view, in `slot`. Pass the runner's own slot, or pass 0 to
 * take slot 0 over from another cluster. Returns RT_E_EXISTS if a builder is already running. */
rt_err ac_projection_runner_build(
	struct ac_projection_runner *runner, uint32_t slot, struct rt_errinfo *info);
/* Reads the view's offsets and settings, and this instance's share of the shards, from the database
 * again. */
rt_err ac_projection_runner_restart(struct ac_projection_runner *runner, struct rt_errinfo *info);
/* Closes the view, so that the runner's next iteration opens it again. */
void ac_projection_runner_reopen(struct ac_projection_runner *runner);
void ac_projection_runner_set_state(
	struct ac_projection_runner *runner, enum ac_projection_state state, const char *error);
void ac_projection_runner_publish(struct ac_projection_runner *runner);
/* Acts on the result of applying a page or committing: stops, reopens or backs off as necessary.
 * Returns true if the transaction was committed or can continue. */
bool ac_projection_runner_handle_result(
	struct ac_projection_runner *runner, enum ac_projection_result end);
/* Handles a database error: drops the open transaction and the page, and schedules a retry with
 * backoff, at which the offsets are read again. */
void ac_projection_runner_database_failed(struct ac_projection_runner *runner, const char *error);
/* Handles a failed read of the feed: records the error and schedules a retry with backoff. */
void ac_projection_runner_feed_failed(struct ac_projection_runner *runner, const char *error);
/* Records that the database (if `database` is true) or the feed (if false) works again. */
void ac_projection_runner_recovered(struct ac_projection_runner *runner, bool database);
/* Handles being fenced: another instance has taken shards of this one, or another generation has
 * become live. The view is reopened after a backoff. */
void ac_projection_runner_fenced(struct ac_projection_runner *runner);
/* Clears caught_up after a pause or an outage. It is set again when the runner reaches the feed's
 * current end. */
void ac_projection_runner_fell_behind(struct ac_projection_runner *runner);
/* Sleeps until until_ns, or until a task arrives, the builder ends or the runner closes. If
 * for_answer is true, a response of the feed or a nudge ends the sleep too. */
void ac_projection_runner_wait(
	struct ac_projection_runner *runner, uint64_t until_ns, bool for_answer);

/* ---- runner_view.c ---- */
/* Returns the options for opening the runner's view. Other threads may call it once
 * ac_projection_runner_shards has succeeded for them. */
struct ps_view_options ac_projection_runner_view_options(const struct ac_projection_runner *runner);
/* Opens the view and loads its offsets, if necessary. Returns true if the view is open and the
 * runner has the database's offsets. */
bool ac_projection_runner_prepare(struct ac_projection_runner *runner);
/* When due, renews this instance's lease on its shards in the database, and reads the settings
 * (such as pause) that other instances may have changed. */
void ac_projection_runner_heartbeat(struct ac_projection_runner *runner);
/* Returns true if the transaction must be committed now although more events are waiting: it is too
 * large or too old, the runner has been asked to do other work (`attention`), or a heartbeat is
 * due. */
bool ac_projection_runner_is_full(void *runner);

/* ---- runner_slot.c; for a live runner ---- */
/* Chooses the slot (one of the database's places for a view) in which to open the view. Returns
 * false if none can be chosen now; a retry is then scheduled, or the runner has stopped. */
bool ac_projection_runner_choose_slot(struct ac_projection_runner *runner);
/* Stores this cluster as the owner of the generation that was just opened. Returns false if that
 * failed; the view is then closed and a retry is scheduled. */
bool ac_projection_runner_claim(struct ac_projection_runner *runner);
/* When due, stores again in the view that this cluster owns it, checks that no other cluster has
 * taken it over, and measures its size. Returns false if the view was closed or its transaction
 * failed. */
bool ac_projection_runner_keep_slot(struct ac_projection_runner *runner);
/* Renews this cluster's claim on the view now. Returns false, having closed the view, if the owner
 * has changed or the database failed. */
bool ac_projection_runner_reclaim(struct ac_projection_runner *runner);
void ac_projection_runner_measure(struct ac_projection_runner *runner);
/* Checks that this cluster may take over slot 0. Returns RT_E_EXISTS if another cluster is still
 * writing there. */
rt_err ac_projection_runner_may_take_over(
	struct ac_projection_runner *runner, struct rt_errinfo *info);
/* Stores this cluster as the owner of the newly built generation, just before it becomes live. */
rt_err ac_projection_runner_claim_built(
	struct ac_projection_runner *runner, struct ps_view *built, struct rt_errinfo *info);
/* Drops this projection's unused views in the slots above 0. Those slots hold the views of further
 * clusters that share the database. */
rt_err ac_projection_runner_drop_slots(
	struct ac_projection_runner *runner, struct rt_errinfo *info);

/* ---- runner_feed.c ---- */
/* Applies the next page of the feed, or waits for one to arrive. */
void ac_projection_runner_work(struct ac_projection_runner *runner);

/* ---- runner_holds.c ---- */
/* The interval at which an idle runner checks the shards whose next event waits for its cause. */
#define AC_PROJECTION_HOLDS_MS 10u
/* Resumes the shards whose next event was held back for its cause and need not wait any longer.
 * Call it between pages of the feed. Returns false if the database failed; the failure has been
 * handled then. */
bool ac_projection_runner_watch_holds(struct ac_projection_runner *runner);

/* ---- runner_history.c ---- */
/* Handles the feed's report that the view's position is not in its history. A live view is flagged
 * as gone, so that it is rebuilt; a builder starts over. */
void ac_projection_runner_gone(struct ac_projection_runner *runner);
/* Records that the feed has confirmed the view's position as part of its history, and wakes the
 * queries that wait for that. */
void ac_projection_runner_confirm(struct ac_projection_runner *runner);
/* Enters or leaves the state GONE (the view does not match the store's history) according to the
 * view's setting "gone", which any instance may have written. */
void ac_projection_runner_set_gone(struct ac_projection_runner *runner, bool gone);
/* Sleeps, at most until until_ns, while the runner applies nothing. Periodically asks the feed
 * whether the view's position is still in its history. */
void ac_projection_runner_watch(struct ac_projection_runner *runner, uint64_t until_ns);
/* Starts a builder if the view is of another history or of an older version of the projection. */
void ac_projection_runner_auto_rebuild(struct ac_projection_runner *runner);

/* ---- runner_damage.c ---- */
/* Records the damage that `what` describes, and stops all queries of the view. Any thread may call
 * this, with the runner's lock held. */
void ac_projection_runner_note_damage(struct ac_projection_runner *runner, const char *what);
/* Notes the damage, and returns true, if `err` means that the view's file is damaged. */
bool ac_projection_runner_damaged(
	struct ac_projection_runner *runner, rt_err err, const char *what);
/* Checks whether a live view that was just opened may have been built from a record that a scrub
 * found to be wrong, that is, whether the view is older than options.outvoted_ms. If so, a SQLite
 * view is flagged as damaged, and the function returns true. A PostgreSQL view is treated as one
 * from another history instead. */
bool ac_projection_runner_is_tainted(struct ac_projection_runner *runner);
/* Scrubs the view's next pages on the runner's thread; call it from any other thread. `step` is the
 * number of earlier calls in this pass. Returns RT_E_NOTFOUND when the pass has covered the view,
 * RT_E_CORRUPT for damage, and any other error if the view cannot be read now. */
rt_err ac_projection_runner_scrub(
	struct ac_projection_runner *runner, uint32_t step, struct rt_errinfo *info);
/* Scrubs some pages when due, and acts on reported damage: a live runner enters the state DAMAGED,
 * and a builder ends. */
void ac_projection_runner_watch_damage(struct ac_projection_runner *runner);
/* One iteration of a live runner in the state DAMAGED: starts a builder if it may, and sleeps. */
void ac_projection_runner_repair(struct ac_projection_runner *runner);

/* ---- rebuild.c; for a builder ---- */
/* Takes the builder's next step towards replacing the live view: make the new tables crash-safe,
 * pause the live runner, swap. Call it when the builder is at or near the feed's end. */
void ac_projection_runner_build_step(struct ac_projection_runner *runner);
/* `runner` is a builder: a runner that builds a new generation of the view. Resumes the runner of
 * the live generation if this builder has paused it. Call it when the build or the builder's thread
 * ends. */
void ac_projection_runner_build_end(struct ac_projection_runner *runner);

/* ---- rebuild.c; for a live runner ---- */
/* Frees the builder if it has ended, and records the outcome of the rebuild in the status. */
void ac_projection_runner_reap(struct ac_projection_runner *runner);
/* Makes this instance the view's only writer, by a setting that tells the other instances to give
 * up their shards. Returns RT_E_AGAIN if they have not done so yet; call it again then.
 * ac_projection_runner_include undoes it. */
rt_err ac_projection_runner_exclude(struct ac_projection_runner *runner, struct rt_errinfo *info);
void ac_projection_runner_include(struct ac_projection_runner *runner);

#endif
