/* position_at_time.c - searches the feed for the position of a wall-clock time. Timestamps grow
 * within a shard unless a clock was set back. In that case the first event at or after the time
 * counts, and all later events are included whatever their timestamps. An imported event counts
 * from its import. */
#include "actors/projection/control.h"

#define PROBES     32u
#define SCANNED    4096u /* at most so many records are looked at one by one */
#define STEP_MS    1000u /* clocks of nodes that lead one after the other may differ so much */
#define PAGE_BYTES (1u << 20)

struct search {
	struct ac_projection_source *source;
	uint32_t shard_count, shard;
	struct ac_projection_page page;
	uint64_t time_ms;
};

/* Reads search->page with the events after the offset. */
static rt_err read_after(
	struct search *search, uint64_t offset, uint32_t limit, struct rt_errinfo *info)
{
	const struct ac_projection_feed_request ask = {
		.only = &(struct pr_shard_offset){search->shard, offset},
		.shard_count = search->shard_count,
		.limit = limit,
		.max_bytes = PAGE_BYTES};
	return ac_projection_source_fetch(search->source, &ask, &search->page, info);
}

/* Looks at one event after the other. */
static rt_err scan_all(struct search *search, uint64_t low, uint64_t high, uint64_t *out_found,
	struct rt_errinfo *info)
{
	uint64_t from;
	do {
		from = low;
		RT_TRY(read_after(search, from, 0, info));
		for (size_t i = 0; i < search->page.count && low < high; i++) {
			const struct ac_projection_event *event = &search->page.events[i];
			if (event->logged_ms >= search->time_ms && event->offset <= high) {
				*out_found = event->offset;
				return RT_OK;
			}
			low = event->offset;
		}
	} while (low < high && low > from);
	return RT_OK;
}

/* The first event in low + 1 .. high of that time or later; 0: none. Looks at
 * the ends of equal parts, and into each part that ends as late or in which the clock was set
 * back. */
/* NOLINTNEXTLINE(misc-no-recursion): each part is 1/32 of the whole */
static rt_err position_at_find(struct search *search, uint64_t low, uint64_t high,
	uint64_t *out_found, struct rt_errinfo *info)
{
	uint64_t step = (high - low) / PROBES;
	uint64_t before = low, before_ms = 0; /* of the event at the end of the last part */
	*out_found = 0;
	if (high - low <= SCANNED) {
		return scan_all(search, low, high, out_found, info);
	}
	for (uint64_t i = 1; *out_found == 0 && i <= PROBES; i++) {
		uint64_t at = i == PROBES ? high : low + i * step;
		if (at <= before) {
			continue;
		}
		RT_TRY(read_after(search, at - 1, 1, info));
		uint64_t offset = search->page.count > 0 ? search->page.events[0].offset : 0;
		uint64_t time_ms = search->page.count > 0 ? search->page.events[0].logged_ms : 0;
		bool ends = offset == 0 || offset > high;
		bool late = !ends && time_ms >= search->time_ms;
		bool suspect = ends || late || time_ms + STEP_MS < before_ms;
		if (suspect && at - 1 > before) {
			RT_TRY(position_at_find(search, before, at - 1, out_found, info));
		}
		if (*out_found == 0 && late) {
			*out_found = offset;
		}
		if (ends) {
			break;
		}
		before = offset;
		before_ms = time_ms;
	}
	return RT_OK;
}

rt_err ac_projection_position_at(struct ac_projection_source *source, uint32_t shard_count,
	uint64_t time_ms, uint64_t *offsets, struct rt_errinfo *info)
{
	struct search search = {.source = source, .shard_count = shard_count, .time_ms = time_ms};
	rt_err err = ac_projection_source_end(source, shard_count, offsets, info);
	for (uint32_t i = 0; err == RT_OK && i < shard_count; i++) {
		uint64_t found = 0;
		search.shard = i;
		err = position_at_find(&search, 0, offsets[i], &found, info);
		offsets[i] = found != 0 ? found - 1 : offsets[i];
	}
	ac_projection_page_done(&search.page);
	return err;
}
