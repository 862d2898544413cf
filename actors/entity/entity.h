/*
 * entity.h - an entity: one instance of an aggregate in memory. It is an actor whose messages are
 * calls.
 *
 * An entity starts as LOADING: it recovers its state from the store while calls wait. Then it is
 * READY until it is passivated (removed from memory). If its stored events contradict the
 * aggregate, it is QUARANTINED instead, and fails every call until the shard is dropped. A ready
 * entity is PAUSED while a command id is looked up on disk; its calls then wait in order.
 *
 * When the shard is dropped, an entity in any state is "leaving": it is removed from the shard's
 * table at once, and freed when its reads and messages have ended.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_ENTITY_H
#define ACTORS_ENTITY_ENTITY_H

#include "actors/entity/shard.h"
#include "proto/shard_offsets.h"

#define AC_WAITING_MAX 1024u

enum ac_entity_state {
	AC_LOADING,
	AC_READY,
	AC_PAUSED,
	AC_QUARANTINED
};

/* Decides when an entity's next snapshot is due (snapshot.c). */
struct ac_snapshots {
	/* A snapshot that waits for its offset to be committed; its `state` is empty if there is
	 * none. */
	struct ps_snapshot taken;
	bool is_for_cache; /* `taken` goes only to the cache of states, not to RocksDB */
	uint32_t size;     /* size of the last snapshot in bytes */
	uint32_t events;   /* number of events since the last snapshot */
	uint64_t bytes;    /* size of the events since the last snapshot */
};

struct ac_entity {
	struct ac_shard *shard;
	const struct ac_type *type;
	const struct troupe_aggregate *aggregate;
	void *state; /* the aggregate's state, of state_size bytes; NULL if `proxy` is set */
	/* Set instead of `state` if a worker holds the state; such an entity is never
	 * AC_LOADING. */
	struct ac_proxy *proxy;
	LIST_ENTRY(ac_entity) place; /* link in the shard's table, or in its `leaving` list */
	TAILQ_ENTRY(ac_entity) use;
	LIST_ENTRY(ac_entity) quarantine;
	uint64_t hash;
	uint64_t used_ms;
	struct rt_mailbox mailbox;
	enum ac_entity_state status;
	bool reload; /* the state differs from the log, and must be reloaded once `pending` is 0 */
	/* this node has stopped serving the shard, so the entity returns its calls unhandled */
	bool leaving;
	bool locked;     /* a transaction has prepared events, so calls wait (lock.h) */
	uint32_t queued; /* number of calls in the mailbox that are not handled yet */
	/* Number of things that keep the entity in memory: responses that wait for a commit, disk
	 * lookups, and running code. */
	uint32_t pending;
	uint64_t seq; /* sequence number of the last event applied to the state in memory */
	uint64_t last_offset;
	uint64_t deleted_ms;     /* when the entity was deleted; 0 if it was not */
	struct ac_calls waiting; /* calls that wait while the entity is loading or paused */
	struct ac_snapshots snapshots;
	/* bytes that the entity uses now, and how many are already counted in its thread's total
	 * (host->memory) */
	size_t memory, counted;
	char *reason; /* why the entity is quarantined */
	/* For a deleted entity: the low 32 bits of the last sweep after which it was reloaded, to
	 * see whether that sweep removed its tombstone. */
	uint32_t doubted_sweep;
	uint16_t pid_size;
	char pid[]; /* the persistence id "type|id", NUL-terminated */
};

/* Creates the entity that the call is for, and starts loading it. Returns NULL if memory is
 * short. */
struct ac_entity *ac_entity_get(
	struct ac_shard *shard, const struct ac_type *type, const struct ac_call *call);
struct ac_entity *ac_entity_find(const struct ac_shard *shard, uint64_t hash, struct rt_bytes pid);
/* Puts the call into the entity's mailbox. Responds with BUSY if the mailbox is full. */
void ac_entity_tell(struct ac_entity *entity, struct ac_call *call);
/* Frees the entity if it is idle. Returns false if something still keeps it in memory. */
bool ac_entity_passivate(struct ac_entity *entity);
/* Frees the entity in any state; all its calls must have had their responses. */
void ac_entity_free(struct ac_entity *entity);
/* Removes the entity from its shard, which was dropped. The caller must have taken its waiting
 * calls. May free the entity. */
void ac_entity_leave(struct ac_entity *entity);
/* Does the work that may be possible after the counter entity->pending has decreased: stores a
 * committed snapshot, reloads the state, or frees an entity that ac_entity_leave has removed from
 * its shard. */
void ac_entity_update(struct ac_entity *entity);
/* Makes the entity ready, handles the calls that waited, and then calls ac_entity_update. */
void ac_entity_resume(struct ac_entity *entity);
void ac_entity_quarantine(struct ac_entity *entity, const char *why);
struct rt_bytes ac_entity_pid(const struct ac_entity *entity);
const char *ac_entity_id(const struct ac_entity *entity);

