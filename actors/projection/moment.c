/* Finds the place of a time in the feed. Times grow within a shard, unless a clock was set back.
 * Then the first event of that time or later counts, and all events behind it come too. */
#include <stdlib.h>

#include "actors/projection/control.h"
#include "proto/event_page.h"
#include "runtime/base/assert.h"

#define PROBES     32u
#define SCANNED    4096u /* at most so many records are looked at one by one */
#define STEP_MS    1000u /* clocks of nodes that lead one after the other may differ so much */
#define PAGE_BYTES (1u << 20)

struct search {
	struct ac_projection_source *source;
	struct ac_projection_ask ask; /* of one shard */
	uint64_t *position;
	uint32_t shard;
	uint64_t time_ms;
};

/* Reads a page from behind the offset and hands its events to `each` until that returns false. */
static rt_err read_behind(struct search *search, uint64_t offset, uint32_t limit,
	bool (*each)(void *arg, const struct pr_event *event), void *arg, struct rt_errinfo *info)
{
	struct troupe_answer answer;
	struct pr_event event;
	rt_err err = RT_OK;
	int got = 0;
	search->position[search->shard] = offset;
	search->ask.limit = limit;
	if (ac_projection_source_read(search->source, &search->ask, &answer) != TROUPE_OK) {
		err = rt_errinfo_set(info, RT_E_UNAVAILABLE, "feed: %s: %s",
			troupe_code_name(answer.code), answer.error);
	} else {
		struct rt_bytes cursor = rt_bytes_of(answer.payload, answer.payload_size);
		while ((got = pr_page_next(&cursor, &event)) > 0 && each(arg, &event)) {
		}
		err = got < 0 ? rt_errinfo_set(info, RT_E_PROTO, "feed: a page cannot be read")
			      : RT_OK;
	}
	troupe_answer_free(&answer);
	return err;
}

struct place {
	uint64_t offset, time_ms; /* offset 0: none */
};

static bool take_first(void *arg, const struct pr_event *event)
{
	*(struct place *)arg = (struct place){event->offset, event->time_ms};
	return false;
}

struct scan {
	uint64_t time_ms, upto;
	uint64_t last, found;
};

static bool moment_look(void *arg, const struct pr_event *event)
{
	struct scan *scan = arg;
	scan->last = event->offset;
	if (event->time_ms >= scan->time_ms && event->offset <= scan->upto) {
		scan->found = event->offset;
	}
	return scan->found == 0 && event->offset < scan->upto;
}

/* Looks at one event after the other. */
static rt_err scan_all(struct search *search, uint64_t low, uint64_t high, uint64_t *out_found,
	struct rt_errinfo *info)
{
	struct scan scan = {.time_ms = search->time_ms, .upto = high, .last = low};
	rt_err err = RT_OK;
	uint64_t from;
	do {
		from = scan.last;
		err = read_behind(search, from, 0, moment_look, &scan, info);
	} while (err == RT_OK && scan.found == 0 && scan.last < high && scan.last > from);
	*out_found = scan.found;
	return err;
}

/* The first event in low + 1 .. high of that time or later; 0: none. Looks at
 * the ends of equal parts, and into each part that ends as late or in which the clock was set
 * back. */
/* NOLINTNEXTLINE(misc-no-recursion): each part is 1/32 of the whole */
static rt_err moment_find(struct search *search, uint64_t low, uint64_t high, uint64_t *out_found,
	struct rt_errinfo *info)
{
	uint64_t step = (high - low) / PROBES;
	struct place before = {low, 0};
	rt_err err = RT_OK;
	*out_found = 0;
	if (high - low <= SCANNED) {
		return scan_all(search, low, high, out_found, info);
	}
	for (uint64_t i = 1; err == RT_OK && *out_found == 0 && i <= PROBES; i++) {
		uint64_t at = i == PROBES ? high : low + i * step;
		struct place place = {0};
		if (at <= before.offset) {
			continue;
		}
		err = read_behind(search, at - 1, 1, take_first, &place, info);
		bool ends = place.offset == 0 || place.offset > high;
		bool late = !ends && place.time_ms >= search->time_ms;
		bool suspect = ends || late || place.time_ms + STEP_MS < before.time_ms;
		if (err == RT_OK && suspect && at - 1 > before.offset) {
			err = moment_find(search, before.offset, at - 1, out_found, info);
		}
		if (*out_found == 0 && late) {
			*out_found = place.offset;
		}
		if (ends) {
			break;
		}
		before = place;
	}
	return err;
}

rt_err ac_projection_position_at(struct ac_projection_source *source, uint32_t shard_count,
	uint64_t time_ms, uint64_t *offsets, struct rt_errinfo *info)
{
	struct search search = {.source = source, .time_ms = time_ms};
	bool *shards = RT_MUST(calloc(shard_count, sizeof(*shards)));
	search.position = RT_MUST(calloc(shard_count, sizeof(*search.position)));
	search.ask = (struct ac_projection_ask){.position = search.position,
		.shard_count = shard_count,
		.shards = shards,
		.max_bytes = PAGE_BYTES};
	rt_err err = ac_projection_source_end(source, shard_count, offsets, info);
	for (uint32_t i = 0; err == RT_OK && i < shard_count; i++) {
		uint64_t found = 0;
		search.shard = i;
		shards[i] = true;
		err = moment_find(&search, 0, offsets[i], &found, info);
		offsets[i] = found != 0 ? found - 1 : offsets[i];
		shards[i] = false;
		search.position[i] = 0;
	}
	free(search.position);
	free(shards);
	return err;
}
