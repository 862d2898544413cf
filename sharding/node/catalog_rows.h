/*
 * catalog_rows.h - stores a node's copy of the catalog (actors/contract/catalog.h) as one metadata
 * row per entry. With this copy a node knows the workers' types as soon as it starts, even without
 * a replica of the meta group.
 *
 * Blocking: sh_catalog_rows_load and sh_catalog_rows_records read the store. Call them while no
 *           shard thread runs.
 */
#ifndef SHARDING_NODE_CATALOG_ROWS_H
#define SHARDING_NODE_CATALOG_ROWS_H

#include "actors/contract/catalog.h"
#include "sharding/region/region.h"

RT_NODISCARD rt_err sh_catalog_rows_load(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info);
/* Adds the catalog's unsaved entries to the region's next write. Call it on the thread that owns
 * the meta group. */
void sh_catalog_rows_save(struct sh_region *region, const struct ac_registry *registry);

/* A list of encoded records for the meta group's new log in a recovery. sh_catalog_rows_records
 * appends the catalog to it, from the rows and from the old log. */
struct sh_catalog_records {
	uint64_t term;       /* in: the Raft term to give the records */
	struct rt_bytes *at; /* the records; the array and each record are malloc'd */
	uint32_t count, cap;
};
RT_NODISCARD rt_err sh_catalog_rows_records(
	struct ps_store *store, struct sh_catalog_records *records, struct rt_errinfo *info);

#endif
