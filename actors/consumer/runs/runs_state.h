/* runs_state.h - private constants and types of this directory. Include runs_core.h instead. */
#ifndef ACTORS_CONSUMER_RUNS_RUNS_STATE_H
#define ACTORS_CONSUMER_RUNS_RUNS_STATE_H

#include "actors/access/permissions.h"
#include "actors/consumer/feed/request.h"
#include "actors/consumer/process/entry.h"
#include "actors/consumer/process/job.h"
#include "actors/consumer/process/readers.h"
#include "actors/consumer/runs/runs.h"
#include "actors/consumer/runs/table.h"
#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "persistence/index/timer_rows.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/runs.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/random.h"

#define AC_RUN_STALL_MS    5000u  /* an operation that keeps failing this long is reported */
#define AC_RUN_EVICT_MS    10000u /* a run that must wait longer is evicted from its worker */
/* least time before the steps that an unresponsive worker was running are started again */
#define AC_RUN_HOLDER_MS   10000u
#define AC_RUN_KEEP_MS     (UINT64_C(24) * 60 * 60 * 1000)
#define AC_SESSION_RUNS    2048u
#define AC_SESSIONS_MAX    128u /* for each process manager */
#define AC_PERMIT_LEASE_MS 5000u
/* most runs of a process manager for events past its checkpoint in one shard */
#define AC_WINDOW_RUNS     1024u
#define AC_PAGE_RUNS       256u           /* most runs that one load reads */
#define AC_OUTCOME_MAX     (512u * 1024u) /* so that an operation's row fits into a record */
#define AC_RUN_TEXT        1000u
/* the checkpoint is saved after this many records, even if they started no run */
#define AC_RUN_PASSED_MAX  10000u
#define AC_RUN_LOSSES_MAX  3u  /* a run halts after this many worker deaths in a row */
#define AC_WATCH_FILTER    64u /* size in bytes */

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
	/* The operation as it is stored. Its fields type, id, name and entry point into `bytes`;
	 * its other pointers own their memory. */
	Troupe__Rows__Op row;
	struct ac_run *run;
	/* `row` in serialized form, cached for the run's next write; empty if `row` has changed
	 * since. */
	struct rt_bytes packed;
	bool is_changed;
	/* The operation may start, or its outcome be reported as final, once this offset is
	 * committed. It is UINT64_MAX until the row is written. */
	uint64_t gate;
	struct ac_request *request;
	uint32_t failures; /* consecutive failures of `request` */
	uint64_t sent_ms, retry_ms, failing_ms;
	bool has_warned;
	/* For a command: the cluster time of the first send that may have taken effect without a
	 * response, or 0. A repeat is safe only while the target's deduplication window reaches
	 * back that far. */
	uint64_t doubt_ms;
	/* True if the command's target entity has just confirmed that it would recognize a retry by
	 * its command id. */
	bool is_remembered;

	/* These describe the current execution of the run's function. claimed: the function has
	 * requested this operation. delivered: the worker has been sent its outcome. attempted: the
	 * worker has been told to carry it out. */
	bool claimed, delivered, attempted;
	bool overdue; /* the replay has stopped waiting for the function to repeat this operation */
	uint32_t number;
	/* Hashes of the values in a command's payload, for comparing commands; computed on first
	 * use. */
	Troupe__Journal__Entry *entry;
	/* If a replay matched this stored command to a requested command with a different payload:
	 * the requested command's hashes. */
	Troupe__Journal__Entry *similar;
	/* text that says what the operation waits for, or why its call failed; only in memory */
	char *note;

	/* The following fields are for an operation that is a recorded step. */
	Troupe__Runs__StepOptions *options; /* NULL if the step has none */
	/* The worker that must still be told that the step's attempt is over, so that it aborts and
	 * forgets the attempt; 0 if none. */
	uint64_t forgets;
	struct ac_permits *permits; /* set while the step has or wants a permit */
	TAILQ_ENTRY(ac_op) in_permits;
	bool has_permit;

	/* Fields for an operation that waits for an event. */
	bool wants_watch; /* the history lacks the event, so a watch must be stored */
	/* the awaited entity's shard has stored this wait's latest watch, numbered row.round */
	bool has_watch;
	/* the awaited entity has changed while its events were being read, so read them again */
	bool reread;
	/* the read in flight of the entity's history began after the wait's deadline */
	bool is_last;
	uint8_t bytes[];
};

/* An entity whose events have runs in memory, or that has a row which says that runs are queued on
 * disk (a backlog row, see run_rows.h). */
