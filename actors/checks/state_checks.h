/*
 * state_checks.h - compares the states and snapshots of workers' entities with replays of their events.
 *
 * A digest cannot see all that `evolve` depends on, so a snapshot may be of other code than its release
 * says. Each snapshot that a worker loads is checked while the worker's budget for that type lasts
 * (actors/work/type_status.c), and later one state now and then:
 *
 *   held state --> stored state --> a replay --either differs--> all again --differ--> a second replay
 *
 * If the replays agree, an entry in the catalog retires the type's snapshots, and all nodes load its
 * entities again. Otherwise `evolve` is not deterministic, and only the status says so.
 *
 * Threads: one shard thread, which has at most one read in flight. The held state is read like a query.
 * The other reads run beside the entity, so a command waits for one of their turns at most.
 */
#ifndef ACTORS_CHECKS_STATE_CHECKS_H
#define ACTORS_CHECKS_STATE_CHECKS_H

#include "actors/entity/shard.h"

struct ac_state_checks;
/* Asks the catalog to raise the release's number of retirements to `count`. */
typedef void ac_retire_snapshots(void *arg, const struct ac_type *type, uint32_t count);

/* Takes the samples of the host's proxies from now on. `submit` is as in actors/consumer/feed/request.h. */
struct ac_state_checks *ac_state_checks_new(struct ac_host *host,
	void (*submit)(void *arg, struct ac_call *chain), ac_retire_snapshots *retire, void *arg);
/* Ends the check in flight, and takes no further samples. */
void ac_state_checks_stop(struct ac_state_checks *checks);
void ac_state_checks_free(struct ac_state_checks *checks);

#endif
