/*
 * sweep_job.h - one call to "$sweeps/all" (proto/sweeps.proto), or one sweep that the coordinator starts by
 * itself. Private to these files:
 *
 *   sweeps.c     takes the calls, and keeps the retention rules
 *   sweep_erasures.c  prepares an erasure or redaction: the catalog, the marks of modules, the receipt
 *   sweep_holders.c   finds the consumers and schedules that hold records back
 *   sweep_job.c       sends the request to the leader of each shard
 *   sweep_upkeep.c    starts the daily sweep, and the erasure of deleted owners' fields
 *
 * Threads: the meta group's thread.
 */
#ifndef SHARDING_SERVICES_SWEEP_JOB_H
#define SHARDING_SERVICES_SWEEP_JOB_H

#include "actors/call/sweep_calls.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/features.h"
#include "actors/consumer/feed/request.h"
#include "actors/system/consumer_table.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "sharding/node/node_core.h"
#include "sharding/services/sweep_answers.h"
#include "sharding/shard.h"

struct sh_sweep_part {
	struct sh_sweep_job *job;
	struct ac_request *request;
	Troupe__Sweeps__Shard *report; /* NULL if the leader did not respond */
	Troupe__Sweeps__Shard missed;
};

/* A shard reports only its newest sweep. So one that has ended the coordinator's is not asked again, or two
 * such sweeps would restart each other. */
struct sh_sweep_progress {
	uint64_t id;
	bool has_ended[SH_SHARDS_MAX + 1];
	bool is_incomplete; /* a shard has failed, or has left entities alone */
};

struct sh_sweep_job {
	struct sh_sweeps *sweeps;
	struct ac_call *call; /* NULL if the coordinator has started it */
	/* Without a call: the pointer to the job, and what runs once all leaders have responded. That
	 * function frees the job sooner or later. */
	struct sh_sweep_job **slot;
	void (*reported)(struct sh_sweep_job *job, bool has_ended);
	struct sh_sweep_progress *progress; /* or NULL */
	bool has_meta_group;                /* it is swept too */
	struct ac_request *request;
	struct rt_arena arena;
	Troupe__Sweeps__Start *given; /* the caller's; NULL unless this is a Start */
	Troupe__Sweeps__Start start;  /* for the leaders */
	struct ac_catalog_read catalog;
	const Troupe__Consumer__Table *table; /* the one that is being worked through */
	size_t next;                          /* its next row, or the next type */
	size_t process_cap, checkpoints, scheduled_cap;
	struct sh_sweep_answers *answers;
	struct sh_sweep_part *parts;
	uint32_t part_count, parts_left;
};

struct sh_sweeps {
	struct sh_node *node;
	struct ac_request_port port;
	struct rt_timer timer;
	struct sh_sweep_job *daily, *owners, *marks;
	struct sh_sweep_progress daily_progress, owners_progress;
	uint64_t started_ms; /* wall-clock time of the node's start */
	uint64_t swept_day, tried_day, retry_at_ms;
	/* The end of the meta group's log and the day when the table of owners was last found empty. */
	uint64_t owners_offset, owners_day;
	uint64_t owners_at_ms, marks_at_ms; /* no job begins earlier */
	uint32_t owners_failures;
};

static inline bool sh_sweep_job_logs(const struct sh_sweep_job *job)
{
	return ac_feature_is_on(job->sweeps->node->registry, AC_FEATURE_REMOVALS);
}

/* ---- sweep_job.c ---- */

struct sh_sweep_job *sh_sweep_job_new(struct sh_sweeps *sweeps, struct ac_call *call);
/* Responds to the call, if there is one. */
void sh_sweep_job_free(struct sh_sweep_job *job);
/* Ends the job with the error of one of its own calls. */
void sh_sweep_job_fail(struct sh_sweep_job *job, const struct ac_call *failed);
/* The results of these four live as long as the job. The third returns NULL for a malformed message.
 * The fourth returns the state that a query has read, or NULL after it has ended the job. */
void *sh_sweep_job_alloc(struct sh_sweep_job *job, size_t size);
char *sh_sweep_job_copy(struct sh_sweep_job *job, struct rt_bytes text);
void *sh_sweep_job_unpack(struct sh_sweep_job *job, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes packed);
void *sh_sweep_job_state(struct sh_sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor);
void sh_sweep_job_reply(struct sh_sweep_job *job, const ProtobufCMessage *message);
/* Sends job->start to the leaders, or asks for their status if it has no id. */
void sh_sweep_job_ask_shards(struct sh_sweep_job *job);

/* Each of these takes the job through all later stages. */
void sh_sweep_job_read_rules(struct sh_sweep_job *job);
void sh_sweep_job_read_catalog(struct sh_sweep_job *job);
void sh_sweep_job_read_holders(struct sh_sweep_job *job);

/* ---- sweep_erasures.c ---- */

/* Adds the marks of this node's modules to the table of marks. A job without a call ends with that. */
void sh_sweep_job_store_marks(struct sh_sweep_job *job);
/* Handles the command Conclude. Returns false, with the call failed, if it is invalid. */
bool sh_sweep_job_conclude(struct sh_sweep_job *job);

/* ---- sweep_upkeep.c ---- */

void sh_sweeps_tick(struct rt_thread *thread, struct rt_timer *timer);

#endif
