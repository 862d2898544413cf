/* offset_tracker.c - the applied and committed offsets of a projection in each shard, and the
 * shards that are held back for dependencies. */
#include "actors/projection/offset_tracker.h"

#include <stdlib.h>
#include <string.h>

#include "proto/position.h"
#include "proto/shard_offsets.h"
#include "runtime/base/assert.h"

bool ac_projection_parse_position(uint32_t count, const char *text, uint64_t *offsets)
{
	struct pr_shard_offsets places;
	if (pr_position_parse(text, offsets, count)) {
		return true;
	}
	if (pr_shard_offsets_parse(rt_bytes_str(text), count, &places) != NULL) {
		return false;
	}
	memset(offsets, 0, count * sizeof(*offsets));
	for (uint32_t i = 0; i < places.count; i++) {
		offsets[places.at[i].shard] = places.at[i].offset;
	}
	return true;
}

void ac_projection_put_position(struct pr_buffer *out, const uint64_t *offsets, uint32_t count)
{
	char *token = RT_MUST(malloc(PR_POSITION_MAX(count + 1)));
	pr_position_print(offsets, count, token);
	pr_buffer_json_string(out, rt_bytes_str(token));
	free(token);
}

void ac_projection_tracker_init(struct ac_projection_tracker *tracker, uint32_t count)
{
	*tracker = (struct ac_projection_tracker){.count = count};
	tracker->mine = RT_MUST(calloc(count, sizeof(*tracker->mine)));
	tracker->applied = RT_MUST(calloc(count, sizeof(*tracker->applied)));
	tracker->begun = RT_MUST(calloc(count, sizeof(*tracker->begun)));
	tracker->stored = RT_MUST(calloc(count, sizeof(*tracker->stored)));
	tracker->marks = RT_MUST(calloc(count, sizeof(*tracker->marks)));
	tracker->marked = RT_MUST(calloc(count, sizeof(*tracker->marked)));
	tracker->others = RT_MUST(calloc(count, sizeof(*tracker->others)));
	tracker->holds = RT_MUST(calloc(count, sizeof(*tracker->holds)));
}

void ac_projection_tracker_done(struct ac_projection_tracker *tracker)
{
	for (uint32_t i = 0; tracker->holds != NULL && i < tracker->count; i++) {
		free(tracker->holds[i].wants);
	}
	free(tracker->mine);
	free(tracker->applied);
	free(tracker->begun);
	free(tracker->stored);
	free(tracker->marks);
	free(tracker->marked);
	free(tracker->others);
	free(tracker->holds);
	*tracker = (struct ac_projection_tracker){0};
}

static void tracker_lift(struct ac_projection_tracker *tracker, uint32_t shard)
{
	if (tracker->holds[shard].held) {
		tracker->holds[shard].held = false;
		tracker->held--;
	}
}

static void lift_all(struct ac_projection_tracker *tracker)
{
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count; i++) {
		tracker_lift(tracker, i);
	}
}

void ac_projection_tracker_restart(struct ac_projection_tracker *tracker, const uint64_t *offsets,
	const uint32_t *marks, const bool *mine)
{
	size_t size = tracker->count * sizeof(*offsets);
	for (uint32_t i = 0; i < tracker->count; i++) {
		tracker->marks[i] = tracker->marked[i] = marks != NULL ? marks[i] : 0;
	}
	memcpy(tracker->applied, offsets, size);
	memcpy(tracker->begun, offsets, size);
	memcpy(tracker->stored, offsets, size);
	memcpy(tracker->others, offsets, size);
	memcpy(tracker->mine, mine, tracker->count * sizeof(*mine));
	lift_all(tracker);
}

void ac_projection_tracker_mark(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (ac_projection_tracker_usable(tracker, from, i) &&
			upto[i] > tracker->applied[i] && tracker->marks[i] != marks[i]) {
			tracker->marks[i] = 0;
		}
	}
}

void ac_projection_tracker_begin(struct ac_projection_tracker *tracker)
{
	memcpy(tracker->begun, tracker->applied, tracker->count * sizeof(*tracker->begun));
}