struct ac_run_entity {
	struct ac_link link;
	struct ac_partition *partition;
	TAILQ_ENTRY(ac_run_entity) in_partition, in_changed, in_hungry;
	struct ac_run_list holders; /* runs that block later runs, in log order */
	uint32_t runs;              /* number of the entity's runs in memory */
	/* how many of the runs in memory are also stored in AC_RUN_QUEUE_QUEUED */
	uint32_t queued_rows;
	/* If `backlog` is set, some of the entity's queued runs may be only on disk. The runs whose
	 * events are at or before the log position `loaded` (see ac_run_place) are all in
	 * memory. */
	bool backlog;
	uint64_t loaded;
	/* Among the runs that block this entity's later runs, and that had already started when
	 * they were loaded from disk: the highest log position (ac_run_place). */
	uint64_t begun;
	bool has_row, is_changed, is_hungry;
	/* One of the entity's runs must resend commands that were lost in a cluster recovery
	 * (Head.redo). */
	bool has_redo;
	struct rt_bytes pid;
	uint8_t bytes[];
};

/* An operation that the run's function has requested in its current execution. run->claims is
 * indexed by the number of the request. */
struct ac_claim {
	struct ac_op *op;
	/* True if `op` matched no stored operation, and is not in run->ops yet. This struct then
	 * owns it. */
	bool is_held;
	bool is_cancelled;
	/* when `op` was first found to conflict with one of the run's stored operations; 0 if
	 * never */
	uint64_t held_ms;
};

struct ac_run {
	struct ac_link link, by_ticket;
	struct ac_partition *partition; /* NULL if the run was read only to be listed */
	struct ac_run_entity *entity;
	uint64_t offset;
	uint32_t index;
	/* The run's main stored row. It owns its event, error and result; its `ops` is unused, in
	 * favour of `ops` below. */
	Troupe__Rows__Head head;
	struct ac_op **ops;
	uint32_t op_count, op_cap;
	uint32_t commands, steps, next_slot;
	bool is_damaged; /* the row of an operation is missing */
	/* the triggering event as a serialized EventPage; empty if it is not needed, or was removed
	 * from the log */
	struct rt_bytes page;
	struct pr_event trigger; /* points into `page` */
	size_t bytes;

	TAILQ_ENTRY(ac_run)
	in_partition, in_window, in_entity, in_due, in_dirty, in_ready, in_committing, in_retiring,
		in_session;
	bool is_in_window, is_holder, is_due, is_dirty, is_ready, is_committing, is_retiring;
	struct rt_timer timer;
	uint64_t next_ms; /* during ac_run_advance: when to advance again */
	/* when the run was created or loaded into memory; set again when it first goes to a
	 * worker */
	uint64_t read_ms;

	/* the queue (run_rows.h) under which the run's row was last stored */
	enum ac_run_queue stored;
	uint64_t stored_due_ms;
	/* while the run has unwritten changes: the latest time at which to write them */
	uint64_t write_ms;
	/* Log offsets: of the run's last write, and of the record whose commit it waits for. */
	uint64_t written, awaited;
	/* The operations below this index are stored in rows of their own, and the others inside
	 * the run's main row. */
	uint32_t apart;
	uint32_t last_order;
	/* its stored row says that it is queued behind another run, so it may leave memory */
	bool is_spilled;

	bool needs_function; /* the run cannot go on until a worker executes its function */
	bool is_finishing;   /* the function has returned, but commands may be pending */
	/* an older release ignored the event, so retry the run only on a worker of the newest
	 * release */
	bool newest_only;
	/* the run has ended without going to a worker, as when no handler is declared for its
	 * event */
	bool has_no_handler;
	bool goes_to_owner; /* the next replay must use the newest release */
	bool is_unserved;   /* only in listings: the run is due, but has no worker */
	/* The run's earlier operations were read from the entity type "$journal", where older nodes
	 * recorded them (adoption.c). */
	bool is_adopted;
	uint32_t halts;
	/* How long to keep the run after it has ended, as the worker's END message requests; 0 for
	 * the default. */
	uint64_t keep_ms;
	uint64_t retry_ms; /* when to retry the run after it was halted */
	/* Until when the run waits for a disconnected worker that was running one of its steps,
	 * before that attempt counts as failed; or 0. */
	uint64_t holder_ms;
	struct ac_adoption *adoption;

