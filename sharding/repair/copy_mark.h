/*
 * copy_mark.h - detects that a single node starts from a copy of its data directory.
 *
 * The copy may be older than what subscriptions and outlets have delivered. Their positions were
 * copied too, so nothing in the store shows that. But a copied file has a new identity. Each start
 * writes a marker file that holds its own inode or creation time, and the next start checks it.
 *
 * Limits: a file system that is rolled back to a snapshot keeps its inodes, and is not detected.
 */
#ifndef SHARDING_REPAIR_COPY_MARK_H
#define SHARDING_REPAIR_COPY_MARK_H

#include "persistence/store.h"

#define SH_COPY_MARK "started"

/* Checks whether the data directory was copied, and rewrites the marker file that detects this.
 * Sets *out_copied_ms to the time of the last start from a copy, or to 0. In a cluster of several
 * nodes a copy is ignored, because the node can rely on the other replicas. */
rt_err sh_copy_mark_renew(
	const char *dir, struct ps_store *store, uint64_t *out_copied_ms, struct rt_errinfo *info);

#endif
