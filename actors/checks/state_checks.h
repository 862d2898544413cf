/*
 * state_checks.h - compares the states and snapshots of workers' entities with replays of events.
 *
 * A release's code digest cannot cover all that `evolve` depends on, so a snapshot may come from
 * other code than its release says. Each snapshot that a worker loads is checked while the worker's
 * budget for that type lasts (actors/work/type_status.c). After that, states are sampled
 * occasionally. A check reads the state in the worker's memory, the state from the snapshot, and a
 * full replay. If they differ, it reads all three again, and then replays a second time.
 *
 * If both replays agree, a catalog entry retires (invalidates) the type's snapshots, and all nodes
 * reload its entities. Otherwise `evolve` is not deterministic, and only the status reports that.
 *
 * A check whose worker ends or hangs is not retried.
 *
 * Threads: one shard thread, with at most one read in flight. The state in memory is read like a
 *          query. The other reads run beside the entity, so a command waits for at most one of
 *          their turns.
 */
#ifndef ACTORS_CHECKS_STATE_CHECKS_H
#define ACTORS_CHECKS_STATE_CHECKS_H

#include "actors/entity/shard.h"

struct ac_state_checks;
/* A callback that invalidates the type's snapshots. `count` is the new total of times that they
 * have been invalidated. */
typedef void ac_retire_snapshots(void *arg, const struct ac_type *type, uint32_t count);

/* Starts to sample the states of the host's entities that run in workers. `submit` is as in
 * actors/consumer/feed/request.h. */
struct ac_state_checks *ac_state_checks_new(struct ac_host *host,
	void (*submit)(void *arg, struct ac_call *chain), ac_retire_snapshots *retire, void *arg);
/* Ends the check in flight, and takes no further samples. */
void ac_state_checks_stop(struct ac_state_checks *checks);
void ac_state_checks_free(struct ac_state_checks *checks);

#endif
