/* time_search.c - searches the feed for the position of a wall-clock time. Times grow within a
 * shard unless a clock was set back, in which case a binary search could miss the first event. So
 * the search probes the ends of equal parts of a range, and descends into each part that ends late
 * enough or in which the clock was set back. A small range is scanned. */
#include "actors/consumer/feed/time_search.h"

#include <stdlib.h>
#include <string.h>

#include "actors/system/consumer_table.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "runtime/base/assert.h"

#define PROBES     32u
/* most levels of the search; each narrows a 64-bit range of offsets by the factor PROBES (5
 * bits) */
#define DEPTH_MAX  14u
#define SCANNED    4096u /* a range of up to this many records is scanned, not probed */
#define STEP_MS    1000u /* tolerated clock skew between successive leaders of a shard */
#define PAGE_BYTES (512u * 1024u)

struct search_range {
	uint64_t high; /* the range's last offset */
	/* distance between the offsets that are sampled; 0 if every record of the range is read */
	uint64_t step;
	/* The search's `low` and `low_ms` continue from these values if all events in this range
	 * turn out to be earlier than the wanted time. */
	uint64_t resume, resume_ms;
};

struct ac_time_search {
	uint64_t time_ms;
	uint32_t shard_count;
	bool has_end;
	struct pr_shard_offset from; /* the shard being searched, and the next offset to read */
	/* The events up to offset `low` are earlier than time_ms; low_ms is the time of the last of
	 * them. */
	uint64_t low, low_ms;
	struct search_range ranges[DEPTH_MAX];
	uint32_t depth;
	/* The result so far for each shard, followed by space for the position of a page. */
	uint64_t offsets[];
};

struct ac_time_search *ac_time_search_new(uint32_t shard_count, uint64_t time_ms)
{
	struct ac_time_search *search =
		RT_MUST(calloc(1, sizeof(*search) + sizeof(uint64_t) * 2 * shard_count));
	search->time_ms = time_ms;
	search->shard_count = shard_count;
	return search;
}

static void search_descend(
	struct ac_time_search *search, uint64_t high, uint64_t resume, uint64_t resume_ms)
{
	const uint64_t size = high - search->low;
	RT_ASSERT(search->depth < DEPTH_MAX);
	search->ranges[search->depth++] =
		(struct search_range){high, size <= SCANNED ? 0 : size / PROBES, resume, resume_ms};
}

static void search_begin_shard(struct ac_time_search *search, uint32_t shard)
{
	search->from.shard = shard;
	search->low = search->low_ms = 0;
	if (shard < search->shard_count) {
		search_descend(search, search->offsets[shard], UINT64_MAX, 0);
	}
}

/* Returns the offset at which the current range is probed next. */
static uint64_t search_probe_at(const struct ac_time_search *search)
{
	const struct search_range *range = &search->ranges[search->depth - 1];
	return range->high - search->low > range->step ? search->low + range->step : range->high;
}

/* Pops the offset ranges that are fully searched, moves to the next shard if no range is left, and
 * chooses the offset to read next. */
static void search_advance(struct ac_time_search *search)
{
	while (search->depth > 0) {
		const struct search_range *range = &search->ranges[search->depth - 1];
		if (search->low < range->high) {
			search->from.offset =
				range->step == 0 ? search->low : search_probe_at(search) - 1;
			return;
		}
		if (search->low < range->resume) {
			search->low = range->resume;
			search->low_ms = range->resume_ms;
		}
		if (--search->depth == 0) {
			search_begin_shard(search, search->from.shard + 1);
		}
	}
}

static void search_scan(struct ac_time_search *search, struct rt_bytes page)
{
	const uint64_t high = search->ranges[search->depth - 1].high, before = search->low;
	struct pr_event event;
	while (pr_page_next(&page, &event) == 1 && event.offset <= high) {
		if (pr_event_logged_ms(&event) >= search->time_ms) {
			search->offsets[search->from.shard] = event.offset - 1;
			search->low = UINT64_MAX;
			return;
		}
		search->low = event.offset;
	}
	search->low = search->low > before ? search->low : high;
}

static void search_probe(struct ac_time_search *search, struct rt_bytes page)
{
	const uint64_t high = search->ranges[search->depth - 1].high, at = search_probe_at(search);
	struct pr_event event;
	if (pr_page_next(&page, &event) != 1 || event.offset > high) {
		search_descend(search, at - 1, high, search->low_ms);
	} else if (pr_event_logged_ms(&event) >= search->time_ms) {
		search->offsets[search->from.shard] = event.offset - 1;
		search_descend(search, at - 1, UINT64_MAX, 0);
	} else if (pr_event_logged_ms(&event) + STEP_MS < search->low_ms) {
		search_descend(search, at - 1, event.offset, pr_event_logged_ms(&event));
	} else {
		search->low = event.offset;
		search->low_ms = pr_event_logged_ms(&event);
	}
}

const uint64_t *ac_time_search_next(
	struct ac_time_search *search, struct ac_projection_feed_request *ask)
{
	*ask = (struct ac_projection_feed_request){.shard_count = search->shard_count, .limit = 1};
	if (!search->has_end) {
		/* First find the feed's end, by filtering for a type that has no events. The page
		 * is then empty, and its position is the feed's end even if an event arrives
		 * now. */
		ask->type = AC_CONSUMERS_TYPE;
		return NULL;
	}
	if (search->depth == 0) {
		return search->offsets;
	}
	ask->only = &search->from;
	ask->limit = search->ranges[search->depth - 1].step == 0 ? 0 : 1;
	ask->max_bytes = PAGE_BYTES;
	return NULL;
}

bool ac_time_search_take(struct ac_time_search *search, struct rt_bytes page)
{
	uint64_t *upto = search->offsets + (search->has_end ? search->shard_count : 0);
	struct pr_page rest;
	if (!pr_page_read(page, &rest)) {
		return false;
	}
	char *position = RT_MUST(strndup(rt_bytes_chars(rest.position), rest.position.size));
	const bool is_valid = pr_position_parse(position, upto, search->shard_count);
	free(position);
	if (!is_valid) {
		return false;
	}
	if (!search->has_end) {
		search->has_end = true;
		search_begin_shard(
			search, search->time_ms == AC_TIME_SEARCH_END ? search->shard_count : 0);
	} else if (rest.events == 0 && rest.more &&
		   upto[search->from.shard] > search->from.offset) {
		/* The page covered only records without events, so continue after them. */
		search->from.offset = upto[search->from.shard];
		return true;
	} else if (search->ranges[search->depth - 1].step == 0) {
		search_scan(search, page);
	} else {
		search_probe(search, page);
	}
	search_advance(search);
	return true;
}
