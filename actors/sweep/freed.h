/*
 * freed.h - the query Deleted (proto/sweeps.proto), by which an import learns of deleted entities
 * whose tombstones are gone.
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_SWEEP_FREED_H
#define ACTORS_SWEEP_FREED_H

#include "actors/entity/shard.h"

/* Responds to the query Deleted. A reader thread reads the next rows in which the shard has
 * recorded what its sweeps removed (removal_log.h). */
void ac_freed_call(struct ac_shard *shard, struct ac_call *call);

#endif