	/* The current execution of the run's function in a worker. */
	struct ac_run_session *session;
	uint64_t ticket;
	struct ac_job *job; /* set once a module's function has sent a command */
	struct ac_claim *claims;
	uint32_t claim_count, claim_cap;
	uint32_t unclaimed, held, sent;
	/* is_idle: the function has processed all outcomes that were sent to it, and is blocked.
	 * is_strict: the worker guarantees that the function is blocked only on the run's
	 * operations, and not on its own timers or I/O. */
	bool is_idle, is_strict;
	/* Since when the replay has waited for the function to request a stored operation again; or
	 * 0. The replay waits if that operation followed something that the run does not record,
	 * such as a timer of the worker's own. */
	uint64_t grace_ms;
	uint64_t moved_ms; /* when the function last got an outcome, or sent a message */
	/* the operation that a worker with an older package (relay.h) reports it is retrying, or
	 * NULL */
	char *retrying;
	uint64_t retrying_ms; /* since when `retrying` has been set */
};

/* Returns the run's "place": a key that sorts the runs of a shard in log order. */
static inline uint64_t ac_run_place(const struct ac_run *run)
{
	return ps_ticket(run->offset, run->index);
}

enum ac_partition_state {
	AC_PARTITION_NEW,
	AC_PARTITION_LOADING, /* the checkpoint is read, and the open runs are being read */
	AC_PARTITION_RUNNING
};

/* The name under which a module's process manager has last run in a shard. */
struct ac_rename {
	char name[AC_PROCESS_NAME_MAX + 1]; /* "" if it has not been renamed */
	uint32_t first_name, renames;       /* as in the Checkpoint of that name */
};

/* One process manager in one shard that the thread leads. */
struct ac_partition {
	struct ac_manager *manager;
	struct ac_run_shard *shard;
	TAILQ_ENTRY(ac_partition) in_shard;
	enum ac_partition_state state;
	Troupe__Rows__Checkpoint checkpoint;
	bool has_checkpoint, is_changed;
	bool is_placed; /* the checkpoint must be written even if its offset has not changed */
	/* The former name of a C process manager that was renamed. While this is set, it gets no
	 * events from this shard. */
	struct ac_rename copy_of;
	uint64_t durable; /* the last checkpoint that is known to be committed */
	/* The shard's offset as stored in the entity process/NAME, if that was past the checkpoint
	 * and reading skipped ahead to it. */
	uint64_t followed;
	/* offset of the last record that stored this partition's runs or checkpoint */
	uint64_t written;
	/* `written` as of the last flush that a Status call forced; Status waits for its commit */
	uint64_t settled;
	uint64_t read;     /* each triggering event up to this offset has a run, or is done */
	uint64_t flush_ms; /* when to write the dirty runs; UINT64_MAX if there are none */
	/* For each queue in which runs are stored on disk (run_rows.h), the first row that has not
	 * been loaded. Earlier rows belong to runs that are in memory. */
	struct ps_due fronts[AC_RUN_QUEUE_ENDED + 1];

	struct ac_run_list runs;   /* all runs in memory */
	struct ac_run_list window; /* the runs after the checkpoint, in log order */
	struct ac_run_list dirty, ready, committing, retiring;
	uint32_t window_count, ready_count, backlogs;
	TAILQ_HEAD(, ac_run_entity) entities, changed, hungry;
	/* the records that caused the outcomes of operations not yet written; the next record that
	 * is written depends on them */
	struct pr_shard_offset *causes;
	uint32_t cause_count, cause_cap;
};

/* Which events a worker follows and may read, and in which encoding. */
struct ac_run_selection {
	/* a Join in which only the fields types, tag and json are set; NULL selects no events */
	Troupe__Consumers__Join *join;
	struct rt_bytes permissions;
};

/* A process manager of one of the node's C modules, on this thread. */
struct ac_module {
	struct ac_jobs jobs;
	struct ac_manager *manager;   /* NULL until the feature `runs` is on */
	Troupe__Consumers__Join join; /* borrows its strings from the C module */
	struct ac_projection_page page;
	uint64_t refused;
	/* code hash by which a renamed process manager is recognized (ac_module_likeness) */
	uint64_t likeness;
	/* The next fields are used while the module waits for the feature `runs`
	 * (module_wait.c). */
	struct ac_runs *runs;
	struct ac_request *request;
	/* since when the module has waited (Unix time), and when to retry (monotonic time) */
	uint64_t waits_since_ms, retry_ms;
};

