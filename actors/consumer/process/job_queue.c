/* job_queue.c - the lists of jobs by shard, and the hash table of each entity's newest job. */
#include "actors/consumer/process/job_queue.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

void ac_job_queue_init(struct ac_job_queue *job_queue, uint32_t shard_count)
{
	*job_queue = (struct ac_job_queue){0};
	job_queue->shards = RT_MUST(calloc(shard_count, sizeof(*job_queue->shards)));
	for (uint32_t i = 0; i < shard_count; i++) {
		TAILQ_INIT(&job_queue->shards[i].list);
	}
}

void ac_job_queue_done(struct ac_job_queue *job_queue)
{
	free(job_queue->shards);
	job_queue->shards = NULL;
}

static uint64_t job_queue_hash_of(const struct ac_projection_event *event)
{
	return rt_hash(event->id, strlen(event->id)) ^ rt_hash(event->type, strlen(event->type));
}

/* Returns the link that points, or would point, to the entity's newest job. */
static struct ac_job **job_queue_find(
	struct ac_job_queue *job_queue, const struct ac_projection_event *event, uint64_t hash)
{
	struct ac_job **slot = &job_queue->newest[hash % AC_JOB_QUEUE_BUCKETS];
	while (*slot != NULL &&
		((*slot)->hash != hash || strcmp((*slot)->event.id, event->id) != 0 ||
			strcmp((*slot)->event.type, event->type) != 0)) {
		slot = &(*slot)->bucket;
	}
	return slot;
}

struct ac_job *ac_job_queue_newest(
	struct ac_job_queue *job_queue, const struct ac_projection_event *event)
{
	return *job_queue_find(job_queue, event, job_queue_hash_of(event));
}

static size_t size_of(const struct ac_job *job)
{
	return sizeof(*job) + job->event.payload.size;
}

void ac_job_queue_add(struct ac_job_queue *job_queue, struct ac_job *job)
{
	struct ac_job_queue_shard *shard = &job_queue->shards[job->event.shard];
	job->hash = job_queue_hash_of(&job->event);
	struct ac_job **newest = job_queue_find(job_queue, &job->event, job->hash);
	if (*newest != NULL) {
		(*newest)->after = job;
		job->bucket = (*newest)->bucket;
	}
	*newest = job;
	TAILQ_INSERT_TAIL(&shard->list, job, place);
	shard->count++;
	shard->bytes += size_of(job);
	job_queue->count++;
}

void ac_job_queue_remove(struct ac_job_queue *job_queue, struct ac_job *job)
{
	struct ac_job_queue_shard *shard = &job_queue->shards[job->event.shard];
	TAILQ_REMOVE(&shard->list, job, place);
	shard->count--;
	shard->bytes -= size_of(job);
	job_queue->count--;
	struct ac_job **newest = job_queue_find(job_queue, &job->event, job->hash);
	if (*newest == job) {
		*newest = job->bucket;
	}
}
