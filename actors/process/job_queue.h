/*
 * job_queue.h - the deeds of one process manager that are under way.
 *
 * Those of a shard stand in the log's order. Of each entity the newest is known: a later one waits
 * for it.
 *
 * Threads: one at a time.
 * Memory:  deeds stay the owner's.
 */
#ifndef ACTORS_PROCESS_JOB_QUEUE_H
#define ACTORS_PROCESS_JOB_QUEUE_H

#include "actors/process/job.h"

#define AC_JOB_QUEUE_BUCKETS 1024u

struct ac_job_queue_shard {
	TAILQ_HEAD(, ac_job) list;
	uint32_t count;
	size_t bytes;
};

struct ac_job_queue {
	struct ac_job_queue_shard *shards;
	uint32_t count; /* of all shards */
	struct ac_job *newest[AC_JOB_QUEUE_BUCKETS];
};

void ac_job_queue_init(struct ac_job_queue *job_queue, uint32_t shard_count);
void ac_job_queue_done(struct ac_job_queue *job_queue);

/* Of the entity whose event this is; NULL: none of its deeds is under way. */
struct ac_job *ac_job_queue_newest(
	struct ac_job_queue *job_queue, const struct ac_projection_event *event);

/* Behind the others of its shard and of its entity. */
void ac_job_queue_add(struct ac_job_queue *job_queue, struct ac_job *job);
void ac_job_queue_remove(struct ac_job_queue *job_queue, struct ac_job *job);

#endif
