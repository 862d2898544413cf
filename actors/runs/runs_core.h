/*
 * runs_core.h - private declarations of actors/runs/.
 *
 *   runs.c        life cycle, the dispatch of calls, and the loop
 *   manager.c     a process manager on this thread: its registration, and which worker gets a run
 *   sessions.c    the calls Open, Poll and Send
 *   partition.c   a process manager in one shard: its runs in memory, and the order within an entity
 *   triggers.c, stored_runs.c   fill a partition from events, and from rows
 *   run.c         the states of a run; endings.c ends it
 *   ops.c         operations, and the order of their outcomes
 *   replay.c      matches a worker's operations against the journal, and delivers outcomes
 *   commands.c, steps.c, waits.c   carry out the operations
 *   permits.c     borrows the permits of limits; lenders.c lends them
 *   watches.c     tells runs in any shard of the events that they wait for in this one
 *   rows.c        writes runs and checkpoints to the log
 *   loads.c       reads rows and records, one job at a time for each shard
 *   modules.c     stands in for a worker of the node's C modules; module_status.c reports on them
 *   adoption.c    copies the journal of an event that was begun before the feature `runs`
 *   redo.c        sends commands again that a recovery has lost
 *   asks.c, lists.c, status.c, describe.c   the calls of clients and operators
 *
 * Nothing here chains callbacks. An input changes state and wakes a run or the loop, which then does
 * whatever that state allows.
 *
 * Fields that end in _ms hold the cluster's time if they are in a row, and otherwise the thread's
 * monotonic time.
 */
#ifndef ACTORS_RUNS_RUNS_CORE_H
#define ACTORS_RUNS_RUNS_CORE_H

#include "actors/access/permissions.h"
#include "actors/contract/consumer_table.h"
#include "actors/contract/progress.h"
#include "actors/process/entry.h"
#include "actors/process/job.h"
#include "actors/process/readers.h"
#include "actors/process/request.h"
#include "actors/runs/runs.h"
#include "actors/runs/table.h"
#include "persistence/timer_rows.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/runs.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/random.h"

#define AC_RUN_STALL_MS    5000u  /* an operation that has failed for so long is reported */
#define AC_RUN_EVICT_MS    10000u /* a run that waits for longer leaves its worker */
#define AC_RUN_HOLDER_MS   10000u /* the least time for which an unheard worker keeps its attempts */
#define AC_RUN_KEEP_MS     (UINT64_C(24) * 60 * 60 * 1000)
#define AC_SESSION_RUNS    2048u
#define AC_SESSIONS_MAX    128u /* of one process manager */
#define AC_PERMIT_LEASE_MS 5000u
#define AC_WINDOW_RUNS     1024u          /* after the checkpoint of one shard */
#define AC_PAGE_RUNS       256u           /* that one load reads */
#define AC_OUTCOME_MAX     (512u * 1024u) /* so that the row of an operation fits into a record */
#define AC_RUN_TEXT        1000u
#define AC_RUN_PASSED_MAX  10000u /* offsets of other events after which a checkpoint is written */
#define AC_RUN_LOSSES_MAX  3u     /* a run halts when so many workers in a row have died with it */
#define AC_WATCH_FILTER    64u    /* bytes */

#define AC_OP(name)      TROUPE__RUNS__TO_NODE_KIND__TO_NODE_##name
#define AC_TELL(name)    TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_##name
#define AC_OUTCOME(name) TROUPE__RUNS__OUTCOME__OUTCOME_##name
#define AC_ENDING(name)  TROUPE__RUNS__ENDING__ENDING_##name
#define AC_STATE(name)   TROUPE__ROWS__STATE__STATE_##name

enum ac_op_flag { /* ToNode.flags */
	AC_FLAG_JSON = 1,
	AC_FLAG_FOREIGN = 2,
	AC_FLAG_STRICT = 4,
	AC_FLAG_SHIELDED = 8,
	AC_FLAG_FINAL = 16,
	AC_FLAG_METADATA = 32,
	AC_FLAG_AFTER = 64
};

enum ac_cancel { /* Head.cancel */
	AC_CANCEL_NONE,
	AC_CANCEL_ASKED,
	AC_CANCEL_TOLD
};

struct ac_adoption;
struct ac_ask;
struct ac_manager;
struct ac_partition;
struct ac_permits;
struct ac_run;
struct ac_run_session;
struct ac_run_shard;
TAILQ_HEAD(ac_run_list, ac_run);

struct ac_op {
	Troupe__Rows__Op row; /* type, id, name and entry are in `bytes`; it owns the rest */
	struct ac_run *run;
	struct rt_bytes packed; /* the row as it is in the head; empty if it has changed since */
	bool is_changed;
	/* The operation may start, or its outcome be reported as final, once this offset is committed.
	 * UINT64_MAX until its row is written. */
	uint64_t gate;
	struct ac_request *request;
	uint32_t failures; /* of `request`, in a row */
	uint64_t sent_ms, retry_ms, failing_ms;
	bool has_warned;
	/* Of a command: the cluster's time since which it may have taken effect unnoticed, or 0. */
	uint64_t doubt_ms;
	bool is_remembered; /* its target has just confirmed that it would recognize a repeat */

	/* These belong to the execution in the worker. */
	bool claimed, delivered, attempted;
	bool overdue; /* the replay has stopped waiting for this foreign operation */
	uint32_t number;
	Troupe__Journal__Entry *entry; /* of a command, once it has been compared */
	Troupe__Journal__Entry
		*similar; /* of the command that has claimed it without being equal */
	char *note;       /* what it waits for, or why its request has failed; not stored */

