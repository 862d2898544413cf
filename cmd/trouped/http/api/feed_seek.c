/* feed_seek.c - reads one shard of the feed from an offset or from a time, for GET /v1/feed. The
 * first step learns the shard's end. A time is then found by binary search, with one read per
 * step. */
#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/event_page.h"
#include "proto/position.h"
#include "runtime/base/assert.h"

/* The state of the binary search for a time. It is stored in request->keep, because the handler
 * returns after starting each read, and is called again with the result. */
struct seek {
	/* Events at offsets up to `low` are too early; events after `high` are late enough. */
	uint64_t low, high;
	uint32_t shard_count;
	bool found;
};

static uint64_t seek_middle(const struct seek *seek)
{
	return seek->low + (seek->high - seek->low) / 2;
}

static void seek_take_end(
	struct td_request *request, struct seek *seek, uint32_t shard, struct rt_bytes position)
{
	const char *text = RT_MUST(rt_arena_copy(&request->arena, position.data, position.size));
	for (const char *dot = strchr(text, '.'); dot != NULL; dot = strchr(dot + 1, '.')) {
		seek->shard_count++;
	}
	uint64_t *ends = RT_MUST(calloc(seek->shard_count + 1, sizeof(*ends)));
	if (shard < seek->shard_count && pr_position_parse(text, ends, seek->shard_count)) {
		seek->high = ends[shard];
	}
	free(ends);
}

static void seek_take_probe(struct seek *seek, struct rt_bytes page, uint64_t time_ms)
{
	struct pr_event event;
	if (pr_page_next(&page, &event) == 1 && pr_event_logged_ms(&event) < time_ms) {
		seek->low = event.offset;
	} else {
		seek->high = seek_middle(seek);
	}
}

static char *seek_position(
	struct td_request *request, const struct seek *seek, uint32_t shard, uint64_t offset)
{
	uint64_t *offsets = RT_MUST(calloc(seek->shard_count, sizeof(*offsets)));
	char *text = RT_MUST(rt_arena_alloc(&request->arena, PR_POSITION_MAX(seek->shard_count)));
	offsets[shard] = offset;
	pr_position_print(offsets, seek->shard_count, text);
	free(offsets);
	return text;
}

void td_v1_feed_seek(struct td_request *request, Troupe__ReadFeed read)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	const struct rt_bytes body = rt_bytes_of(answer->json, answer->json_size);
	struct seek *seek = (struct seek *)(void *)request->keep;
	uint64_t number = 0, offset = 0, time_ms = 0;
	struct pr_page page = {0};
	if (!td_v1_number(request, "shard", UINT16_MAX, &number) ||
		!td_v1_number(request, "offset", UINT64_MAX / 2, &offset) ||
		!td_v1_time(request, "time", &time_ms)) {
		return;
	}
	if ((read.position[0] != '\0') + (offset != 0) + (time_ms != 0) > 1) {
		troupe_http_invalid(
			&request->http, "shard", "give only one of position, offset and time");
		return;
	}
	uint32_t shard = (uint32_t)number;
	if (request->in.step > 0 && (seek->found || !answer->found || !pr_page_read(body, &page))) {
		td_v1_page(request);
		return;
	}
	if (request->in.step == 1) {
		seek_take_end(request, seek, shard, page.position);
		seek->low = offset == 0 ? 0 : offset <= seek->high ? offset - 1 : seek->high;
	} else if (request->in.step > 1) {
		seek_take_probe(seek, body, time_ms);
	}
	if (request->in.step > 0 && shard >= seek->shard_count) {
		troupe_http_invalid(
			&request->http, "shard", "expected a number below %u", seek->shard_count);
		return;
	}
	read.n_shards = 1;
	read.shards = &shard;
	seek->found = request->in.step == 0 ? offset == 0 && time_ms == 0
					    : time_ms == 0 || seek->low >= seek->high;
	if (request->in.step > 0) {
		read.position = seek_position(
			request, seek, shard, seek->found ? seek->low : seek_middle(seek));
	} else if (!seek->found) {
		read.position = cmd_text_field("end");
	}
	if (!seek->found) {
		read.limit = 1;
		read.wait_ms = 0;
	}
	td_v1_call(request, TROUPE__KIND__KIND_FEED, "", "", "", &read.base);
}
