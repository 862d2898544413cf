/*
 * recover_inlets.h - takes each inlet back to before the first of its commands that a recovery loses.
 *
 * The survivor's shards may lag by different amounts, so a stored position can lie beyond lost
 * commands. The messages that have survived are then recognized by their command ids.
 */
#ifndef SHARDING_RECOVER_RECOVER_INLETS_H
#define SHARDING_RECOVER_RECOVER_INLETS_H

#include "sharding/recover/recover_runs.h"

enum sh_inlets_change {
	SH_INLETS_REWIND,
	/* For a restore to before an erasure: adds one row for each inlet that reads a topic, which
	 * would bring the erased values back. */
	SH_INLETS_PAUSE
};

/* Adds the timer rows for the inlets' shard to `rows`. last[shard] is the end of each log. */
rt_err sh_inlets_recover(struct ps_store *store, const uint64_t *last, enum sh_inlets_change change,
	struct rt_byte_list *rows, struct rt_errinfo *info);

#endif
