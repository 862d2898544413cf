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
#ifndef PROTO_QUEUE_BOOKMARK_H
#define PROTO_QUEUE_BOOKMARK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define PR_BOOKMARK_MARKS 16u

struct pr_mark {
	uint64_t time_ms; /* all up to position was sent by then; of the time that senders ran */
	char *position;
};

struct pr_bookmark {
	char *path, *path_new; /* NULL: kept in memory only */
	uint64_t window_ms;
	struct pr_mark marks[PR_BOOKMARK_MARKS]; /* oldest first */
	uint32_t count;
};

/* Reads the file if there is one; path may be NULL. The time between the newest place in it and now
 * does not count: nobody was there to announce anything. */
RT_NODISCARD rt_err pr_bookmark_open(struct pr_bookmark *b, const char *path, uint64_t window_ms,
	uint64_t now_ms, struct rt_errinfo *info);
void pr_bookmark_close(struct pr_bookmark *b);
/* The newest position; NULL: none yet. */
const char *pr_bookmark_newest(const struct pr_bookmark *b);
/* The newest position that was reached window_ms before the newest one, or the oldest there is;
 * NULL: there is none. */
const char *pr_bookmark_before(const struct pr_bookmark *b);
/* Remembers and writes. RT_E_IO: the old file is still there. */
RT_NODISCARD rt_err pr_bookmark_put(
	struct pr_bookmark *b, const char *position, size_t size, uint64_t now_ms);

#endif