/* Call the aggregate's `init` or `done` function, if it has one, for a state of the entity `pid`.
 * `id` is that entity's id. */
void ac_state_init(
	const struct troupe_aggregate *aggregate, struct rt_bytes pid, const char *id, void *state);
void ac_state_done(const struct troupe_aggregate *aggregate, struct rt_bytes pid, void *state);

/* Starts recovering the entity's state from the store (recover.c). A new entity has no calls yet,
 * and is ready on return if its cached state can be read without blocking. */
void ac_entity_load(struct ac_entity *entity, bool is_new);
void ac_entity_count_load(struct ac_entity *entity, bool is_cached);
/* Applies the events of one stored record, up to `upto_seq`, to a state whose sequence number is
 * *seq, and advances *seq. Skips events at or below *seq. After a gap in the sequence numbers, the
 * record of a carry command (PS_BOUNDARY_BEGINS) is applied to a fresh state. */
rt_err ac_replay(struct ac_codec *codec, const struct ac_type *type, void *state, uint64_t *seq,
	uint64_t upto_seq, struct rt_bytes record, struct rt_errinfo *info);
/* Restores a freshly initialized state from a snapshot. Returns false if the snapshot cannot be
 * used; the caller must then replay all events. */
[[nodiscard]] bool ac_restore(struct ac_codec *codec, const struct ac_type *type,
	struct rt_bytes pid, void *state, const struct ps_snapshot *snapshot);

/* Takes a snapshot if the state has changed enough since the last one (snapshot.c). */
void ac_snapshot_if_due(struct ac_entity *entity);
/* Serializes the state into the host's codec.scratch.reply. Returns false if that fails. */
bool ac_snapshot_encode(struct ac_entity *entity);
/* Caches the state of an idle entity that is about to be freed. Also stores a snapshot, if that
 * makes a load without the cache cheaper by more than it costs. */
void ac_snapshot_at_passivation(struct ac_entity *entity);
/* Returns the sequence number at which the next snapshot is due, or 0 if none is due for now. */
uint64_t ac_snapshot_due_at(const struct ac_entity *entity);
/* Keeps a copy of `state`, the entity's serialized current state, as the snapshot to store next. */
void ac_snapshot_keep(struct ac_entity *entity, struct rt_bytes state, uint32_t version);
/* Returns true if the state after the event `seq` is worth serializing for the shard's cache. */
bool ac_snapshot_is_cacheable(const struct ac_entity *entity, uint64_t seq);
/* Like ac_snapshot_keep, for a state that a worker has sent for the shard's cache. */
void ac_snapshot_keep_for_cache(struct ac_entity *entity, struct rt_bytes state, uint32_t version);
/* A snapshot that is taken while a transaction locks the entity must wait for the record that
 * releases the lock. This function gives the snapshot that record's sequence number and offset, or
 * discards the snapshot if `seq` is 0. */
void ac_snapshot_unlock(struct ac_entity *entity, uint64_t seq, uint64_t offset);
/* Stores the snapshot that was taken, provided that its events are committed. */
void ac_snapshot_store(struct ac_entity *entity);

/* Handles one command or query on a ready entity (decide.c). */
void ac_entity_handle(struct ac_entity *entity, struct ac_call *call);
/* An aggregate's decision about one command, whether it ran in the node or in a worker. */
struct ac_decision {
	const struct ps_event_out *events;
	uint32_t event_count;
	const char *refusal; /* reason for the refusal; NULL if the command was accepted */
	struct rt_bytes reply;
	/* Descriptor for converting the reply to JSON; NULL if there is no reply or it needs no
	 * conversion. */
	const ProtobufCMessageDescriptor *reply_type;
	size_t size;            /* bytes of the events and the reply */
	struct rt_bytes timers; /* the timers and effects, encoded for the record */
	/* for a copied record: hashed ids of the people whose data it holds
	 * (actors/call/owners.h) */
	struct rt_bytes owners;
	uint64_t time_ms;
	uint32_t content;
};
/* Validates the timers and effects that an accepted command asks for (actors/module/plans.h), and
 * stores them in decision->timers. */
rt_err ac_decision_plan(struct ac_entity *entity, const struct ac_call *call, struct rt_bytes plans,
	struct ac_decision *decision, struct rt_errinfo *info);
/* Returns true, with the call failed as CONFLICT, if a timer sent the command and that timer has
 * since been cleared or replaced. */
bool ac_decision_is_outdated(struct ac_call *call);
/* Checks optimistic concurrency. Returns false, with the call failed as CONFLICT, if the call
 * expects a sequence number other than `seq`. */
bool ac_decision_is_expected(struct ac_call *call, uint64_t seq);
/* Returns the command's `depends_on` in canonical form. The node has validated the text. */
struct rt_bytes ac_decision_depends_on(
	const struct ac_call *call, char text[PR_SHARD_OFFSETS_BYTES]);
uint64_t ac_decision_random(const struct ac_shard *shard, const struct ac_call *call);
/* Runs the aggregate's `tags` function for the event, and sets the tags of `out`, allocated in the
 * arena. Returns NULL, or a description of the aggregate's defect. */
