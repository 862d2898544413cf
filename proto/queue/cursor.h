/*
 * cursor.h - a queue sender's position in the feed.
 *
 * After a restart the sender first replays what it sent in its last seconds, only to note which
 * entities were active. It then resumes where it had stopped. The only I/O is the state file
 * (bookmark.h).
 *
 * Threads: one owning thread.
 */
#ifndef PROTO_QUEUE_CURSOR_H
#define PROTO_QUEUE_CURSOR_H

#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/queue/bookmark.h"

#define PR_CURSOR_SHARDS_MAX   4096u
#define PR_CURSOR_POSITION_MAX PR_POSITION_MAX(PR_CURSOR_SHARDS_MAX)

struct pr_cursor {
	char *position; /* of the next read */
	bool replays;
	uint64_t *goal; /* of the replay: the newest offset of each shard, and as much room again */
	struct pr_bookmark bookmark;
	bool unsaved; /* the position */
	uint64_t unsaved_events, saved_ms;
};

/* Begins at `from` if the state file says nothing. window_ms: how far the replay goes back. Errors
 * as of pr_bookmark_open and pr_bookmark_put. */
RT_NODISCARD rt_err pr_cursor_open(struct pr_cursor *c, const char *state, const char *from,
	uint64_t window_ms, uint64_t wall_ms, struct rt_errinfo *info);
void pr_cursor_close(struct pr_cursor *c);

/* False: the replay came upon an event that is newer than what was sent. */
bool pr_cursor_was_sent(const struct pr_cursor *c, const struct pr_event *event);
/* A page was taken. True: with it the replay has ended, and the next read brings what is new. */
bool pr_cursor_move(struct pr_cursor *c, const struct pr_page *page);

/* Not after every page: writing the file costs more than sending the page. What was not saved is
 * sent again after a restart, and skipped by the receiver; it is little enough that a sender which
 * is killed all the time still gets on. now_ms UINT64_MAX: nothing will come any more. */
bool pr_cursor_is_save_due(const struct pr_cursor *c, uint64_t now_ms);
RT_NODISCARD rt_err pr_cursor_save(struct pr_cursor *c, uint64_t now_ms, uint64_t wall_ms);

#endif
