/*
 * recover_tables.h - copies the meta group's tables (actors/system/consumer_table.h) into a
 * recovered or restored cluster, whose meta log starts afresh. stored_state.h lists which tables.
 *
 * Consumers stay registered, so that sweeps and erasures know of them before their workers return.
 * An outlet or a subscription stores its position in its home shard, the shard that its name hashes
 * to. That position is valid only together with the consumer's entry in the registry table. If the
 * home shard is lost, an older position that the entry holds is used. The entries keep the old
 * cluster's id, so nothing is delivered until an operator decides how to continue
 * (actors/consumer/subscription/subscription.c).
 */
#ifndef SHARDING_RECOVER_RECOVER_TABLES_H
#define SHARDING_RECOVER_RECOVER_TABLES_H

#include "persistence/pid_table.h"
#include "sharding/recover/recover_positions.h"

/* Appends a record to the meta group's new log for each row of the tables that are copied.
 * `untold`, which may be NULL, lists the aggregate types to which a restore has reapplied an
 * erasure made after the restore point. Projections of those types never learn of the erasure, so
 * they are listed as "not told" until rebuilt. */
rt_err sh_tables_records(struct ps_store *store, const struct sh_positions *positions,
	const struct ps_pid_table *untold, struct sh_meta_log *log, struct rt_errinfo *info);

#endif
