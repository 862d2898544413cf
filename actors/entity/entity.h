/*
 * entity.h - one aggregate instance in memory: an actor whose messages are calls.
 *
 * Life: loading (recovers; calls wait) -> ready -> gone (passivated) | quarantined (its stored
 * events contradict it: every call is answered so, until the shard is dropped). A ready entity may
 * be paused while a command id is looked up on disk; calls wait in order. When the shard is
 * dropped, any of them leaves: out of the table at once, gone when its jobs and messages ended.
 *
 * Threads: the worker that owns the shard.
 */
#ifndef ACTORS_ENTITY_ENTITY_H
#define ACTORS_ENTITY_ENTITY_H

#include "actors/entity/shard.h"

#define AC_WAITING_MAX 1024u

enum ac_entity_state {
	AC_LOADING,
	AC_READY,
	AC_PAUSED,
	AC_QUARANTINED
};

/* snapshot.c: when the next snapshot is due. */
struct ac_snapshots {
	struct ps_snapshot taken; /* waits for its offset to be committed; without state: none */
	uint32_t size;            /* bytes of the last one */
	uint32_t events;          /* since the last one */
	uint64_t bytes;           /* of these events */
};

struct ac_entity {
	struct ac_shard *shard;
	const struct ac_type *type;
	const struct troupe_aggregate *aggregate;
	void *state;            /* state_size bytes of the aggregate, */
	struct ac_proxy *proxy; /* or the state is in a worker; such an entity is never loading */
	LIST_ENTRY(ac_entity) place; /* in the shard's table, or among those that leave */
	TAILQ_ENTRY(ac_entity) use;
	LIST_ENTRY(ac_entity) quarantine;
	uint64_t hash;
	uint64_t used_ms;
	struct rt_mailbox mailbox;
	enum ac_entity_state status;
	bool reload;      /* its state is not what the log says: load it again once nothing pends */
	bool leaving;     /* its shard was dropped: calls are handed back */
	uint32_t queued;  /* calls told to the actor, not yet handled */
	uint32_t pending; /* what holds it here: answers in the shard's queue, lookups, a run */
	uint64_t seq;     /* of the state in memory */
	uint64_t last_offset;
	struct ac_calls waiting; /* while loading or paused */
	struct ac_snapshots snapshots;
	size_t memory, counted; /* bytes now; as last added to the host's sum */
	char *reason;           /* of the quarantine */
	uint16_t pid_size;
	char pid[]; /* "type|id", NUL-terminated */
};

/* Makes the entity, which starts loading. NULL: memory is short. */
struct ac_entity *ac_entity_get(
	struct ac_shard *shard, const struct ac_type *type, const struct ac_call *call);
struct ac_entity *ac_entity_find(const struct ac_shard *shard, uint64_t hash, struct rt_bytes pid);
/* Into its mailbox, or BUSY. */
void ac_entity_tell(struct ac_entity *entity, struct ac_call *call);
/* Takes it out of memory if nothing holds it there. */
bool ac_entity_passivate(struct ac_entity *entity);
void ac_entity_free(struct ac_entity *entity); /* whatever its state; its calls must be answered */
/* Takes it out of its shard, which was dropped; its waiting calls were taken. It may be freed. */
void ac_entity_leave(struct ac_entity *entity);
/* After one of its pending entries is gone. An entity that leaves may be gone then. */
void ac_entity_update(struct ac_entity *entity);
/* Ready; takes what waited, and settles. */
void ac_entity_resume(struct ac_entity *entity);
void ac_entity_quarantine(struct ac_entity *entity, const char *format, ...) RT_PRINTF(2, 3);
struct rt_bytes ac_entity_pid(const struct ac_entity *entity);
const char *ac_entity_id(const struct ac_entity *entity);

/* recover.c: starts reading from the store. */
void ac_entity_load(struct ac_entity *entity);
/* Applies one stored record to a state at *seq. Events at or below *seq are skipped. */
RT_NODISCARD rt_err ac_replay(struct ac_codec *codec, const struct ac_type *type, void *state,
	uint64_t *seq, uint64_t upto_seq, struct rt_bytes record, struct rt_errinfo *info);
