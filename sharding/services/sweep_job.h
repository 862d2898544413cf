/*
 * sweep_job.h - one call to "$sweeps/all" (proto/sweeps.proto), or one sweep that the coordinator
 * starts by itself. Private to these files:
 *
 *   sweeps.c          receives the calls, and stores the retention rules
 *   sweep_erasures.c  prepares an erasure or redaction: catalog, personal-field markers, receipt
 *   sweep_holders.c   finds the consumers and schedules that hold records back
 *   sweep_answers.c   finds out which commands of runs will not be sent again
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
#include "proto/sweeps.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "sharding/node/node_core.h"
#include "sharding/shard.h"

struct sh_sweep_part {
	struct sh_sweep_job *job;
	struct ac_request *request;
	Troupe__Sweeps__Shard *report; /* NULL if the leader did not respond */
	Troupe__Sweeps__Shard missed;
};

/* Records which shards have finished a sweep that the coordinator started by itself. These shards
 * are not asked again: a shard reports only its newest sweep, so two such sweeps would keep
 * restarting each other. */
struct sh_sweep_progress {
	uint64_t id;
	bool has_ended[SH_SHARDS_MAX + 1];
	bool is_incomplete; /* a shard has failed, or has skipped entities */
};

struct sh_sweep_job {
	struct sh_sweeps *sweeps;
	struct ac_call *call; /* NULL if the coordinator has started the job */
	/* For a job that the coordinator started: `slot` is a pointer to this job, which is set to
	 * NULL when the job is freed. `reported` runs once all shards' leaders have responded, and
	 * must eventually free the job. */
	struct sh_sweep_job **slot;
	void (*reported)(struct sh_sweep_job *job, bool has_ended);
	struct sh_sweep_progress *progress; /* may be NULL */
	bool has_meta_group;                /* the meta group is swept too */
	struct ac_request *request;
	/* continues the job after its call to a key-value table in the meta group */
	void (*then)(struct sh_sweep_job *job);
	/* Repeats the query for the inlets, or for a process manager's checkpoints. It is initialized
	 * once `retries` is above 0. */
	struct rt_timer retry;
	uint32_t retries;
	struct rt_arena arena;
	Troupe__Sweeps__Start *given; /* the caller's request, if the command starts a sweep */
	Troupe__Sweeps__Start start;  /* the request that is sent to the leaders */
	/* A leader before 0.23.0 could erase the wrong values. So the leaders get the command Rewrite
	 * instead of Start, which such a leader rejects. */
	bool has_exact_marks;
	struct ac_catalog_read catalog;
	/* the meta group's key-value table that the job read last */
	const Troupe__Consumer__Table *table;
	/* the deleted entities whose personal fields in other entities the job erases */
	const Troupe__Consumer__Table *owners;
	/* Loop cursor: the index of the next row of `owners`, or of the next aggregate type. */
	size_t next;
	size_t process_cap, scheduled_cap;
	/* index in start.processes of the next process manager whose checkpoint is to be read */
	size_t checkpoints;
	/* For the query Removals: the number of deleted entities whose personal fields in other
	 * entities are still to be erased. */
	uint64_t owner_count;
	/* The process manager that the shards are being asked about, and the index after it in
	 * start.processes. */
	Troupe__Sweeps__Process *process;
	size_t next_process;
	bool is_unsaved; /* `process` is still at an event from before the job. */
	bool has_waited;
	uint64_t waits_until_ms; /* when the job stops waiting for such events */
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
	/* The meta group's last offset, and swept_day, when the "owners" table was last read. That
	 * table lists deleted entities whose personal fields in other entities must be erased. Both
	 * are 0 while it still lists fields to erase, so that it is read again. */
	uint64_t owners_offset, owners_day;
	/* the earliest times at which the jobs `owners` and `marks` may start again */
	uint64_t owners_at_ms, marks_at_ms;
	uint32_t owners_failures;
};

/* Returns true if the cluster keeps a log of removals and erasures. */
static inline bool sh_sweep_job_logs(const struct sh_sweep_job *job)
{
	return ac_feature_is_on(job->sweeps->node->registry, AC_FEATURE_REMOVALS);
}

/* ---- sweep_job.c ---- */

struct sh_sweep_job *sh_sweep_job_new(struct sh_sweeps *sweeps, struct ac_call *call);
/* Frees the job, and responds to its call if there is one. */
void sh_sweep_job_free(struct sh_sweep_job *job);
/* Ends the job with the error of one of its own calls. */
void sh_sweep_job_fail(struct sh_sweep_job *job, const struct ac_call *failed);
/* The next five functions return memory that lives as long as the job. sh_sweep_job_unpack and
 * sh_sweep_job_unpack_reply return NULL for a malformed message or a failed call.
 * sh_sweep_job_state returns the entity state that `call` has read; on an error it ends the job and
 * returns NULL. */
void *sh_sweep_job_alloc(struct sh_sweep_job *job, size_t size);
char *sh_sweep_job_copy(struct sh_sweep_job *job, struct rt_bytes text);
void *sh_sweep_job_unpack(struct sh_sweep_job *job, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes packed);
void *sh_sweep_job_unpack_reply(struct sh_sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor);
void *sh_sweep_job_state(struct sh_sweep_job *job, const struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor);
/* Stores `row` in the table `id` (consumer_table.h) or, if `row` is NULL, reads that table into
 * job->table. Then calls `then`, or ends the job if the call has failed. */
void sh_sweep_job_call_table(struct sh_sweep_job *job, const char *id,
	const Troupe__Consumer__Row *row, void (*then)(struct sh_sweep_job *job));
void sh_sweep_job_reply(struct sh_sweep_job *job, const ProtobufCMessage *message);
/* Sends the request job->start to the shards' leaders. For the query Status, asks them for the
 * reports of job->start.id instead. */
void sh_sweep_job_ask_shards(struct sh_sweep_job *job);

/* Each of these functions starts one stage of the job; the later stages follow by themselves. */
void sh_sweep_job_read_rules(struct sh_sweep_job *job);
void sh_sweep_job_read_catalog(struct sh_sweep_job *job);
void sh_sweep_job_read_holders(struct sh_sweep_job *job);
void sh_sweep_job_read_answered(struct sh_sweep_job *job);

/* ---- sweep_erasures.c ---- */

/* Stores in the cluster's table of markers which fields this node's C modules declare as personal.
 * A job that no client has requested (its `call` is NULL) ends after this stage. */
void sh_sweep_job_store_marks(struct sh_sweep_job *job);
/* Handles the command Conclude, which logs the outcome of an erasure or a redaction. Returns false,
 * with the call failed, if it is invalid. */
bool sh_sweep_job_conclude(struct sh_sweep_job *job);

/* ---- sweep_upkeep.c ---- */

void sh_sweeps_tick(struct rt_thread *thread, struct rt_timer *timer);

#endif