	/* Of a step. */
	Troupe__Runs__StepOptions *options; /* NULL if it has none */
	uint64_t forgets;           /* the worker that has yet to forget the attempt, or 0 */
	struct ac_permits *permits; /* set while it has or wants a permit */
	TAILQ_ENTRY(ac_op) in_permits;
	bool has_permit;

	/* Of a wait. */
	bool wants_watch; /* the history has no such event */
	bool has_watch;   /* the watch of this round is stored */
	bool reread;      /* the entity has changed during the read in flight */
	bool is_last;     /* the read in flight began after the deadline */
	uint8_t bytes[];
};

/* An entity with runs in memory, or with a backlog row. */
struct ac_run_entity {
	struct ac_link link;
	struct ac_partition *partition;
	TAILQ_ENTRY(ac_run_entity) in_partition, in_changed, in_hungry;
	struct ac_run_list
		holders;      /* the runs that hold back later ones, in the order of the log */
	uint32_t runs;        /* in memory */
	uint32_t queued_rows; /* those of them whose row is in the queue of queued runs */
	/* With `backlog`, queued runs after the place `loaded` may be only on disk. */
	bool backlog;
	uint64_t loaded;
	bool has_row, is_changed, is_hungry;
	bool has_redo; /* one of its runs came into memory with Head.redo */
	struct rt_bytes pid;
	uint8_t bytes[];
};

/* An operation of the execution in the worker, by its number. */
struct ac_claim {
	struct ac_op *op;
	bool is_held; /* `op` is not in the journal yet, and belongs to the claim */
	bool is_cancelled;
	uint64_t held_ms; /* since when it has been in conflict with the journal; or 0 */
};

struct ac_run {
	struct ac_link link, by_ticket;
	struct ac_partition *partition; /* NULL if the run was read only to be listed */
	struct ac_run_entity *entity;
	uint64_t offset;
	uint32_t index;
	Troupe__Rows__Head head; /* owns event, error and result; has no `ops` */
	struct ac_op **ops;
	uint32_t op_count, op_cap;
	uint32_t commands, steps, next_slot;
	bool is_damaged; /* the row of an operation is missing */
	struct rt_bytes
		page; /* the trigger as an EventPage; empty if it is not needed or is gone */
	struct pr_event trigger; /* points into `page` */
	size_t bytes;

	TAILQ_ENTRY(ac_run)
	in_partition, in_window, in_entity, in_due, in_dirty, in_ready, in_committing, in_retiring,
		in_session;
	bool is_in_window, is_holder, is_due, is_dirty, is_ready, is_committing, is_retiring;
	struct rt_timer timer;
	uint64_t next_ms; /* while the run advances: when it has to do so again */
	uint64_t read_ms; /* when it came into memory, or first to a worker */

	enum ac_run_queue stored; /* where its row is */
	uint64_t stored_due_ms;
	uint64_t write_ms; /* while it is dirty: until when its row may wait for the function */
	uint64_t written,
		awaited; /* offsets of its last record, and of the one that it waits for */
	uint32_t apart;  /* the operations below this index have rows of their own */
	uint32_t last_order;
	bool is_spilled; /* it was queued, and may leave the memory */

	bool needs_function; /* the function has something to do */
	bool is_finishing;   /* the function has returned, and commands are undecided */
	bool newest_only;    /* an older release has ignored the event */
	bool has_no_handler; /* it has ended without a worker */
	bool goes_to_owner;  /* the next replay is not for an older release */
	bool is_unserved;    /* it was read only to be listed, is due, and has no worker */
	bool is_adopted;     /* "$journal" has been read */
	uint32_t halts;
	uint64_t keep_ms;   /* as the worker's END asks */
	uint64_t retry_ms;  /* after a halt */
	uint64_t holder_ms; /* until when a worker without a session keeps the attempts; or 0 */
	struct ac_adoption *adoption;

	/* The execution in a worker. */
	struct ac_run_session *session;
	uint64_t ticket;
	struct ac_job *job; /* of a module's function, once that has sent a command */
	struct ac_claim *claims;
	uint32_t claim_count, claim_cap;
	uint32_t unclaimed, held, sent;
	bool is_idle, is_strict; /* the function has seen all `sent` outcomes, and waits */
	uint64_t grace_ms;    /* since when the replay has waited for a foreign operation; or 0 */
	uint64_t moved_ms;    /* when the function last got an outcome, or sent a message */
	char *retrying;       /* what a relayed worker says that it retries, or NULL */
	uint64_t retrying_ms; /* since when */
};

/* Orders the runs of a shard. */
static inline uint64_t ac_run_place(const struct ac_run *run)
{
	return ps_ticket(run->offset, run->index);
}

enum ac_partition_state {
	AC_PARTITION_NEW,
	AC_PARTITION_LOADING, /* it has its checkpoint, and reads the open runs */
	AC_PARTITION_RUNNING
};

/* One process manager in one shard that the thread leads. */
struct ac_partition {
	struct ac_manager *manager;
	struct ac_run_shard *shard;
	TAILQ_ENTRY(ac_partition) in_shard;
	enum ac_partition_state state;
	Troupe__Rows__Checkpoint checkpoint;
	bool has_checkpoint, is_changed;
	uint64_t durable;  /* the last checkpoint that is known to be committed */
	uint64_t followed; /* the offset in process/NAME, if that was ahead of the checkpoint */
	uint64_t written;  /* offset of the last record */
	uint64_t settled;  /* offset of the last record that a Status has asked for */
	uint64_t read;     /* each trigger up to this offset has a run, or has ended */
	uint64_t flush_ms; /* when the dirty runs are written; UINT64_MAX if there are none */
	/* No row of a queue lies before its front, unless its run is in memory. */
	struct ps_due fronts[AC_RUN_QUEUE_ENDED + 1];

