/*
 * recover_access.h - tokens and the audit trail go on into the cluster that is recovered.
 *
 * Both are entities in the log of the meta group, which is begun anew. Services must not need new
 * tokens on top of the bad day, and a recovery must not be a way to forget who did what.
 *
 * Limits: of a longer trail the newest SH_TRAIL_KEPT_BYTES are kept, and numbered from 1.
 */
#ifndef SHARDING_NODE_RECOVER_ACCESS_H
#define SHARDING_NODE_RECOVER_ACCESS_H

#include "sharding/node/catalog_rows.h"

#define SH_TRAIL_KEPT_BYTES ((uint64_t)256 << 20)

/* Appends their records as they are to stand in the new log. */
RT_NODISCARD rt_err sh_access_records(struct ps_store *store, uint64_t trail_bytes,
	struct sh_catalog_records *records, struct rt_errinfo *info);

#endif
