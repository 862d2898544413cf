/* sweep_calls.h - the names used in calls that remove data (proto/sweeps.proto). */
#ifndef ACTORS_CONTRACT_SWEEP_CALLS_H
#define ACTORS_CONTRACT_SWEEP_CALLS_H

#include "persistence/record.h"
#include "proto/sweeps.pb-c.h"
#include "proto/wire.h"

#define AC_SWEEPS_TYPE    "$sweeps"
#define AC_SWEEPS_ALL     "all" /* the id in operators' calls; all other ids are shard numbers */
/* A built-in command of every entity, which deletes it. Its payload is a Delete. */
#define AC_DELETE_COMMAND "$Delete"
/* The `by` of the commands that a retention rule sends. No token name can have it. */
#define AC_RETENTION_BY   "$retention"
#define AC_DAY_MS         (UINT64_C(24) * 60 * 60 * 1000)
#define AC_TOMBSTONE_MS   (35 * AC_DAY_MS) /* after which a sweep frees a deleted entity's id */
#define AC_SWEEPS_ARE_OFF                                                                        \
	"nothing can be deleted or swept yet; run `troupe cluster upgrade` once every node has " \
	"version 0.12.0 or later"

static inline bool ac_sweeps_is_call(const struct pr_call *in)
{
	return rt_bytes_is(in->type, AC_SWEEPS_TYPE);
}

static inline bool ac_delete_is_command(struct rt_bytes name)
{
	return rt_bytes_is(name, AC_DELETE_COMMAND);
}

/* Returns true for the last event of a tombstone, which no aggregate gets. */
static inline bool ac_event_is_deleted(struct rt_bytes manifest)
{
	return manifest.size > 0 && manifest.data[0] == '$' &&
	       rt_bytes_is(manifest, PS_DELETED_EVENT);
}

/* Returns true if the shard has planned the sweep with this id, or has failed to. */
static inline bool ac_sweep_has_ended(const Troupe__Sweeps__Shard *shard, uint64_t id)
{
	return shard->id == id &&
	       (strcmp(shard->state, "done") == 0 || strcmp(shard->state, "failed") == 0);
}

#endif