	struct ac_run_list runs;   /* all that are in memory */
	struct ac_run_list window; /* those after the checkpoint, in the order of the log */
	struct ac_run_list dirty, ready, committing, retiring;
	uint32_t window_count, ready_count, backlogs;
	TAILQ_HEAD(, ac_run_entity) entities, changed, hungry;
	struct pr_shard_offset *causes; /* of the outcomes that are not written yet */
	uint32_t cause_count, cause_cap;
};

/* Which events a worker follows and may read, and in which encoding. */
struct ac_run_selection {
	Troupe__Consumers__Join *join; /* has only types, tag and json; NULL selects nothing */
	struct rt_bytes permissions;
};

/* A process manager of one of the node's C modules, on this thread. */
struct ac_module {
	struct ac_jobs jobs;
	struct ac_manager *manager;   /* NULL until the feature `runs` is on */
	Troupe__Consumers__Join join; /* points into the module */
	struct ac_projection_page page;
	uint64_t refused;
};

/* One process manager on this thread. */
struct ac_manager {
	struct ac_runs *runs;
	struct ac_module *module; /* NULL if it runs in workers */
	TAILQ_ENTRY(ac_manager) in_runs;
	char name[AC_PROCESS_NAME_MAX + 1];
	uint32_t key;
	struct ac_partition **partitions; /* by shard; NULL where the thread does not lead */

	Troupe__Consumer__Registration *registration; /* NULL if the registry has none */
	Troupe__Process__Progress *progress;          /* NULL until all three have been read */
	Troupe__Consumer__Finished **finished;        /* by shard; NULL until it has been read */
	struct ac_request *request;
	/* A refresh reads the registration, and then the progress. These count the refreshes. */
	uint64_t begun, refreshed, wanted;
	uint64_t registry_ms, progress_ms; /* when each is read again */
	struct ac_run_selection selection;

	TAILQ_HEAD(, ac_run_session) sessions;
	uint32_t session_count;
	struct ac_run_session *owners[AC_SESSIONS_MAX]; /* they divide the shards */
	uint32_t owner_count;
	bool is_stale; /* the owners have to be chosen again */
	bool was_read_only;

	uint64_t created_ms, used_ms;
	uint64_t logged_ms; /* limits the lines about halts */
	uint32_t run_count, window_count, adoptions;
	size_t bytes;
	uint64_t done, commands;
	char *error, *problem;
};

struct ac_run_session {
	struct ac_manager *manager;
	TAILQ_ENTRY(ac_run_session) in_manager;
	uint64_t id, worker;
	Troupe__Consumers__Join *join;
	struct rt_bytes by, permissions;
	uint32_t release;
	bool is_relayed, is_leaving, has_new_shards;
	struct ac_readers readers;
	char *warning;

	struct ac_run_list runs;
	uint32_t run_count;
	uint32_t starts;      /* in the next Work */
	struct pr_buffer out; /* messages for the next Work */
	struct rt_bytes work; /* the last Work, kept until a Poll confirms it */
	uint64_t number, received;
	struct ac_call *poll;
	uint64_t poll_until_ms, heard_ms;
};

/* ---- loads.c ---- */

/* The rows of a run, or a backlog row, as they were read. */
struct ac_found {
	struct ac_found *next;
	struct rt_bytes entity;
	struct ac_run_name name;
	enum ac_run_queue queue;
	uint64_t due_ms, ticket;
	Troupe__Rows__Head *head; /* NULL for a backlog */
	Troupe__Rows__Op **ops;   /* from rows of their own, by index; some may be NULL */
	uint32_t op_count;
	struct rt_bytes page; /* the trigger */
};

struct ac_run_load;
/* One kind of read. `prepare` and `finish` run on the shard's thread, and `work` on a reader thread,
 * where it may use only the load. */
struct ac_load_kind {
	/* Returns false if the shard needs no such read now. */
	bool (*prepare)(struct ac_run_shard *shard, struct ac_run_load *load);
	rt_err (*work)(struct ac_run_load *load);
	void (*finish)(struct ac_run_shard *shard, struct ac_run_load *load);
};

/* No run of the shard leaves the memory while a load exists, and the load waits until the index has the
 * rows of all runs that have left. So a row whose run is not in memory is current. */
struct ac_run_load {
	struct ps_job job; /* must be first */
	const struct ac_load_kind *kind;
	struct ac_run_shard *shard;
	uint32_t index, epoch;
	uint64_t indexed; /* the load waits until the index has this offset */
	bool is_running;
	struct ps_store *store;
	struct ac_codec codec;
	struct rt_arena arena;
	ProtobufCAllocator allocator;
	rt_err err;
	struct rt_errinfo info;

	void *owner, *request; /* for the kind; `request` is in the arena */
	struct ac_ask
		*ask; /* the call that the load is for; NULL if there is none, or it has ended */
	struct rt_bytes process;
	bool json, wants_triggers, is_unbounded;
	uint32_t most;

	struct ac_found *found, **found_end;
	uint32_t count;
	size_t bytes;
	bool more;
	struct ps_due next; /* after ac_load_queue: the first row that was left, or AC_QUEUE_END */
};

