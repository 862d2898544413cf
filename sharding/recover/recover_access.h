/*
 * recover_access.h - copies the tokens, the audit log and the erasures into a recovered cluster.
 *
 * They are entities in the meta group's log, which a recovery starts afresh. They are copied so
 * that clients can keep using their tokens after the outage, and so that nobody can use a recovery
 * to erase the record of who did what.
 *
 * Limits: only the newest SH_TRAIL_KEPT_BYTES of the audit log are kept, renumbered from 1.
 */
#ifndef SHARDING_RECOVER_RECOVER_ACCESS_H
#define SHARDING_RECOVER_RECOVER_ACCESS_H

#include "sharding/recover/meta_log.h"

#define SH_TRAIL_KEPT_BYTES ((uint64_t)256 << 20)

/* Passes the records of a meta group's log to a visitor, in order. */
struct sh_meta_source {
	rt_err (*read)(void *arg, ps_visit_fn *visit, void *visit_arg, struct rt_errinfo *info);
	void *arg;
};
struct sh_meta_source sh_meta_source_of(struct ps_store *store);

/* Appends the records of the tokens, the audit log and the erasures to the meta group's new log.
 * Takes only the newest trail_bytes of the audit log, and no entry that a sweep has removed. */
rt_err sh_access_records(struct sh_meta_source source, uint64_t trail_bytes,
	struct sh_meta_log *log, struct rt_errinfo *info);

#endif
