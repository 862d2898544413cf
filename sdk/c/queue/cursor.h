/*
 * cursor.h - a queue sender's position in the feed.
 *
 * After a restart the sender first rereads the events that it sent in its last seconds. It does not
 * resend them, but notes their entities in order to announce their heads. It then resumes where it
 * had stopped. The only I/O is the state file (bookmark.h).
 *
 * Threads: one owning thread.
 */
#ifndef SDK_C_QUEUE_CURSOR_H
#define SDK_C_QUEUE_CURSOR_H

#include "proto/event_page.h"
#include "proto/position.h"
#include "sdk/c/queue/bookmark.h"

#define PR_CURSOR_SHARDS_MAX   4096u
#define PR_CURSOR_POSITION_MAX PR_POSITION_MAX(PR_CURSOR_SHARDS_MAX)

struct pr_cursor {
	char *position; /* where the next feed read starts */
	bool replays;
	/* Where the replay after a restart ends: each shard's offset in the last saved position,
	 * followed by scratch space of the same size. */
	uint64_t *goal;
	struct pr_bookmark bookmark;
	bool unsaved; /* true if `position` is not saved yet */
	uint64_t unsaved_events, saved_ms;
};

/* Starts at the state file's position, or else at `from`. After a restart, the sender first rereads
 * what it sent in its last window_ms, to learn which entities were active. Errors are those of
 * pr_bookmark_open and pr_bookmark_put. */
rt_err pr_cursor_open(struct pr_cursor *c, const char *state, const char *from, uint64_t window_ms,
	uint64_t wall_ms, struct rt_errinfo *info);
void pr_cursor_close(struct pr_cursor *c);

/* While the sender rereads events after a restart (see pr_cursor_open): returns true if it had sent
 * this event before that restart. */
bool pr_cursor_was_sent(const struct pr_cursor *c, const struct pr_event *event);
/* Advances past a processed page. Returns true if that ends the rereading after a restart (see
 * pr_cursor_open), so that the next read returns events that were not sent yet. */
bool pr_cursor_move(struct pr_cursor *c, const struct pr_page *page);

/* Returns true if the position should be saved now. That is not after every page, because writing
 * the file costs more than sending a page. Unsaved events are resent after a restart, and the
 * receiver skips them; they are few enough that a sender which keeps being killed still makes
 * progress. Pass UINT64_MAX as now_ms if no more pages will come. */
bool pr_cursor_is_save_due(const struct pr_cursor *c, uint64_t now_ms);
rt_err pr_cursor_save(struct pr_cursor *c, uint64_t now_ms, uint64_t wall_ms);

#endif
