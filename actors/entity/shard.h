/*
 * shard.h - the entities of one shard, and the order in which their responses are sent.
 *
 * A command's record gets its offset at once (`tail`) and joins the thread's open round, which is
 * the batch of records for the next write. The response waits in `pending` until the shard's log is
 * committed up to that offset. Responses that depend on uncommitted state (queries, refusals,
 * conflicts, retries) wait behind it in the same queue.
 *
 * On a node that does not lead it, a shard has no entities. It tracks the committed records so that
 * it can take over at once, and serves stale reads from the store.
 *
 * Threads: the thread that owns the shard.
 * Limits:  the node's limit on admitted calls bounds `pending` and the calls that wait for an
 *          offset.
 */
#ifndef ACTORS_ENTITY_SHARD_H
#define ACTORS_ENTITY_SHARD_H

#include <stdatomic.h>

#include "actors/call/call.h"
#include "actors/catalog/catalog.h"
#include "actors/entity/clocks.h"
#include "actors/entity/dedupe.h"
#include "actors/entity/disk_reserve.h"
#include "actors/entity/event_versions.h"
#include "actors/entity/state_cache.h"
#include "actors/entity/unindexed.h"
#include "actors/module/codec.h"
#include "persistence/index/indexer.h"
#include "persistence/journal/writer.h"
#include "persistence/pid_table.h"
#include "persistence/read/reader.h"
#include "runtime/base/queue.h"

struct ac_entity;
struct ac_shard;
struct ac_timers;

TAILQ_HEAD(ac_offset_waits, ac_offset_wait);
TAILQ_HEAD(ac_uses, ac_entity);
LIST_HEAD(ac_entities, ac_entity);
LIST_HEAD(ac_waiters, ac_waiter);
LIST_HEAD(ac_locks, ac_lock);

/* Statistics of one shard thread. Only that thread writes them; any thread may read them with
 * relaxed atomics. */
struct ac_counters {
	_Atomic uint64_t commands, queries, refused, repeated, events;
	_Atomic uint64_t id_lookups; /* number of command ids that were looked up on disk */
	/* The number of entities loaded, and how many of those loads started from a snapshot that
	 * another node sent (host->known). */
	_Atomic uint64_t recoveries, taken_over;
	/* The loads from the caches of states, the states in those caches, and their files'
	 * bytes. */
	_Atomic uint64_t cached_loads, cached_states, cache_bytes;
	_Atomic uint64_t passivated, snapshots, entities, memory, quarantined;
};

/* A shard thread's proxies, which represent states that live in workers (proxy.h). */
struct ac_proxy;
struct ac_proxies {
	/* The workers' sessions with this node. Set only this field before ac_proxies_init. */
	struct ac_sessions *sessions;
	TAILQ_HEAD(ac_proxy_list, ac_proxy) due, parked, busy; /* `busy`: reading or in flight */
	uint32_t standbys; /* number of replays that run in the background (proxy_standby.c) */
	/* Retries the proxies in the list `parked`; runs only while that list is not empty. */
	struct rt_timer sweep;
	struct pr_buffer turn; /* scratch buffer in which a turn is built */
	/* Optional hook that samples states for comparison with a replay (actors/checks). It is
	 * called after each turn of an entity that has events (`read` is NULL), and for each single
	 * read of a state (`read` is its call). */
	void (*sample)(void *arg, struct ac_proxy *proxy, const struct ac_call *read);
	void *sample_arg;
	/* Until this time, a newly loaded entity is expected to leave memory soon, because others
	 * have. Its worker is then asked for states for the shard's cache. */
	uint64_t caches_until_ms;
	bool given;   /* true if turns were enqueued and wait for ac_sessions_flush */
	bool closing; /* the node is stopping, so calls no longer wait for a worker */
};
void ac_proxies_init(struct ac_proxies *proxies);
/* Sends the calls that have collected in proxies to the workers, as turns. Call it when the thread
 * has nothing else to do. */
void ac_proxies_run(struct ac_proxies *proxies);
/* Counts the calls that wait for workers, for the status. Call it once a second. */
void ac_proxies_count_backlog(struct ac_proxies *proxies, struct rt_thread *thread);