#define AC_QUEUE_END ((struct ps_due){UINT64_MAX, UINT64_MAX})

/* ---- watches.c ---- */
struct ac_watches {
	bool is_loaded, is_used; /* `is_used`: there may be watches */
	bool has_new;            /* a call Watch waits to be written */
	bool lowered;            /* `front` has moved back during a load */
	uint8_t filter[AC_WATCH_FILTER];
	uint64_t matched, saved; /* Watched.offset, now and in the row */
	uint64_t hit;            /* the last committed record that passes the filter */
	uint64_t written;
	char cursor[PS_TIMER_NAME_MAX + 1]; /* the last watch that record `matched` + 1 has woken */
	struct ps_due front;
	struct ac_wakes *wakes; /* the Wake calls that are not confirmed yet, or NULL */
};

struct ac_run_shard {
	struct ac_runs *runs;
	struct ac_shard *shard;
	uint32_t index;
	uint32_t rank; /* among the shards that the thread leads */
	bool is_led, is_awake;
	TAILQ_ENTRY(ac_run_shard) in_led, in_awake;
	uint32_t epoch; /* changes when runs are dropped, which makes a load useless */
	uint64_t led_ms;
	TAILQ_HEAD(, ac_partition) partitions;
	TAILQ_HEAD(ac_ask_list, ac_ask) asks, loading_asks, due_asks;

	uint64_t freed; /* the runs that have left the memory have no rows after this offset */
	struct ac_run_load *load;
	uint32_t turn; /* the kind of load that is tried first */
	uint64_t load_retry_ms;
	char *problem; /* why the last load failed, or NULL */
	struct ps_barrier barrier;
	bool is_barred;

	struct ac_watches watches;
	LIST_HEAD(, ac_lender) lenders;
};

struct ac_runs {
	struct ac_runs_options options;
	const struct ac_runs_port *port;
	struct ac_host *host; /* NULL until the thread has led a shard */
	uint64_t id;
	struct rt_random random;
	bool is_stopped, is_posted, is_ticking;
	struct rt_post post;
	struct rt_timer tick;
	int64_t lead_ms; /* the cluster's time minus the monotonic time, when last looked at */

	struct ac_request_port requests; /* queues its calls in `outgoing` */
	struct ac_calls outgoing;

	struct ac_run_shard **shards; /* by index; NULL if the thread has never led it */
	TAILQ_HEAD(, ac_run_shard) led, awake;
	TAILQ_HEAD(, ac_manager) managers;
	uint32_t led_count, manager_count, ask_count;
	struct ac_module *modules;
	uint32_t module_count;
	struct ac_run_list due;
	struct ac_table by_offset, by_ticket, entities, asks, permits, lenders;
	LIST_HEAD(, ac_permits) all_permits;
	uint64_t tickets, borrows;

	struct pr_buffer record; /* the rows of the record that is being built */
	uint32_t record_rows;
	struct pr_shard_offsets record_causes;
	struct pr_buffer scratch;
	struct ac_codec codec;
	struct ac_run_load *spare;
	struct rt_arena arena; /* for the message that is being handled */
};

/* A call that has no response yet. */
struct ac_ask {
	struct ac_link link;
	struct ac_run_shard *shard;
	TAILQ_ENTRY(ac_ask) in_shard, in_loading, in_due;
	struct ac_call *call;
	/* Returns false while the call has to wait. It runs again when `is_due`, and at each tick. */
	bool (*handle)(struct ac_ask *ask);
	void *message;
	struct ac_manager *manager; /* NULL if the call names none */
	uint64_t offset;            /* the runs at this offset stay in memory; or 0 */
	uint64_t until_ms, refresh;
	const struct ac_load_kind *load; /* the read that it waits for, or NULL */
	uint32_t loaded;                 /* the shard's epoch plus 1 when its read was done; or 0 */
	uint32_t stage;
	bool is_due, is_done, waits_for_commit;
	uint64_t trigger_ms; /* the time of the record at `offset`, once that has been read */
};

static inline uint64_t ac_runs_now_ms(const struct ac_runs *runs)
{
	return rt_thread_now_ms(runs->options.thread);
}

static inline const struct ac_time *ac_runs_time(const struct ac_runs *runs)
{
	return ac_host_time(runs->host);
}

static inline struct ac_runs *ac_run_engine(const struct ac_run *run)
{
	return run->partition->manager->runs;
}

static inline struct rt_bytes ac_bytes(ProtobufCBinaryData data)
{
	return rt_bytes_of(data.data, data.len);
}

static inline ProtobufCBinaryData ac_binary(struct rt_bytes bytes)
{
	return (ProtobufCBinaryData){bytes.size, (uint8_t *)(uintptr_t)bytes.data};
}

static inline uint64_t ac_offset_hash(const void *owner, uint32_t shard, uint64_t offset)
{
	return rt_hash_mix(rt_hash_mix(offset) + ((const struct ac_manager *)owner)->key +
			   ((uint64_t)shard << 32));
}

static inline bool ac_run_has_ended(const struct ac_run *run)
{
	return run->head.state == AC_STATE(ENDED);
}

static inline bool ac_op_is_pending(const struct ac_op *op)
{
	return op->row.outcome == AC_OUTCOME(NONE) && op->row.kind != AC_OP(PATCH);
}

/* Returns true if the operation's row, and all outcomes before it, are committed. */
static inline bool ac_op_is_durable(const struct ac_op *op)
{
	return op->gate <= op->run->partition->shard->shard->committed;
}