/* One process manager on this thread. */
struct ac_manager {
	struct ac_runs *runs;
	struct ac_module *module; /* NULL if the process manager runs in workers */
	TAILQ_ENTRY(ac_manager) in_runs;
	char name[PR_ID_MAX + 1];
	/* the name as stored rows spell it: `name`, or `alias` if `name` is not valid there
	 * (ac_run_process_in_rows) */
	struct rt_bytes in_rows;
	char alias[AC_PROCESS_ALIAS_SIZE];
	uint32_t key;
	struct ac_partition **partitions; /* by shard; NULL for shards not led here */

	/* this process manager's entry in the registry of consumers; NULL if it has no entry */
	Troupe__Consumer__Registration *registration;
	/* The process manager's progress, as the entity process/NAME stores it. It is read last, so
	 * it is NULL until `registration` and `finished` have been read too. */
	Troupe__Process__Progress *progress;
	/* By shard: the events after the checkpoint that a node from before the feature `runs` had
	 * already finished. NULL until read. */
	Troupe__Consumer__Finished **finished;
	struct ac_request *request;
	/* A refresh reads the registration, and then the progress. Refreshes are numbered: these
	 * are the last one that has begun, the last that has finished, and the last that was
	 * requested. */
	uint64_t begun, refreshed, wanted;
	uint64_t registry_ms, progress_ms; /* when to reread `registration`, and when `progress` */
	struct ac_run_selection selection;

	TAILQ_HEAD(, ac_run_session) sessions;
	uint32_t session_count;
	struct ac_run_session *owners[AC_SESSIONS_MAX]; /* the workers that get new runs */
	uint32_t owner_count;
	bool is_stale; /* `owners` is out of date, and must be recomputed from the sessions */
	bool was_read_only;

	uint64_t created_ms, used_ms;
	uint64_t logged_ms; /* when a halted run was last logged; rate-limits those log lines */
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
	/* number of runs that the next Work message tells the worker to start */
	uint32_t starts;
	struct pr_buffer out; /* messages for the next Work */
	/* the last Work message sent, kept until the worker's next Poll confirms its receipt */
	struct rt_bytes work;
	uint64_t number, received;
	struct ac_call *poll;
	uint64_t poll_until_ms, heard_ms;
	uint64_t opened_ms;
	uint64_t
		called_ms; /* when the worker last polled, or called its relay; 0 before any Poll */
};

/* ---- loads.c ---- */

/* One result of a disk read: the stored rows of one run, or a backlog row, which only says that an
 * entity has queued runs on disk. */
struct ac_found {
	struct ac_found *next;
	struct rt_bytes entity;
	struct ac_run_name name;
	enum ac_run_queue queue;
	uint64_t due_ms, ticket;
	Troupe__Rows__Head *head; /* NULL if the row only says that the entity has queued runs */
	Troupe__Rows__Op **ops;   /* operations with their own rows, by index; may have NULLs */
	uint32_t op_count;
	struct rt_bytes page; /* the triggering event, as an EventPage */
};

struct ac_run_load;
/* One kind of disk read. `prepare` and `finish` run on the shard's thread. `work` runs on a reader
 * thread, and may use only `load`. */
struct ac_load_kind {
	/* Sets up `load`. Returns false if the shard needs no read of this kind at the moment. */
	bool (*prepare)(struct ac_run_shard *shard, struct ac_run_load *load);
	rt_err (*work)(struct ac_run_load *load);
	void (*finish)(struct ac_run_load *load);
};

/* A disk read (a "load"). It waits until RocksDB has the last writes of all runs that have left
 * memory, and no run of the shard leaves memory while it exists. So each row that it reads is
 * current, unless the row's run is in memory. */
struct ac_run_load {
	struct ps_job job; /* must be first */
	const struct ac_load_kind *kind;
	struct ac_run_shard *shard;
	uint32_t index, epoch;
	uint64_t indexed; /* the load waits until the shard is indexed up to this offset */
	bool is_running;
	bool is_abandoned; /* the call that the load was for has ended, so `finish` does not run */
	struct ps_store *store;
	struct ac_codec codec;
	struct rt_arena arena;
	ProtobufCAllocator allocator;
	rt_err err;
	struct rt_errinfo info;

	/* for the callbacks of `kind` to use; `request` is allocated in `arena` */
	void *owner, *request;
	struct ac_ask *ask; /* the call that this disk read serves, or NULL */
	struct rt_bytes process;
	bool json, wants_triggers, is_unbounded;
	uint32_t most;

	struct ac_found *found, **found_end;
	uint32_t count;
	size_t bytes;
	bool more;
	struct ps_due next; /* after ac_load_queue: the first unread row, or AC_QUEUE_END */
};

#define AC_QUEUE_END ((struct ps_due){UINT64_MAX, UINT64_MAX})