const char *ac_decision_tag(const struct ac_entity *entity, const struct ac_call *call,
	const struct troupe_event *event, struct rt_arena *arena, struct ps_event_out *out);
/* Returns true if the decision must be written to the log as a record. */
bool ac_decision_is_kept(const struct ac_call *call, const struct ac_decision *decision);
/* Appends the decision's record to the shard's log, and holds the response until the record is
 * committed. Returns NULL on success, or the reason why nothing was written. */
const char *ac_decision_write(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct ac_decision *decision);
/* The second half of ac_decision_write: appends the decision's record, whose fields the caller has
 * already filled in as `head`. */
const char *ac_decision_append(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct ps_record *head, const struct ac_decision *decision);
/* Updates the entity's sequence number and counters after its record `head`, of `size` bytes when
 * encoded, was appended to the log at `offset`. */
void ac_decision_note(
	struct ac_entity *entity, uint64_t offset, const struct ps_record *head, size_t size);
/* Returns false, with the call failed as BAD_REQUEST, if the command was sent alone although its
 * type allows it only in a transaction. */
bool ac_decision_has_company(const struct ac_type *type, struct ac_call *call);
/* Sends a response that depends on the entity's state: at once if all the entity's records are
 * committed, and otherwise when they are. */
void ac_decision_answer(struct ac_entity *entity, struct ac_call *call);

/* Built-in commands ($Copy, $Import, $Effect and $Delete) are accepted by every entity, and the
 * node handles them without the aggregate. Returns true if the call is such a command. */
bool ac_entity_is_builtin_command(const struct ac_call *call);
/* Writes the built-in command's record, or responds with an error. The caller has checked that the
 * command id is new and that the expected version matches. */
void ac_entity_handle_builtin(struct ac_entity *entity, struct ac_call *call);
/* Like ac_entity_handle_builtin, for the import commands (import_command.c). */
void ac_import_command_handle(struct ac_entity *entity, struct ac_call *call);

/* ---- deletion.c ---- */
/* An entity's tombstone. time_ms is 0 if it has none. */
struct ac_deleted {
	uint64_t time_ms, seq, offset;
};
/* Handles AC_DELETE_COMMAND. The caller has checked the command id and the expected version. */
void ac_delete_command_handle(struct ac_entity *entity, struct ac_call *call);
/* Returns the tombstone event. A decision that ends with this event deletes its entity. */
struct ps_event_out ac_deletion_event(void);
/* Returns NULL if the cluster supports deletion, and otherwise what the operator has to do. */
const char *ac_deletion_check(const struct ac_entity *entity);
void ac_deletion_note(struct ac_entity *entity, const struct ac_deleted *deleted);
/* Responds to a call to a deleted entity. The call's command id, if any, must be new. */
void ac_deletion_answer(struct ac_entity *entity, struct ac_call *call);
/* Fails a call because its entity is deleted. The caller sends the response. */
void ac_deletion_fail(struct ac_call *call, const struct ac_deleted *deleted);

/* Serves a read of an entity's events or state from the store (stream.c). On a shard that this node
 * does not lead, it serves queries too. */
void ac_stream_call(struct ac_shard *shard, const struct ac_type *type, struct ac_call *call);
/* Checks a call that asks for the state after event `upto_seq`, given that the entity has `seq`
 * events. Returns false, with the call failed as NOT_FOUND, if there is no such state. */
bool ac_stream_has_state(struct ac_call *call, uint64_t seq, uint64_t upto_seq);
/* Fails a call for a past state, because the events before `first_seq` have expired. */
void ac_stream_fail_expired(struct ac_call *call, uint64_t first_seq);
void ac_stream_show_state(struct ac_call *call, uint64_t seq, struct rt_bytes json);
/* Returns true if a read of the entity is in flight. A long poll that waits does not count. */
bool ac_stream_is_reading(const struct ac_shard *shard, struct rt_bytes pid);
void ac_stream_wake(struct ac_shard *shard, const struct ac_entity *entity);
/* Moves the calls that long-poll for an event to `dropped`. Calls whose disk read is in flight are
 * handed back when that read ends. */
void ac_stream_drop(struct ac_shard *shard, struct ac_calls *dropped);
/* Fails the calls that wait for an event or for an offset, because the node is shutting down. */
void ac_stream_cut(struct ac_shard *shard, const char *why);
/* Handles a command whose id may have been seen (repeat.c): responds from the record of the first
 * attempt, or has the command handled as new. `offset` is that of the newest record with this id,
 * or 0 to search on disk. */
void ac_repeat_lookup(struct ac_entity *entity, struct ac_call *call, uint64_t offset);
/* Returns true, and responds to the call itself, if `type` is the aggregate of a built-in example
 * that this node must not run, because a worker may have taken over that type name
 * (example_names.h). */
bool ac_shard_refuses_example(
	struct ac_shard *shard, const struct ac_type *type, struct ac_call *call);

#endif