/* ---- runs.c ---- */
void ac_runs_wake(struct ac_runs *runs);
void ac_run_shard_wake(struct ac_run_shard *shard);
/* Returns the longest prefix of at most AC_RUN_TEXT bytes that may go into a protobuf string. */
struct rt_bytes ac_runs_text(struct rt_bytes value);
struct rt_bytes ac_runs_valid_text(struct rt_bytes value, size_t most);
/* Replaces an owned string, which may be NULL or protobuf's empty string. An empty value leaves that
 * empty string. */
void ac_runs_keep_string(char **text, struct rt_bytes value);
void ac_runs_keep_text(char **text, struct rt_bytes value); /* keeps ac_runs_text of the value */
void ac_runs_keep_bytes(ProtobufCBinaryData *data, struct rt_bytes value);
/* Returns true if one of the lines is a permission with this verb that covers the entity and, for
 * commands, all their names. No lines allow everything. */
bool ac_runs_may(struct rt_bytes permissions, enum ac_verb verb, struct rt_bytes entity);
/* Sends a call to the runs of a shard. */
void ac_runs_request(struct ac_runs *runs, struct ac_request **slot, uint32_t shard,
	const ProtobufCMessage *message, ac_request_done *done, void *owner);

/* ---- manager.c ---- */
/* Returns the process manager, and creates it if necessary. Returns NULL, with the call failed, if the
 * name is invalid or there are too many. */
struct ac_manager *ac_manager_get(struct ac_runs *runs, const char *name, struct ac_call *call);
struct ac_manager *ac_manager_new(struct ac_runs *runs, const char *name);
struct ac_manager *ac_manager_find(const struct ac_runs *runs, struct rt_bytes name);
void ac_manager_free(struct ac_manager *manager);
/* Starts a refresh, and returns the value that `refreshed` has after it. */
uint64_t ac_manager_refresh(struct ac_manager *manager);
void ac_manager_run(struct ac_manager *manager);
/* Frees a process manager that is not registered and that nothing has used for a while. */
void ac_manager_tick(struct ac_manager *manager);
/* Wakes all runs in memory. With `retries`, halted ones are replayed at once. */
void ac_manager_wake_runs(struct ac_manager *manager, bool retries);
/* Returns true if new runs may start. */
bool ac_manager_is_active(const struct ac_manager *manager);
bool ac_manager_is_full(const struct ac_manager *manager);
bool ac_manager_is_json(const struct ac_manager *manager);
/* Returns true if session `a` runs a newer release than session `b`. */
bool ac_run_session_is_newer(const struct ac_run_session *a, const struct ac_run_session *b);
/* Returns the worker that gets the shard's new runs, or NULL. */
struct ac_run_session *ac_manager_owner(
	const struct ac_manager *manager, const struct ac_run_shard *shard);
/* Returns the worker of an older release that is to try a run after this many halts, or NULL. */
struct ac_run_session *ac_manager_older(const struct ac_manager *manager, uint32_t failures);
struct ac_run_session *ac_manager_session(const struct ac_manager *manager, uint64_t worker);
bool ac_run_selection_has(const struct ac_run_selection *selection, const struct ps_record *record);

/* ---- sessions.c ---- */
bool ac_run_session_open(struct ac_ask *ask);
/* Takes the Join. `in` has the worker's token and permissions. */
struct ac_run_session *ac_run_session_new(struct ac_manager *manager,
	const Troupe__Runs__Open *open, Troupe__Consumers__Join *join, const struct pr_call *in);
