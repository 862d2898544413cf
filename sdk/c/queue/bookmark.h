/*
 * bookmark.h - the state file of a queue sender. It holds the feed position to resume from, and the
 * positions of the last few seconds. Messages sent in those seconds may have been lost with the
 * process, so after a restart the sender announces (but does not resend) their entities.
 *
 * Durability: the file is synced and then renamed into place. After a power cut it is complete but
 *             may be the previous version, in which case some events are sent twice.
 * Failure:    a file that cannot be parsed is an error, never a fresh start.
 * Threads:    one owning thread, which blocks on the file system.
 */
#ifndef SDK_C_QUEUE_BOOKMARK_H
#define SDK_C_QUEUE_BOOKMARK_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define PR_BOOKMARK_MARKS 16u

struct pr_mark {
	/* The time by which all events up to `position` were sent, on a clock that is paused
	 * while no sender is running. */
	uint64_t time_ms;
	char *position;
};

struct pr_bookmark {
	char *path, *path_new; /* NULL: kept in memory only */
	uint64_t window_ms;
	struct pr_mark marks[PR_BOOKMARK_MARKS]; /* oldest first */
	uint32_t count;
};

/* Loads the state file if it exists; `path` may be NULL. Shifts the times of the loaded positions
 * so that the newest is at now_ms. The downtime thus does not age them, since no sender was running
 * to announce their entities. */
rt_err pr_bookmark_open(struct pr_bookmark *b, const char *path, uint64_t window_ms,
	uint64_t now_ms, struct rt_errinfo *info);
void pr_bookmark_close(struct pr_bookmark *b);
/* Returns the newest position, or NULL if there is none yet. */
const char *pr_bookmark_newest(const struct pr_bookmark *b);
/* Returns the feed position from which a restarted sender reads again: the newest saved position
 * that is at least window_ms older than the last one saved, or else the oldest. Returns NULL if
 * none is saved. */
const char *pr_bookmark_before(const struct pr_bookmark *b);
/* Adds a position and rewrites the file. After RT_E_IO the old file is intact. */
rt_err pr_bookmark_put(struct pr_bookmark *b, const char *position, size_t size, uint64_t now_ms);

#endif
