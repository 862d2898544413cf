/* inlets_core.h - what the files of the inlets share. Their functions may block for seconds. */
#ifndef CMD_TROUPED_INLETS_INLETS_CORE_H
#define CMD_TROUPED_INLETS_INLETS_CORE_H

#include "actors/inlets/rules.h"
#include "cmd/text.h"
#include "cmd/trouped/inlets/inlets.h"
#include "cmd/trouped/outlets/kafka_client.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "sharding/shard.h"

#define TD_INLET_BATCH       4096u
#define TD_INLET_BATCH_BYTES (4u << 20)
#define TD_INLET_CALL_MS     5000u

struct td_inlets {
	struct td_inlets_options options;
	uint32_t shard_count;
	uv_rwlock_t gate;            /* held for reading while calls are submitted */
	struct rt_background thread; /* Its lock guards the fields below. */
	LIST_HEAD(, td_inlet) running;
	Troupe__Inlets__Listing *listing; /* the last response to Report, or NULL */
};

struct td_inlet_client {
	struct td_kafka_access access;
	rd_kafka_t *client; /* NULL while disconnected */
	rd_kafka_topic_t *topic;
	uint32_t partitions;
	rd_kafka_resp_err_t failure; /* of a record that was produced */
};

struct td_inlet {
	LIST_ENTRY(td_inlet) in_running;
	struct td_inlets *inlets;
	char name[PR_TYPE_MAX + 1], by[PR_BY_MAX + 1];
	/* They never change: other settings get another td_inlet. `paused` is always false here. */
	Troupe__Inlets__Inlet *settings;
	_Atomic bool is_paused, redrives, has_ended;
	_Atomic uint64_t done, rejected, refused, lag, oldest_ms;

	struct rt_background thread; /* Its lock guards the next three fields. */
	struct ac_calls received;
	const char *state;
	char error[TD_SINK_ERROR_BYTES];

	/* The inlet's thread owns the rest. */
	struct td_inlet_client outcomes;
	uint64_t begun_ms;
	uint32_t replaced; /* 1 more than a partition that was found to be of a new topic */
	bool has_parked;   /* since the position was saved */
	uint64_t causes[SH_SHARDS_MAX]; /* the newest record of its commands in each shard */
	/* `causes` at the time floors_ms, when the topic had none of the messages that are still to be
	 * read. Their commands lie above these offsets, which may spare a shard the lookup on disk. */
	uint64_t floors[SH_SHARDS_MAX], floors_ms;
};

/* Returns the time that records get, which a test node can advance. */
static inline uint64_t td_inlet_time_ms(void)
{
	return rt_clock_wall_ms() + rt_clock_skipped_ms();
}

/* ---- calls.c ---- */
/* Submits the calls, and waits for all responses. The caller clears each call. */
void td_inlets_call(struct td_inlets *inlets, struct ac_calls *calls);
/* Calls the service. `in` has at least the kind, id and name. The caller frees *out, if it is given. */
rt_err td_inlets_ask(struct td_inlets *inlets, struct pr_call in, const Troupe__Inlets__Ask *ask,
	Troupe__Inlets__Listing **out, struct rt_errinfo *info);
/* Sends Save, with the inlet's commands as its causes, so that no restore has it without them. */
rt_err td_inlet_save(struct td_inlet *inlet, Troupe__Inlets__Ask *ask, struct rt_errinfo *info);
/* Fails if the inlet has changed since its thread began. Otherwise the caller frees *out, if given. */
rt_err td_inlet_confirm(
	const struct td_inlet *inlet, Troupe__Inlets__Listing **out, struct rt_errinfo *info);

/* ---- batch.c ---- */
/* What a message needs next. A batch does the first stage that any of its messages needs. */
enum td_stage {
	TD_STAGE_MAP,
	TD_STAGE_PARK,
	TD_STAGE_ARRIVE, /* stores when a webhook first came, and for which entity */
	TD_STAGE_LOOK, /* for its command id, at the entities that earlier rules would have chosen */
	TD_STAGE_PIN,
	TD_STAGE_SEND,
	TD_STAGE_TELL,
	TD_STAGE_DONE
};

struct td_inlet_item {
	Troupe__Inlets__Message *message;
	struct ac_call *request; /* that of a webhook */
	enum td_stage stage;
	uint32_t looked; /* how many earlier rules are dealt with */
	char command_id[28];
	uint64_t order[2]; /* hashes of its entity and its key */
	struct pr_call command;
	struct ac_call call;
	bool is_called, has_failed; /* in the last round; in its last call */
	/* If one of these is set, the message may have taken effect where its command id is not found:
	 * a hash of the other entity that it first named, and whether its events may have expired. */
	uint32_t first_entity;
	bool is_late;
	/* If it was handled before a recovery: the position, which says which shards have lost that. */
	const Troupe__Inlets__Position *recovered;
	const char *outcome;
};

