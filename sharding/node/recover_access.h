/*
 * recover_access.h - carries the tokens and the audit trail over into a recovered cluster.
 *
 * Both are entities in the meta group's log, which a recovery starts afresh. Services must not need
 * new tokens on top of an outage, and a recovery must not be a way to erase who did what.
 *
 * Limits: only the newest SH_TRAIL_KEPT_BYTES of the audit trail are kept, renumbered from 1.
 */
#ifndef SHARDING_NODE_RECOVER_ACCESS_H
#define SHARDING_NODE_RECOVER_ACCESS_H

#include "sharding/node/meta_log.h"

#define SH_TRAIL_KEPT_BYTES ((uint64_t)256 << 20)

/* Appends the records of the tokens, and the newest trail_bytes of the audit trail, to the meta
 * group's new log. */
RT_NODISCARD rt_err sh_access_records(struct ps_store *store, uint64_t trail_bytes,
	struct sh_meta_log *log, struct rt_errinfo *info);

#endif
