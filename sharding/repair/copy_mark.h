/*
 * copy_mark.h - notices that a single node starts from a copy of its data directory.
 *
 * The copy may be older than what subscriptions and outlets have delivered, and their positions are as old
 * as the copy, so nothing in the store can tell. But a copy of a file is another file. Each start writes a
 * new file that holds its own inode and time of birth, and the next start compares these.
 *
 * Limits: a file system that is rolled back to a snapshot keeps its inodes.
 */
#ifndef SHARDING_REPAIR_COPY_MARK_H
#define SHARDING_REPAIR_COPY_MARK_H

#include "persistence/store.h"

#define SH_COPY_MARK "started"

/* Sets *out_copied_ms to the time of the last start from a copy, or to 0. A member of a larger cluster
 * has the other replicas to go by, so its copies do not count. */
RT_NODISCARD rt_err sh_copy_mark_renew(
	const char *dir, struct ps_store *store, uint64_t *out_copied_ms, struct rt_errinfo *info);

#endif
