/*
 * merge.h - merges the small parts of a continuous backup into larger files.
 *
 * A merged file has the parts of one window of PS_MERGE_SMALL or PS_MERGE_LARGE numbers, as far as
 * they follow the set's full backup. The windows are aligned, so the files of two processes that
 * merge at once never overlap in part. The newest part is never merged, so that a writer that has
 * fallen behind always finds a higher number than its own (ps_backup_confirm).
 *
 * Durability: a call removes only what an earlier call has merged, which gives readers time. It
 *             first reads the merged file back, and checks that it fits both its neighbours.
 */
#ifndef PERSISTENCE_BACKUP_MERGE_H
#define PERSISTENCE_BACKUP_MERGE_H

#include <stdatomic.h>

#include "persistence/backup/backup.h"

#define PS_MERGE_SMALL     32u
#define PS_MERGE_LARGE     1024u
#define PS_MERGE_BYTES_MAX (UINT64_C(1) << 30) /* a window with more is left as it is */

/* Merges the complete windows before the part that `backup` was opened and unlocked for, which the
 * caller has written and confirmed. The handle can only be closed afterwards. Returns RT_E_CLOSED
 * soon after *stop is set. */
rt_err ps_backup_merge(struct ps_backup *backup, const atomic_bool *stop, struct rt_errinfo *info);

#endif