/* Returns the session's run with this ticket, or NULL if that execution is over. */
struct ac_run *ac_run_session_run(const struct ac_run_session *session, uint64_t ticket);
void ac_run_session_take(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Wakes the shards whose runs wait for a session to have capacity. */
void ac_run_sessions_wake_ready(const struct ac_manager *manager);
void ac_run_session_poll(struct ac_run_shard *shard, struct ac_call *call);
void ac_run_session_send(struct ac_run_shard *shard, struct ac_call *call);
enum ac_run_session_end {
	AC_SESSION_LEFT,    /* no attempt is running */
	AC_SESSION_DROPPED, /* the worker may go on with another session */
	AC_SESSION_LOST
};
void ac_run_session_end(struct ac_run_session *session, enum ac_run_session_end how);
void ac_run_session_tell(struct ac_run_session *session, const Troupe__Runs__ToWorker *message);
bool ac_run_session_has_capacity(const struct ac_run_session *session);
/* Ends the sessions whose lease has expired, and responds to polls. */
void ac_run_sessions_serve(struct ac_manager *manager);

/* ---- partition.c, triggers.c, stored_runs.c ---- */
struct ac_run_entity *ac_run_entity_get(struct ac_partition *partition, struct rt_bytes pid);
void ac_run_entity_set_backlog(struct ac_run_entity *entity, bool backlog, uint64_t loaded);
void ac_run_entity_go_on(struct ac_run_entity *entity);
void ac_partition_insert(struct ac_partition *partition, struct ac_run *run, struct rt_bytes pid);
void ac_partition_new(struct ac_manager *manager, struct ac_run_shard *shard);
/* Drops all that is in memory. What is not written yet is lost, as it is in a crash. */
void ac_partition_free(struct ac_partition *partition);
void ac_partition_run(struct ac_partition *partition);
void ac_partition_record(
	struct ac_partition *partition, uint64_t offset, const struct ps_record *record);
/* Goes on from the position in process/NAME, if that is ahead. */
void ac_partition_follow_progress(struct ac_partition *partition);
/* Returns the next run in memory at this offset after `after`, which may be NULL. */
struct ac_run *ac_partition_find(
	const struct ac_partition *partition, uint64_t offset, const struct ac_run *after);
struct ac_run *ac_partition_find_at(
	const struct ac_partition *partition, uint64_t offset, uint32_t index);
/* Returns the run of these rows, and brings it into memory if it is not there. */
struct ac_run *ac_partition_take(struct ac_partition *partition, const struct ac_found *found);
/* Lets the entity's later runs start. */
void ac_partition_release(struct ac_run *run);
void ac_run_entity_changed(struct ac_run_entity *entity);
void ac_run_entity_tidy(struct ac_run_entity *entity);
/* Takes the runs out of memory that have nothing to do but are only rows. */
void ac_partition_retire(struct ac_partition *partition);
/* Returns true if the partition is about to read the events up to this offset. */
bool ac_partition_is_reading(const struct ac_partition *partition, uint64_t offset);
/* Returns the shortest time for which the partition has kept an ended run. */
uint64_t ac_partition_keep_ms(const struct ac_partition *partition);
/* Returns the offset up to which all runs have ended or are released. */
uint64_t ac_partition_reached(const struct ac_partition *partition);
extern const struct ac_load_kind ac_load_start, ac_load_events, ac_load_due, ac_load_backlog;

/* ---- run.c, endings.c ---- */
void ac_run_unready(struct ac_run *run);
void ac_run_free_ops(struct ac_run *run);
void ac_run_back_off(struct ac_run *run);
struct ac_run *ac_run_new(uint64_t offset, uint32_t index, struct rt_bytes page);
struct ac_run *ac_run_restore(const struct ac_found *found);
void ac_run_free(struct ac_run *run);
void ac_run_wake(struct ac_run *run);
void ac_run_advance(struct ac_run *run);
/* While the run advances: return true if the time has come, and otherwise make it advance again then. */
bool ac_run_is_time(struct ac_run *run, uint64_t cluster_ms);
bool ac_run_is_after(struct ac_run *run, uint64_t monotonic_ms);
void ac_run_add_bytes(struct ac_run *run, size_t bytes);
/* Gives the run to a worker, unless the worker cannot take it, in which case the run halts. */
void ac_run_start(struct ac_run *run, struct ac_run_session *session);
/* Ends the execution in the worker, without telling the worker. */
void ac_run_detach(struct ac_run *run);
/* Ends the execution in the worker, if there is one, and tells the worker. */
void ac_run_evict(struct ac_run *run, const char *error);
/* Ends a halt, because a replay has got past it. */
void ac_run_recover(struct ac_run *run);
void ac_run_halt(struct ac_run *run, bool differs, const char *format, ...) RT_PRINTF(3, 4);
void ac_run_note_error(struct ac_run *run, struct rt_bytes error);
/* Takes the worker's END. */
void ac_run_finish(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Ends the run now, whatever it is doing. */
void ac_run_end(struct ac_run *run, Troupe__Runs__Ending ending);
void ac_run_skip(struct ac_run *run);
/* Returns the queue that the run's row belongs in, and its due time there. */
enum ac_run_queue ac_run_queue_of(const struct ac_run *run, uint64_t *out_due_ms);
/* Returns true if, for AC_RUN_STALL_MS, an operation has been failing, or the function has hung outside
 * all operations. */
bool ac_run_is_retrying(const struct ac_run *run);

/* ---- ops.c ---- */
struct ac_op *ac_op_new(const Troupe__Rows__Op *row);
void ac_op_free(struct ac_op *op);
/* Copies the payload, metadata, traceparent and `by`. */
void ac_op_set_content(struct ac_op *op, const Troupe__Rows__Op *row);
/* Once the outcome is committed, tells the worker or the shard that still has a part of the operation. */
void ac_op_clean_up(struct ac_op *op);
/* Appends the operation to the journal in memory. */
void ac_op_append(struct ac_run *run, struct ac_op *op);
/* Notes that the row has changed. With `gates`, it is written at once, and the operation waits for
 * the commit. */
void ac_op_changed(struct ac_op *op, bool gates);
/* Gives a pending operation its outcome, and stops what it was doing. */
void ac_op_settle(struct ac_op *op, Troupe__Runs__Outcome outcome);
/* Notes a failure of op->request, and sets the time of its retry. */
void ac_op_failed(struct ac_op *op, const struct ac_call *call);
/* Returns false, having noted a failure, if an event or a reply is too large to be an outcome. */
bool ac_op_can_keep(struct ac_op *op, struct rt_bytes outcome);
/* Does what is due for all operations of the run. */
void ac_ops_run(struct ac_run *run);
const Troupe__Journal__Entry *ac_op_entry(struct ac_op *op);
/* Describes the operation for a message, and how it differs from `other`, which may be NULL. */
void ac_op_describe(struct ac_op *op, struct ac_op *other, char out[AC_ENTRY_TEXT]);

/* ---- replay.c ---- */
/* Takes an operation of the worker. */
void ac_replay_claim(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Returns the journal's operation with this number in the worker, or NULL. */
struct ac_op *ac_replay_op(const struct ac_run *run, uint32_t number);
void ac_replay_cancel(struct ac_run *run, uint32_t number);
/* Admit the held operations or halt the run, and deliver outcomes. */
void ac_replay_admit(struct ac_run *run);
void ac_replay_deliver(struct ac_run *run);
/* Halts the run, and returns false, if it ends without an operation that it has replaced. */
bool ac_replay_may_end(struct ac_run *run);
/* Limits an operator's Continue to the differences so far, because the run may outlive further deploys. */
void ac_replay_end_continue(struct ac_run *run);
void ac_replay_reset(struct ac_run *run);

/* ---- commands.c, steps.c, waits.c ---- */
#define AC_RUN_COMMAND_ID 16u
#define AC_RUN_STEP_KEY   32u
void ac_command_id(const struct ac_run *run, uint32_t slot, uint8_t out[AC_RUN_COMMAND_ID]);
void ac_command_run(struct ac_op *op);
void ac_command_send(struct ac_op *op, ac_request_done *done);
/* Copies a final response into the row, apart from its outcome. */
void ac_command_take_response(struct ac_op *op, const struct pr_answer *out);
bool ac_ask_remembers(struct ac_ask *ask);
void ac_step_run(struct ac_op *op);
/* Takes the worker's ATTEMPTED. */
void ac_step_attempted(struct ac_op *op, const Troupe__Runs__ToNode *message);
void ac_step_fail(struct ac_op *op, struct rt_bytes error, bool is_final);
bool ac_step_is_bounded(const struct ac_op *op); /* by tries or a timeout */
/* Takes the options with which a replay has repeated a step. */
void ac_step_take_options(struct ac_op *op, struct ac_op *now);
/* Tells the worker that has had an attempt to abort and forget it. */
void ac_step_forget(struct ac_op *op);
void ac_wait_run(struct ac_op *op);
/* Asks the entity's shard to remove the watch. If that is lost, the watch expires. */
void ac_wait_unwatch(struct ac_op *op);
bool ac_wait_wake(struct ac_ask *ask);
/* Returns true if the name is one of a wait's names. */
bool ac_wait_names_have(const char *names, struct rt_bytes name);

/* ---- permits.c, lenders.c ---- */
/* Returns true if the step may start an attempt. Otherwise its run is woken when it may. */
bool ac_permit_take(struct ac_op *op);
/* Counts an attempt that an earlier leader has started. */
void ac_permit_assume(struct ac_op *op);
/* With `lingers`, the attempt may still be running, so the permit stays taken for a lease. */
void ac_permit_return(struct ac_op *op, bool lingers);
void ac_permits_stop(struct ac_runs *runs);
/* Returns why the limit is invalid, or NULL. */
const char *ac_limit_defect(const Troupe__Runs__Limit *limit);
uint64_t ac_limit_hash(const Troupe__Runs__Limit *limit);
bool ac_limit_is_same(const Troupe__Runs__Limit *a, const Troupe__Runs__Limit *b);
void ac_lender_borrow(struct ac_run_shard *shard, struct ac_call *call);
void ac_lenders_leave(struct ac_run_shard *shard);

/* ---- watches.c ---- */
/* Returns false, with the call failed, if the watch is malformed. */
bool ac_watch_check(
	const Troupe__Runs__Watch *watch, const struct ac_runs *runs, struct ac_call *call);
bool ac_watches_store(struct ac_ask *ask);
void ac_watches_record(struct ac_run_shard *shard, uint64_t offset, const struct ps_record *record);
void ac_watches_run(struct ac_run_shard *shard);
bool ac_watches_are_busy(const struct ac_run_shard *shard);
/* Returns why the runs that wait for this shard's events are not woken, or NULL. */
const char *ac_watches_problem(const struct ac_run_shard *shard);
void ac_watches_leave(struct ac_run_shard *shard);
extern const struct ac_load_kind ac_load_watches;

/* ---- rows.c ---- */
/* Notes that the run's row has changed. It is written at once if `is_urgent`, and otherwise soon. */
void ac_run_changed(struct ac_run *run, bool is_urgent);
void ac_partition_flush_in(struct ac_partition *partition, uint64_t after_ms);
/* Notes that the next record rests on a record of another shard. */
void ac_partition_add_cause(struct ac_partition *partition, uint32_t shard, uint64_t offset);
/* Writes the changed runs, and moves the checkpoint. Returns false if nothing may be written now. */
bool ac_partition_flush(struct ac_partition *partition);
/* Does the same, but leaves out the runs whose functions are about to change them again. */
void ac_partition_flush_due(struct ac_partition *partition);
/* Returns true if the checkpoint can pass the first run of the window, and no flush is coming for that. */
bool ac_partition_must_pass(const struct ac_partition *partition);
/* Notes that the record that is being built rests on a record of another shard. */
void ac_run_rows_add_cause(struct ac_run_shard *shard, uint32_t other, uint64_t offset);
/* Returns true if the shard may get about this many bytes of rows now. */
bool ac_run_rows_may_write(struct ac_run_shard *shard, size_t bytes);
/* Adds a row to the record that is being built. A row without a due time is cleared. */
void ac_run_rows_add(struct ac_run_shard *shard, const struct ps_timer *row);
/* Appends that record, unless it is empty, and returns the shard's last offset. */
uint64_t ac_run_rows_write(struct ac_run_shard *shard);

/* ---- loads.c ---- */
void ac_loads_run(struct ac_run_shard *shard);
void ac_loads_leave(struct ac_run_shard *shard);
/* These three allocate in the load's arena. */
void *ac_load_alloc(struct ac_run_load *load, size_t size);
struct rt_bytes ac_load_copy(struct ac_run_load *load, struct rt_bytes bytes);
/* Returns NULL, with load->err set, if the row is malformed. */
void *ac_load_unpack(struct ac_run_load *load, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes what);
/* Makes the load one for this partition's runs. */
void ac_load_set_partition(struct ac_run_load *load, struct ac_partition *partition);
/* The next four run on the reader thread. The first two add to load->found, up to load->most runs. */
rt_err ac_load_queue(
	struct ac_run_load *load, enum ac_run_queue queue, struct ps_due from, uint64_t until_ms);
/* Reads the entity's runs whose names begin with `prefix`, from the name `from` on. If `queue` is not
 * AC_RUN_QUEUE_NONE, reads only runs in that queue. */
rt_err ac_load_entity(struct ac_run_load *load, struct rt_bytes entity, struct rt_bytes prefix,
	struct rt_bytes from, enum ac_run_queue queue);
/* Reads a row of AC_RUNS_PID. *out is NULL if there is none. */
rt_err ac_load_own_row(struct ac_run_load *load, struct rt_bytes name,
	const ProtobufCMessageDescriptor *descriptor, void **out);
/* Returns one event of a record as an EventPage in the arena, or nothing if the record lacks it. */
struct rt_bytes ac_load_page(struct ac_run_load *load, uint64_t offset,
	const struct ps_record *record, uint64_t seq, bool json);

/* ---- modules.c ---- */
void ac_modules_init(struct ac_runs *runs);
void ac_modules_done(struct ac_runs *runs);
struct ac_module *ac_modules_find(const struct ac_runs *runs, const char *name);
/* Gives each module its process manager and its session, once the feature `runs` is on. */
void ac_modules_run(struct ac_runs *runs);
/* Returns what the registry would have for a worker. The caller frees it. */
Troupe__Consumer__Registration *ac_module_registration(const struct ac_module *module);
/* Runs the module's functions for the messages of its session. */
void ac_module_serve(struct ac_run_session *session);
bool ac_module_is_full(const struct ac_module *module);
void ac_module_drop_job(struct ac_run *run);

/* ---- adoption.c ---- */
/* Returns false while the run's journal is being read from "$journal". */
bool ac_adoption_is_done(struct ac_run *run);
void ac_adoption_drop(struct ac_run *run);
/* Takes the table of the events that the old engine has finished beyond its checkpoint. */
void ac_adoption_take_finished(struct ac_manager *manager, const Troupe__Consumer__Table *table);
bool ac_adoption_has_finished(const struct ac_manager *manager, uint32_t shard, uint64_t offset);

/* ---- redo.c ---- */
/* Does what a recovery has left for a run of an entity with `has_redo`. Returns true if it may go on. */
bool ac_redo_is_done(struct ac_run *run);
/* Halt the run, and return false, if a new operation or its end contradicts Head.unjournaled. */
bool ac_redo_admits(struct ac_run *run, struct ac_op *op);
bool ac_redo_may_end(struct ac_run *run);

/* ---- asks.c, lists.c, status.c ---- */
/* Takes the call and its message, and runs `handle` until that returns true. */
void ac_ask_add(struct ac_run_shard *shard, struct ac_call *call, void *message,
	bool (*handle)(struct ac_ask *ask));
void ac_asks_run(struct ac_run_shard *shard);
void ac_asks_wake(struct ac_run_shard *shard);
void ac_asks_leave(struct ac_run_shard *shard);
/* Wakes the calls that wait for this run, and returns true if there are some. */
bool ac_asks_notify(const struct ac_run *run);
void ac_ask_wake(struct ac_ask *ask);
/* Returns true once the call's read is done, and otherwise asks for it. The kind finds the call in
 * load->ask, and its `finish` calls ac_ask_loaded. */
bool ac_ask_is_loaded(struct ac_ask *ask, const struct ac_load_kind *kind);
void ac_ask_loaded(struct ac_ask *ask);
/* Sends the call's response once all that the shard has written is committed. */
void ac_ask_answer_later(struct ac_ask *ask);
/* Returns the running partition that the call's Ask names, or NULL if the call has to wait or, with
 * `is_done`, has failed. */
struct ac_partition *ac_ask_partition(struct ac_ask *ask);
/* Returns false while the runs at the Ask's offset are not all in memory. */
bool ac_ask_has_runs(struct ac_ask *ask, struct ac_partition *partition);
/* Returns false, with the call failed, unless the caller's token covers the entity. */
bool ac_ask_may(struct ac_ask *ask, enum ac_verb verb, struct rt_bytes entity);
bool ac_ask_wait(struct ac_ask *ask);
bool ac_ask_result(struct ac_ask *ask);
bool ac_ask_change(struct ac_ask *ask); /* Cancel, Skip and Continue */
bool ac_ask_list(struct ac_ask *ask);
bool ac_ask_list_at(struct ac_ask *ask); /* Runs with an offset */
bool ac_ask_status(struct ac_ask *ask);
extern const struct ac_load_kind ac_load_asks;
/* Sets the call's response to the runs at the Ask's offset. */
void ac_lists_reply_at(struct ac_ask *ask, struct ac_partition *partition, bool with_results);

/* ---- describe.c ---- */
struct ac_run_view {
	struct rt_bytes process, entity;
	uint32_t shard;
	bool with_operations, with_result;
};
/* Describes a run for operators, in the arena. */
Troupe__Runs__Run *ac_run_describe(
	const struct ac_run *run, const struct ac_run_view *view, struct rt_arena *arena);
/* These two are for a run in memory. */
struct ac_run_view ac_run_view_of(const struct ac_run *run, bool with_operations);
Troupe__Runs__Run *ac_run_describe_own(
	const struct ac_run *run, bool with_operations, struct rt_arena *arena);
const char *ac_run_state(const struct ac_run *run);
bool ac_run_is_stuck(const struct ac_run *run);

#endif