/* Fills a fresh state. False: the snapshot cannot be used, read the events from the beginning. */
RT_NODISCARD bool ac_restore(struct ac_codec *codec, const struct ac_type *type,
	struct rt_bytes pid, void *state, const struct ps_snapshot *snapshot);

/* snapshot.c: takes one of a state that changed enough. */
void ac_snapshot_if_due(struct ac_entity *entity);
/* The sequence number from which on one is due; 0: none is for now. */
uint64_t ac_snapshot_due_at(const struct ac_entity *entity);
/* Copies one of the state as it is now. */
void ac_snapshot_keep(struct ac_entity *entity, struct rt_bytes state, uint32_t version);
/* Stores the one that was taken, if its events are committed. */
void ac_snapshot_store(struct ac_entity *entity);

/* decide.c: handles one call on a ready entity. */
void ac_entity_handle(struct ac_entity *entity, struct ac_call *call);
/* What an aggregate has decided about a command, in the node or in a worker. */
struct ac_decision {
	const struct ps_event_out *events;
	uint32_t event_count;
	const char *refusal; /* NULL: accepted */
	struct rt_bytes reply;
	const ProtobufCMessageDescriptor *reply_type; /* NULL: no reply, or it goes as it is */
	size_t size;                                  /* of events and reply */
	struct rt_bytes timers;                       /* of the record */
	uint64_t time_ms;
	uint32_t content;
};
/* Fills in its timers from the plans (actors/contract/plans.h) of an accepted command. */
RT_NODISCARD rt_err ac_decision_plan(struct ac_entity *entity, const struct ac_call *call,
	struct rt_bytes plans, struct ac_decision *decision, struct rt_errinfo *info);
/* True: the call has failed, since the timer that sent it is no more. */
bool ac_decision_is_outdated(struct ac_call *call);
/* False: the call has failed with CONFLICT. */
bool ac_decision_is_expected(struct ac_call *call, uint64_t seq);
uint64_t ac_decision_random(const struct ac_shard *shard, const struct ac_call *call);
/* Does it get a record? */
bool ac_decision_is_kept(const struct ac_call *call, const struct ac_decision *decision);
/* Appends the record to the shard's log; the answer waits for the commit. NULL, or why nothing was
 * done. */
const char *ac_decision_write(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct ac_decision *decision);
/* Sends an answer that rests on the state: at once, or when the entity's records are committed. */
void ac_decision_answer(struct ac_entity *entity, struct ac_call *call);

/* A command that every entity takes, and that the node carries out by itself: these two. */
bool ac_entity_is_builtin_command(const struct ac_call *call);
void ac_entity_handle_builtin(struct ac_entity *entity, struct ac_call *call);
/* copy_command.c: writes the events of a command AC_COPY_COMMAND, or answers why not. Its id is new, and the
 * entity is where the call expects it. */
void ac_copy_command_handle(struct ac_entity *entity, struct ac_call *call);
/* effect_command.c: the same for a command AC_EFFECT_COMMAND. */
void ac_effect_command_handle(struct ac_entity *entity, struct ac_call *call);

/* stream.c: reads of an entity's stream that go to the store; on a shard that does not lead, of its
 * state too. */
void ac_stream_call(struct ac_shard *shard, const struct ac_type *type, struct ac_call *call);
/* Of a call for the state after upto_seq. False: it has failed with NOT_FOUND. */
bool ac_stream_has_state(struct ac_call *call, uint64_t seq, uint64_t upto_seq);
void ac_stream_show_state(struct ac_call *call, uint64_t seq, struct rt_bytes json);
void ac_stream_wake(struct ac_shard *shard, const struct ac_entity *entity);
/* Takes the calls that wait for an event; those being read follow when that ends. */
void ac_stream_drop(struct ac_shard *shard, struct ac_calls *dropped);
/* Ends waits for an event and for an offset, the node is closing. */
void ac_stream_cut(struct ac_shard *shard, const char *why);
/* repeat.c: answers a command from the record of its first attempt, or has it handled as new. offset:
 * of the newest record with its id; 0: the disk is asked. */
void ac_repeat_lookup(struct ac_entity *entity, struct ac_call *call, uint64_t offset);

#endif
