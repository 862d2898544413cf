/*
 * catalog_rows.h - stores a node's copy of the catalog (actors/catalog/catalog.h) as one metadata
 * row per entry. With this copy a node knows the workers' types as soon as it starts, even without
 * a replica of the meta group.
 *
 * A key is "catalog", 0, and the sequence number as u64; an empty row marks the end. A recovery can
 * rebuild the catalog's events from these rows.
 *
 * Blocking: sh_catalog_rows_load and sh_catalog_rows_records read the store. Call them while no
 *           shard thread runs.
 */
#ifndef SHARDING_RECOVER_CATALOG_ROWS_H
#define SHARDING_RECOVER_CATALOG_ROWS_H

#include "actors/catalog/catalog.h"
#include "sharding/recover/meta_log.h"
#include "sharding/region/region.h"

rt_err sh_catalog_rows_load(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info);
/* Adds the catalog's unsaved entries to the region's next write. Call it on the thread that owns
 * the meta group. */
void sh_catalog_rows_save(struct sh_region *region, const struct ac_registry *registry);

/* Appends the catalog, from this node's metadata rows and from the meta group's old log, to the new
 * log of a recovery. Also stores a metadata row for each catalog entry that has none. Otherwise,
 * after the next start, a built-in example could serve a type name that a worker has taken over. */
rt_err sh_catalog_rows_records(
	struct ps_store *store, struct sh_meta_log *log, struct rt_errinfo *info);

#endif