/* What the shards of one shard thread share. Each shard thread has one host. */
struct ac_host {
	struct rt_thread *thread;
	/* before ac_host_init, the caller sets codec.registry and no other field of the codec */
	struct ac_codec codec;
	struct ps_store *store;
	struct ps_writer *writer;
	struct ps_reader *reader; /* NULL once the node is stopping */
	struct ps_stage *stage;
	/* Entities are passivated, least recently used first, while they take more bytes than
	 * this. */
	uint64_t memory_max;
	uint32_t passivate_after_ms;
	uint32_t snapshot_every;
	/* Callback that delivers a call's finished response. */
	void (*answered)(struct ac_host *host, struct ac_call *call);
	/* Callback that takes over a call whose shard was dropped before anything was written for
	 * it. The call has been rewound; the callback must respond to it or have it handled again,
	 * on this node or another. It is never called from inside ac_shard_call. */
	void (*moved)(struct ac_host *host, struct ac_call *call);
	/* Callback that confirms leadership before a response is sent that depends only on the
	 * state, and has no record of its own. Returns true if the response may be sent now.
	 * Returns false if the callback has taken over the call; it later sends the response with
	 * ac_answer, or resets the call and has it handled again. Before it returns, the callback
	 * may drop the shard or commit its records. If it is NULL, responses are sent at once. */
	bool (*confirm)(struct ac_host *host, struct ac_shard *shard, struct ac_call *call);
	/* Optional callback that sees each snapshot as it goes to the store. The snapshot's events
	 * are committed. The snapshot is borrowed. */
	void (*snapshot)(struct ac_host *host, struct ac_shard *shard, struct rt_bytes pid,
		const struct ps_snapshot *snapshot);
	/* Optional callback, called before an entity is loaded. It returns a snapshot that may be
	 * newer than the store's, or NULL if it has none. The snapshot is borrowed until control
	 * returns to the thread's loop. */
	const struct ps_snapshot *(*known)(
		struct ac_host *host, const struct ac_shard *shard, struct rt_bytes pid);
	/* Called for each record with timers when the record is added to the current round. The
	 * record is borrowed. If this callback is NULL, no timers fire. */
	void (*planned)(struct ac_shard *shard, uint64_t offset, const struct ps_record *record);
	/* Clock for the timestamps of records; NULL means the system's clock. */
	uint64_t (*wall_clock_ms)(void);
	void *owner;

	struct ac_shard **shards; /* indexed by shard number; NULL for shards of other threads */
	uint32_t shard_cap, shard_count;
	bool loads_states; /* a reader thread is loading or compacting a shard's cache of states */

	/* The round that collects the records of this loop iteration, or NULL. */
	struct ps_round *round;
	struct ac_shard *touched;    /* list of the shards that have records in `round` */
	struct ac_versions versions; /* the event versions that this thread has written so far */
	struct troupe_out out;       /* output of the decide or answer function that is running */

	struct ac_uses uses; /* all entities in memory, the most recently used first */
	struct ac_entities quarantined;
	uint64_t memory; /* bytes that these entities use */
	struct ac_clocks clocks;
	struct ac_time time; /* cached time; setting wall_ms to 0 makes ac_host_time recompute it */
	uint64_t time_asked_ms;
	bool read_only; /* true while disk space is low */
	/* While read_only: text that says how much is free and how much is needed. */
	char space[64];
	bool failed;               /* true after a write has failed; nothing is served any more */
	struct ac_reserve reserve; /* budgets for writes while disk space is low */

	struct ac_proxies proxies;
	struct ac_counters count;
	uint8_t state_entry[PS_STATE_ENTRY_BYTES]; /* the buffer of ac_state_cache_get */
};

enum ac_pending_kind {
	AC_PENDING_RECORD, /* the response to the command whose record is at this offset */
	/* a response that waits until all records up to this offset are committed */
	AC_PENDING_HELD,
	/* A retry of the command at this offset, whose record is read once it is committed. */
	AC_PENDING_REPEAT
};

struct ac_pending {
	uint64_t offset;
	struct ac_call *call;
	struct ac_entity *entity; /* NULL if the record belongs to no entity */
	enum ac_pending_kind kind;
};

/* The entity whose calls wait while it is patched (hold.h). */
struct ac_hold {
	bool is_on;
	uint64_t hash;
	uint64_t until; /* if not 0, the calls stop waiting when this offset is committed */
	struct ac_calls calls;
	/* A patch that is being tested and is not in the log yet, or empty. Reads of the entity
	 * apply it. The bytes are encoded and borrowed. */
	struct rt_bytes trial;
};

struct ac_shard {
	struct ac_host *host;
	uint32_t index;
	/* True if this node serves the shard; otherwise all calls but stale reads fail with
	 * UNAVAILABLE. */
	bool leading;
	uint64_t term;
	uint32_t resets;    /* number of times that the shard's log has been replaced */
	uint64_t tail;      /* while leading: the last offset assigned to a record */
	uint64_t committed; /* the last offset that is known to be committed */
	/* While leading: offset of the last record added to `unindexed`, the list of committed
	 * records that the index may lack. */
	uint64_t noted;
	/* No record after this offset has timers, whether this node wrote the record as leader or
	 * received it as a follower. */
	uint64_t timers_offset;
	/* the shard's timers, for the callback host->planned, which gets each new record that has
	 * timers */
	struct ac_timers *timers;
	uint64_t secret[2]; /* secret key for ac_decision_random; set it before the shard leads */
	/* The number of catalog entries that a node must know to read this log (the last catalog
	 * mark, see catalog_mark.h), and the term of the record that set it. */
	struct ac_catalog_need catalog_need;
	uint64_t catalog_term;

