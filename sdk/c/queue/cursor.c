/* cursor.c - advances a sender's feed position, and decides when to save it. */
#include "sdk/c/queue/cursor.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"

#define SAVE_EVENTS 250u
#define SAVE_MS     50u

/* Returns the offsets up to which a restarted sender rereads the feed: those of `newest`, its last
 * saved position. If that cannot be parsed, all are UINT64_MAX, so it rereads to the feed's end. */
static uint64_t *cursor_make_goal(const char *newest)
{
	uint64_t *goal = RT_MUST(calloc((size_t)2 * PR_CURSOR_SHARDS_MAX, sizeof(*goal)));
	if (newest != NULL && newest[0] != '\0' &&
		!pr_position_parse(newest, goal, PR_CURSOR_SHARDS_MAX)) {
		memset(goal, 0xff, PR_CURSOR_SHARDS_MAX * sizeof(*goal));
	}
	return goal;
}

rt_err pr_cursor_open(struct pr_cursor *c, const char *state, const char *from, uint64_t window_ms,
	uint64_t wall_ms, struct rt_errinfo *info)
{
	RT_TRY(pr_bookmark_open(&c->bookmark, state, window_ms, wall_ms, info));
	const char *before = pr_bookmark_before(&c->bookmark);
	c->replays = before != NULL;
	c->goal = cursor_make_goal(pr_bookmark_newest(&c->bookmark));
	const char *start = c->replays ? before : from;
	c->position = RT_MUST(strdup(start != NULL ? start : ""));
	if (!c->replays && strcmp(c->position, "end") != 0 &&
		pr_bookmark_put(&c->bookmark, c->position, strlen(c->position), wall_ms) != RT_OK) {
		return rt_errinfo_set(info, RT_E_IO, "%s: cannot write the state file", state);
	}
	return RT_OK;
}

void pr_cursor_close(struct pr_cursor *c)
{
	pr_bookmark_close(&c->bookmark);
	free(c->position);
	free(c->goal);
}

bool pr_cursor_was_sent(const struct pr_cursor *c, const struct pr_event *event)
{
	return !c->replays || event->shard >= PR_CURSOR_SHARDS_MAX ||
	       event->offset <= c->goal[event->shard];
}

static bool cursor_is_replayed(const struct pr_cursor *c)
{
	uint64_t *reached = c->goal + PR_CURSOR_SHARDS_MAX;
	if (!pr_position_parse(c->position, reached, PR_CURSOR_SHARDS_MAX)) {
		return false;
	}
	for (uint32_t i = 0; i < PR_CURSOR_SHARDS_MAX; i++) {
		if (reached[i] < c->goal[i]) {
			return false;
		}
	}
	return true;
}

static void cursor_set(struct pr_cursor *c, struct rt_bytes position)
{
	free(c->position);
	c->position = RT_MUST(strndup((const char *)position.data, position.size));
}

bool pr_cursor_move(struct pr_cursor *c, const struct pr_page *page)
{
	cursor_set(c, page->position);
	c->unsaved = true;
	c->unsaved_events += page->events;
	if (!c->replays || (page->more && !cursor_is_replayed(c))) {
		return false;
	}
	cursor_set(c, rt_bytes_str(pr_bookmark_newest(&c->bookmark)));
	c->replays = false;
	c->unsaved = false;
	c->unsaved_events = 0;
	return true;
}

bool pr_cursor_is_save_due(const struct pr_cursor *c, uint64_t now_ms)
{
	return !c->replays && c->unsaved &&
	       (c->unsaved_events >= SAVE_EVENTS || now_ms >= c->saved_ms + SAVE_MS);
}

rt_err pr_cursor_save(struct pr_cursor *c, uint64_t now_ms, uint64_t wall_ms)
{
	c->unsaved = false;
	c->unsaved_events = 0;
	c->saved_ms = now_ms;
	return pr_bookmark_put(&c->bookmark, c->position, strlen(c->position), wall_ms);
}
