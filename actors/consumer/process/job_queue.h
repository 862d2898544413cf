/*
 * job_queue.h - the jobs that one process manager has in progress.
 *
 * Each shard's jobs are kept in log order. A hash table finds each entity's newest job, for which a
 * later job of that entity must wait.
 *
 * Threads: not thread-safe.
 * Memory:  the queue does not own the jobs.
 */
#ifndef ACTORS_CONSUMER_PROCESS_JOB_QUEUE_H
#define ACTORS_CONSUMER_PROCESS_JOB_QUEUE_H

#include "actors/consumer/process/job.h"

#define AC_JOB_QUEUE_BUCKETS 1024u

struct ac_job_queue_shard {
	TAILQ_HEAD(, ac_job) list;
	uint32_t count;
	size_t bytes;
};

struct ac_job_queue {
	struct ac_job_queue_shard *shards;
	uint32_t count; /* number of jobs in all shards */
	struct ac_job *newest[AC_JOB_QUEUE_BUCKETS];
};

void ac_job_queue_init(struct ac_job_queue *job_queue, uint32_t shard_count);
void ac_job_queue_done(struct ac_job_queue *job_queue);

/* Returns the newest job of the event's entity, or NULL if that entity has no job in progress. */
struct ac_job *ac_job_queue_newest(
	struct ac_job_queue *job_queue, const struct ac_projection_event *event);

/* Appends a job after the other jobs of its shard and of its entity. */
void ac_job_queue_add(struct ac_job_queue *job_queue, struct ac_job *job);
void ac_job_queue_remove(struct ac_job_queue *job_queue, struct ac_job *job);

#endif