	/* These fields link the shard's records in the open round, the thread's next write
	 * batch. */
	struct ac_shard *touched_next;
	uint32_t first_entry, last_entry, entry_count;

	struct ac_pending *pending; /* ring of responses that wait for a commit */
	uint32_t pending_mask, pending_head, pending_count;

	struct ac_entities *table; /* hash table of entities, by persistence id */
	uint32_t table_mask, entity_count;
	/* Entities removed from the table that still have reads or messages in flight. */
	struct ac_entities leaving;
	struct ac_dedupe dedupe;
	struct ac_unindexed unindexed;
	/* The committed patch records that the index on disk may not have yet. */
	struct ac_unindexed patches;
	struct ac_hold hold;
	struct ac_locks *locks; /* hash table of locks, by persistence id (lock.h) */
	uint32_t lock_count;
	struct ac_state_cache states;
	/* Reads and long polls of single entities that are in progress. */
	struct ac_waiters waiters;
	LIST_HEAD(, ac_import_trial) trials; /* those that are incomplete (import_trial.h) */
	struct ps_pid_table replaced;        /* the entities that an import holds (import_hold.h) */
	uint64_t replaced_ms;                /* the wall-clock time when it last worked on one */
	struct ac_offset_waits offset_waits; /* reads that wait for an offset to be committed */
};

/* Submits a job to the reader threads. Returns RT_E_FULL if their queue is full, and RT_E_CLOSED
 * once the node is stopping. */
rt_err ac_host_read(struct ac_host *host, struct ps_job *job);
/* Like ac_host_read, but job->done always runs: at once, with the error in *job_err, if the job is
 * not accepted. Otherwise *job_err is not touched, since it then belongs to the reader thread. */
void ac_host_read_or_fail(struct ac_host *host, struct ps_job *job, rt_err *job_err);
void ac_host_init(struct ac_host *host);
void ac_host_done(struct ac_host *host);
/* Returns the cluster's time, which is recomputed at most once a millisecond. */
const struct ac_time *ac_host_time(struct ac_host *host);
static inline uint64_t ac_host_wall_ms(struct ac_host *host)
{
	return ac_host_time(host)->wall_ms;
}
/* Prefetches the memory that the calls in `chain` (linked by ac_call.next) are about to touch.
 * Their `hash` and `shard` must be set. */
void ac_host_prefetch(const struct ac_host *host, const struct ac_call *chain);
/* Passivate entities. ac_host_trim enforces the memory budget, and runs at the end of each loop
 * iteration. ac_host_trim_idle removes idle entities, and runs periodically. */
void ac_host_trim(struct ac_host *host);
void ac_host_trim_idle(struct ac_host *host, uint64_t now_ms);
/* Passivates the most recently used entities whose aggregates run in the node, not in workers, so
 * that they have snapshots after the next start. Call it at a clean stop, before host->failed is
 * set. */
void ac_host_passivate_recent(struct ac_host *host);

void ac_shard_init(struct ac_shard *shard, struct ac_host *host, uint32_t index);
void ac_shard_done(struct ac_shard *shard);
/* Starts serving the shard as leader in `term`. `tail` is the last offset of the log, and must be
 * committed. Every record up to it must have been passed to ac_shard_follow_record, or be in the
 * index on disk. A shard that has led before must have been dropped with ac_shard_drop. */
void ac_shard_lead(struct ac_shard *shard, uint64_t term, uint64_t tail);

/* Handles a command, a query, or a read of the state or events of an entity in this shard. The call
 * always gets a response. A read with in.after waits until that offset is committed; it fails with
 * TIMEOUT at the call's deadline or after AC_OFFSET_WAIT_MS. */
void ac_shard_call(struct ac_shard *shard, struct ac_call *call);
/* Serves a query, or a read of state or events, from this node's store, whichever node leads. The
 * read sees what is committed here, and waits for in.after as in ac_shard_call. It leaves nothing
 * in memory, and does not long-poll for events. If this node leads the shard, it behaves like
 * ac_shard_call, where a call with in.stale skips the leadership check (host->confirm). The call
 * always gets a response. */
