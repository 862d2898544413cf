/*
 * freed.h - the query Deleted (proto/sweeps.proto), by which an import learns of deleted entities
 * whose tombstones are gone.
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_SWEEP_FREED_H
#define ACTORS_SWEEP_FREED_H

#include "actors/entity/shard.h"

/* Reads the next rows of the shard's log of removals on a reader thread, and responds. */
void ac_freed_call(struct ac_shard *shard, struct ac_call *call);

#endif