struct td_inlet_batch {
	struct td_inlet_item *items;
	size_t count, cap;
	bool is_redrive;
	struct rt_arena arena; /* for all that the items point to */
};

void td_inlet_batch_init(struct td_inlet_batch *batch);
void td_inlet_batch_clear(struct td_inlet_batch *batch);
void td_inlet_batch_done(struct td_inlet_batch *batch);
struct td_inlet_item *td_inlet_batch_add(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	Troupe__Inlets__Message *message);
void td_inlet_item_park(
	struct td_inlet_batch *batch, struct td_inlet_item *item, struct rt_bytes why);
/* Makes one round of calls. Returns RT_OK if all messages are done, RT_E_AGAIN if some have got
 * further, and otherwise the reason why none has. It may be called again in any case. */
rt_err td_inlet_batch_step(
	struct td_inlet *inlet, struct td_inlet_batch *batch, struct rt_errinfo *info);

/* ---- kafka_connection.c ---- */
/* Connects to the inlet's topic, or to that of its outcomes. Close it whatever the result. */
rt_err td_inlet_client_open(
	const struct td_inlet *inlet, struct td_inlet_client *kafka, struct rt_errinfo *info);
void td_inlet_client_close(struct td_inlet_client *kafka);

/* ---- outcomes.c ---- */
/* Publishes the outcomes of the messages at TD_STAGE_TELL. With NULL, it only connects. */
rt_err td_inlet_tell(
	struct td_inlet *inlet, const struct td_inlet_batch *batch, struct rt_errinfo *info);

/* ---- kafka_source.c ---- */
struct td_inlet_source {
	struct td_inlet_client kafka;
	Troupe__Inlets__Partition *partitions; /* how far each has been read */
	uint64_t *ends;
	uint64_t checked_ms, saved_ms;
	/* No record below a partition's mark has a timestamp from mark_ms on. */
	uint64_t *marks, mark_ms;
	uint64_t newest_ms; /* of the connection and the records that were read */
	struct td_inlet_anchor *anchors;
	uint64_t anchored_ms; /* when they were last checked */
	/* `goals` are the ends at the time goal_ms, which becomes settled_ms once they are reached. */
	uint64_t *goals, goal_ms, settled_ms, saved_settled_ms;
	uint64_t goal_causes[SH_SHARDS_MAX];
	Troupe__Inlets__Position *recovered; /* the stored position while its `passed` counts */
	bool is_saved, has_read, has_waited;
};
/* Connects at the stored position, or checks the topic now and then. This function and the next
 * return RT_E_CORRUPT if the topic has lost messages, and RT_E_AGAIN if it has only changed. After
 * any error, close the source and clear the batch. */
rt_err td_inlet_source_check(
	struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info);
/* Fills an empty batch, unless the inlet is paused. All messages read so far must be done. */
rt_err td_inlet_source_read(struct td_inlet *inlet, struct td_inlet_source *source,
	struct td_inlet_batch *batch, struct rt_errinfo *info);
uint64_t td_inlet_source_lag(const struct td_inlet_source *source);
void td_inlet_source_close(struct td_inlet_source *source);

/* ---- kafka_offsets.c ---- */
#define TD_INLET_PARTITIONS 4096u
/* A record that was read, and the first offsets up to it from its time on, and after its time. */
struct td_inlet_anchor {
	uint64_t offset, time_ms, found[2];
};
/* Sets each partition's first offset at or after a time, if it has one. The times -2 and -1 stand
 * for its beginning, and for the end of what is committed. */
rt_err td_inlet_offsets_find(
	struct td_inlet_client *kafka, int64_t time_ms, uint64_t *out, struct rt_errinfo *info);
/* Checks that the topic is still the one that was read, with the errors of td_inlet_source_check.
 * Pass `is_thorough` before the position is stored. */
rt_err td_inlet_offsets_probe(struct td_inlet *inlet, struct td_inlet_source *source,
	bool is_thorough, struct rt_errinfo *info);
rt_err td_inlet_fail_replaced(
	const struct td_inlet *inlet, uint32_t partition, struct rt_errinfo *info);

/* ---- signatures.c ---- */
#define TD_INLET_SECRETS 4u
struct td_inlet_secrets {
	struct rt_bytes keys[TD_INLET_SECRETS];
	uint32_t count;
};
/* Reads the inlet's signing secrets into the arena. With NULL as inlet, it only checks the file. */
rt_err td_inlet_secrets_read(const char *path, const struct td_inlet *inlet, struct rt_arena *arena,
	struct td_inlet_secrets *out, struct rt_errinfo *info);
/* Returns NULL, and sets the message's id, if it is signed. Otherwise returns what is wrong. */
const char *td_inlet_verify(const struct td_inlet *inlet, const struct td_inlet_secrets *secrets,
	Troupe__Inlets__Message *message, struct rt_arena *arena);

/* ---- runner.c ---- */
/* The function of an inlet's thread. */
void td_inlet_run(void *arg);

#endif
