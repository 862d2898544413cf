/*
 * catalog_rows.h - a node's copy of the catalog (actors/contract/catalog.h) in its store, a row
 * for each entry. With it a node knows the types of workers from its start, also if it has no
 * replica of the meta group.
 *
 * Blocking: load and records read the store; no worker runs then.
 */
#ifndef SHARDING_NODE_CATALOG_ROWS_H
#define SHARDING_NODE_CATALOG_ROWS_H

#include "actors/contract/catalog.h"
#include "sharding/region/region.h"

RT_NODISCARD rt_err sh_catalog_rows_load(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info);
/* On the worker of the meta group: what is new goes into its next round. */
void sh_catalog_rows_save(struct sh_region *region, const struct ac_registry *registry);

/* The catalog as records for a new log of the meta group, from the rows and from the old log. */
struct sh_catalog_records {
	uint64_t term;       /* in */
	struct rt_bytes *at; /* malloc'd, and each of them */
	uint32_t count, cap;
};
RT_NODISCARD rt_err sh_catalog_rows_records(
	struct ps_store *store, struct sh_catalog_records *records, struct rt_errinfo *info);

#endif