void ac_shard_read(struct ac_shard *shard, struct ac_call *call);
/* Serves a query, or a read of state or events, from the committed records in this node's store. */
void ac_shard_read_store(struct ac_shard *shard, struct ac_call *call);
/* Returns true for a read of state or events. The store serves these, except that a read that asks
 * for the state in a worker's memory (AC_HELD_STATE_BY) may go to the entity. */
bool ac_call_reads_store(const struct ac_call *call);
#define AC_OFFSET_WAIT_MS 5000u
/* Adds a record, of an entity or of the shard itself, to the open round. Returns its offset, or 0
 * if memory is short. */
uint64_t ac_shard_append(
	struct ac_shard *shard, const struct ps_record *head, const struct ps_event_out *events);
/* Returns the hash bucket for an entity's hash. The shard's table must already exist. */
static inline struct ac_entities *ac_shard_bucket(const struct ac_shard *shard, uint64_t hash)
{
	return &shard->table[(hash >> 8) & shard->table_mask];
}
/* Returns the last offset that has been proposed to Raft. The offsets above it, up to `tail`, are
 * still in the open round. */
static inline uint64_t ac_shard_proposed(const struct ac_shard *shard)
{
	return shard->tail - shard->entry_count;
}
/* Tells a leading shard that all records up to `upto` are committed, and sends the responses that
 * waited for them. */
void ac_shard_commit(struct ac_shard *shard, uint64_t upto);
/* Takes and stores a snapshot of each recently used entity, so that the next leader need not replay
 * its events. Call it before a leadership transfer, when all records are committed. */
void ac_shard_snapshot_hot(struct ac_shard *shard);
/* Stops serving the shard, because leadership or the store was lost. Commands whose record is at or
 * below `kept_upto` may still commit, and fail with UNKNOWN. Records above it were certainly not
 * written: pass ac_shard_proposed if the open round is taken back, or UINT64_MAX if nothing is
 * certain. Their commands go to host->moved, as do all calls that were not started or that depend
 * on uncommitted state. Command ids above `committed` are forgotten. All entities leave the shard
 * at once; each is freed when it has nothing in flight, and calls that end later are handed back
 * then. On a shard that does not lead, this ends the reads that wait. */
void ac_shard_drop(struct ac_shard *shard, const char *why, uint64_t kept_upto);

/* Tells a leader or follower that the patch record at `offset` is committed. Call it before
 * reporting that offset with ac_shard_commit or ac_shard_committed. */
void ac_shard_note_patch(struct ac_shard *shard, uint64_t offset, const struct ps_record *record);

/* ---- while this node does not lead ---- */
/* Tells a follower about a committed record, so that it remembers command ids as a leader does.
 * Pass each record exactly once, in offset order. */
void ac_shard_follow_record(
	struct ac_shard *shard, uint64_t offset, const struct ps_record *record);
/* Tells a follower that all records up to `upto` are committed and have been passed to
 * ac_shard_follow_record. Wakes the reads that wait for these offsets. */
void ac_shard_committed(struct ac_shard *shard, uint64_t upto);
/* Resets the shard because its log was replaced. Forgets all command ids, so the filter must be
 * filled from the store again; the result of a fill that began earlier must be discarded. */
void ac_shard_reset(struct ac_shard *shard);

/* Holds a call until `offset` is committed. If one call writes several records of an entity, pass
 * NULL as `call` for all but the last record. */
void ac_shard_hold(struct ac_shard *shard, enum ac_pending_kind kind, uint64_t offset,
	struct ac_entity *entity, struct ac_call *call);
/* Delivers the call's response through host->answered. Use it also to complete a call whose
 * response the callback host->confirm has held back by returning false. */
void ac_answer(struct ac_host *host, struct ac_call *call);
/* Sends a response that depends on committed state and has no log record of its own. The callback
 * host->confirm may delay the response, or have the call handled again. */
void ac_shard_answer(struct ac_shard *shard, struct ac_call *call);
/* Passes a call to host->moved, because this node has stopped serving its shard. First discards its
 * response, so that the call can be handled again from the start. */
void ac_hand_back(struct ac_host *host, struct ac_call *call);

/* Makes a read wait until its in.after is committed (offset_wait.c). Returns true if the call now
 * waits; it is then handled again later. Returns false if it need not wait. */
bool ac_offset_wait_begin(struct ac_shard *shard, struct ac_call *call, bool stale);
void ac_offset_wait_wake(struct ac_shard *shard);
void ac_offset_wait_drop(struct ac_shard *shard, struct ac_calls *dropped);

static inline void ac_count(_Atomic uint64_t *counter, uint64_t n)
{
	/* There is only one writer, so no atomic addition is needed. Readers may see the sum a
	 * little late. */
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
		memory_order_relaxed);
}

static inline void ac_uncount(_Atomic uint64_t *counter)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) - 1,
		memory_order_relaxed);
}

#endif