void ac_projection_tracker_rewind(struct ac_projection_tracker *tracker)
{
	memcpy(tracker->applied, tracker->begun, tracker->count * sizeof(*tracker->begun));
	lift_all(tracker);
}

void ac_projection_tracker_page_done(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (ac_projection_tracker_usable(tracker, from, i) &&
			upto[i] >= tracker->applied[i]) {
			tracker->applied[i] = upto[i];
			tracker->marks[i] = marks != NULL ? marks[i] : tracker->marks[i];
		}
	}
}

void ac_projection_tracker_next(const struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, uint64_t *out)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		bool ahead = from != NULL && ac_projection_tracker_usable(tracker, from, i) &&
			     upto[i] > tracker->applied[i];
		out[i] = ahead ? upto[i] : tracker->applied[i];
	}
}

bool ac_projection_tracker_met(
	const struct ac_projection_tracker *tracker, uint32_t shard, const uint64_t *wants)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		uint64_t has = tracker->mine[i] ? tracker->applied[i] : tracker->others[i];
		if (i != shard && has < wants[i]) {
			return false;
		}
	}
	return true;
}

void ac_projection_tracker_hold(struct ac_projection_tracker *tracker, uint32_t shard,
	uint64_t offset, const uint64_t *wants, uint64_t now_ns)
{
	struct ac_projection_hold *hold = &tracker->holds[shard];
	RT_ASSERT(!hold->held);
	if (hold->wants == NULL) {
		hold->wants = RT_MUST(calloc(tracker->count, sizeof(*hold->wants)));
	}
	memcpy(hold->wants, wants, tracker->count * sizeof(*wants));
	if (hold->offset != offset) {
		hold->since_ns = now_ns; /* else the record has come again */
	}
	hold->held = true;
	hold->offset = offset;
	tracker->held++;
	/* What stands before it was applied or passed over by the filter. Others may wait for just
	 * that: two shards would wait for each other for ever. */
	if (tracker->applied[shard] < offset - 1) {
		tracker->applied[shard] = offset - 1;
	}
}

uint32_t ac_projection_tracker_release(struct ac_projection_tracker *tracker)
{
	uint32_t released = 0;
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count; i++) {
		if (tracker->holds[i].held &&
			ac_projection_tracker_met(tracker, i, tracker->holds[i].wants)) {
			tracker_lift(tracker, i);
			released++;
		}
	}
	return released;
}

uint32_t ac_projection_tracker_ignore(struct ac_projection_tracker *tracker)
{
	uint32_t lifted = 0;
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count; i++) {
		if (tracker->holds[i].held) {
			tracker->holds[i].ignored = tracker->holds[i].offset;
			tracker_lift(tracker, i);
			lifted++;
		}
	}
	return lifted;
}

bool ac_projection_tracker_waits_for_others(const struct ac_projection_tracker *tracker)
{
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count; i++) {
		const struct ac_projection_hold *hold = &tracker->holds[i];
		for (uint32_t k = 0; hold->held && k < tracker->count; k++) {
			if (!tracker->mine[k] && tracker->others[k] < hold->wants[k]) {
				return true;
			}
		}
	}
	return false;
}

bool ac_projection_tracker_moved(const struct ac_projection_tracker *tracker, uint32_t shard)
{
	return tracker->mine[shard] && tracker->applied[shard] != 0 &&
	       (tracker->applied[shard] > tracker->stored[shard] ||
		       tracker->marks[shard] != tracker->marked[shard]);
}

bool ac_projection_tracker_dirty(const struct ac_projection_tracker *tracker)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (ac_projection_tracker_moved(tracker, i)) {
			return true;
		}
	}
	return false;
}

void ac_projection_tracker_store(struct ac_projection_tracker *tracker)
{
	memcpy(tracker->stored, tracker->applied, tracker->count * sizeof(*tracker->stored));
	memcpy(tracker->marked, tracker->marks, tracker->count * sizeof(*tracker->marked));
}
