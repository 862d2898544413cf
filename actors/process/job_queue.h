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

#define AC_AGENDA_BUCKETS 1024u

struct ac_agenda_shard {
	TAILQ_HEAD(, ac_deed) list;
	uint32_t count;
	size_t bytes;
};

struct ac_agenda {
	struct ac_agenda_shard *shards;
	uint32_t count; /* of all shards */
	struct ac_deed *newest[AC_AGENDA_BUCKETS];
};

void ac_agenda_init(struct ac_agenda *agenda, uint32_t shard_count);
void ac_agenda_done(struct ac_agenda *agenda);

/* Of the entity whose event this is; NULL: none of its deeds is under way. */
struct ac_deed *ac_agenda_newest(struct ac_agenda *agenda, const struct ac_projection_event *event);

/* Behind the others of its shard and of its entity. */
void ac_agenda_add(struct ac_agenda *agenda, struct ac_deed *deed);
void ac_agenda_remove(struct ac_agenda *agenda, struct ac_deed *deed);

#endif