/* ---- watches.c ---- */
struct ac_watches {
	/* `is_used` is false only if the shard is known to have no watches */
	bool is_loaded, is_used;
	/* a Watch call has arrived whose watch is not written to the log yet */
	bool has_new;
	uint8_t filter[AC_WATCH_FILTER];
	/* `matched` is an offset in this shard's log: all runs that wait for an event up to that
	 * offset have been woken. `saved` is the value of `matched` that was last written to the
	 * log. */
	uint64_t matched, saved;
	/* Offset of the last committed record with an event that a waiting run may want, because
	 * the record passed `filter`. */
	uint64_t hit;
	uint64_t written;
	/* If the record after `matched` has more watches than one batch can wake: the row name of
	 * the last watch that was woken. */
	char cursor[PS_TIMER_NAME_MAX + 1];
	struct ps_due front;
	/* the earliest expiry time among the watches that were added since the last read of watches
	 * from disk began; UINT64_MAX if none */
	uint64_t added_ms;
	/* the calls that are waking runs and are not confirmed yet, or NULL */
	struct ac_wakes *wakes;
};

struct ac_run_shard {
	struct ac_runs *runs;
	struct ac_shard *shard;
	uint32_t index;
	/* index among the shards that the thread leads; used to spread the shards over the
	 * workers */
	uint32_t rank;
	bool is_led, is_awake;
	TAILQ_ENTRY(ac_run_shard) in_led, in_awake;
	uint32_t epoch; /* changes when runs are dropped, which invalidates a disk read in flight */
	uint64_t led_ms;
	TAILQ_HEAD(, ac_partition) partitions;
	TAILQ_HEAD(ac_ask_list, ac_ask) asks, loading_asks, due_asks;

	/* The highest offset of a record written for a run that has since left memory. Reads of
	 * runs from disk wait until this offset is indexed. */
	uint64_t freed;
	struct ac_run_load *load;
	uint32_t turn; /* index of the kind of disk read to try first; the kinds take turns */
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
	/* Cluster time minus monotonic time, as last noted. If the difference jumps, the runs are
	 * woken. */
	int64_t lead_ms;

	/* the port through which the engine makes calls; it queues them in `outgoing` */
	struct ac_request_port requests;
	struct ac_calls outgoing;

	struct ac_run_shard **shards; /* by shard; NULL if the thread has never led the shard */
	TAILQ_HEAD(, ac_run_shard) led, awake;
	TAILQ_HEAD(, ac_manager) managers;
	uint32_t led_count, manager_count, ask_count;
	struct ac_module *modules;
	uint32_t module_count;
	uint64_t gate_ms; /* see ac_gate_open */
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
	struct rt_arena arena; /* scratch memory for the message that is being handled */
};

/* A call to the engine that waits for its response, for example until a run has ended or a disk
 * read has finished. */
struct ac_ask {
	struct ac_link link;
	struct ac_run_shard *shard;
	TAILQ_ENTRY(ac_ask) in_shard, in_loading, in_due;
	struct ac_call *call;
	/* Tries to complete the call, and returns false while the call must wait. It is then called
	 * again when `is_due` is set, and at each tick. */
	bool (*handle)(struct ac_ask *ask);
	void *message;
	struct ac_manager *manager; /* NULL if the call names none */
	/* the runs triggered at this offset stay in memory during the call; 0 if none */
	uint64_t offset;
	uint64_t until_ms, refresh;
	const struct ac_load_kind *load; /* the read that the call waits for, or NULL */
	/* 0 until the call's disk read has finished, and then shard->epoch + 1. The epoch changes
	 * when runs are dropped from memory, which makes the call repeat its read. */
	uint32_t loaded;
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

static inline uint64_t ac_offset_hash(
	const struct ac_manager *manager, uint32_t shard, uint64_t offset)
{
	return rt_hash_mix(rt_hash_mix(offset) + manager->key + ((uint64_t)shard << 32));
}

static inline bool ac_run_has_ended(const struct ac_run *run)
{
	return run->head.state == AC_STATE(ENDED);
}

static inline bool ac_op_is_pending(const struct ac_op *op)
{
	return op->row.outcome == AC_OUTCOME(NONE) && op->row.kind != AC_OP(PATCH);
}

/* Returns true if the operation's row is committed, and so are all earlier outcomes of its run's
 * operations. */
static inline bool ac_op_is_durable(const struct ac_op *op)
{
	return op->gate <= op->run->partition->shard->shard->committed;
}

#endif
