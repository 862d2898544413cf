/*
 * recover_tables.h - carries the tables of the meta group (actors/system/consumer_table.h) over into a
 * recovered or restored cluster, whose meta log starts afresh. stored_state.h says which.
 *
 * Consumers stay registered, so that sweeps and erasures know of them before their workers are back.
 * The positions of outlets and subscriptions are rows of their home shards, which count only for these
 * entries; if a home is lost, its entries' older positions remain. The entries keep the old cluster's
 * id, so they deliver nothing until an operator has decided how they go on
 * (actors/consumer/subscription/subscription.c).
 */
#ifndef SHARDING_RECOVER_RECOVER_TABLES_H
#define SHARDING_RECOVER_RECOVER_TABLES_H

#include "persistence/pid_table.h"
#include "sharding/recover/recover_positions.h"

/* Appends a record for each row to the meta group's new log. `untold` may be NULL. Its keys are the
 * types in which a restore has repeated an erasure whose notice lies after the restore point. The
 * projections that follow one are listed as not told, until they are rebuilt. */
RT_NODISCARD rt_err sh_tables_records(struct ps_store *store, const struct sh_positions *positions,
	const struct ps_pid_table *untold, struct sh_meta_log *log, struct rt_errinfo *info);

#endif
