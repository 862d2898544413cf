/*
 * retention.h - applies retention rules to entities, between the two phases of a sweep's plan.
 *
 * It deletes idle entities, and sends the carry command to those with old events. Before old events
 * are removed, it reads the entity's state with them and without them, and keeps them if the two
 * differ. So a wrong carry command, or a deploy that changes `evolve`, loses nothing.
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_SWEEP_RETENTION_H
#define ACTORS_SWEEP_RETENTION_H

#include "actors/consumer/feed/request.h"
#include "actors/sweep/plan.h"

struct ac_retention;

/* Starts to apply the retention rules to the plan's entities. `done` runs once that has finished,
 * and never inside this call. */
struct ac_retention *ac_retention_start(struct ac_plan *plan, const struct ac_request_port *port,
	void (*done)(void *arg), void *arg);
/* Cancels the remaining retention work, and frees `retention`. Does nothing if it is NULL. */
void ac_retention_free(struct ac_retention *retention);

#endif
