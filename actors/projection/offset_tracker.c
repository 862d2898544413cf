#include "actors/projection/offset_tracker.h"

#include <stdlib.h>
#include <string.h>

#include "proto/places.h"
#include "proto/position.h"
#include "runtime/base/assert.h"

bool ac_projection_track_read(uint32_t count, const char *text, uint64_t *offsets)
{
	struct pr_places places;
	if (pr_position_parse(text, offsets, count)) {
		return true;
	}
	if (pr_places_parse(rt_bytes_str(text), count, &places) != NULL) {
		return false;
	}
	memset(offsets, 0, count * sizeof(*offsets));
	for (uint32_t i = 0; i < places.count; i++) {
		offsets[places.at[i].shard] = places.at[i].offset;
	}
	return true;
}

void ac_projection_track_init(struct ac_projection_track *track, uint32_t count)
{
	*track = (struct ac_projection_track){.count = count};
	track->mine = RT_MUST(calloc(count, sizeof(*track->mine)));
	track->applied = RT_MUST(calloc(count, sizeof(*track->applied)));
	track->begun = RT_MUST(calloc(count, sizeof(*track->begun)));
	track->stored = RT_MUST(calloc(count, sizeof(*track->stored)));
	track->marks = RT_MUST(calloc(count, sizeof(*track->marks)));
	track->marked = RT_MUST(calloc(count, sizeof(*track->marked)));
	track->others = RT_MUST(calloc(count, sizeof(*track->others)));
	track->holds = RT_MUST(calloc(count, sizeof(*track->holds)));
}

void ac_projection_track_done(struct ac_projection_track *track)
{
	for (uint32_t i = 0; track->holds != NULL && i < track->count; i++) {
		free(track->holds[i].wants);
	}
	free(track->mine);
	free(track->applied);
	free(track->begun);
	free(track->stored);
	free(track->marks);
	free(track->marked);
	free(track->others);
	free(track->holds);
	*track = (struct ac_projection_track){0};
}

static void track_lift(struct ac_projection_track *track, uint32_t shard)
{
	if (track->holds[shard].held) {
		track->holds[shard].held = false;
		track->held--;
	}
}

static void lift_all(struct ac_projection_track *track)
{
	for (uint32_t i = 0; track->held > 0 && i < track->count; i++) {
		track_lift(track, i);
	}
}

void ac_projection_track_restart(struct ac_projection_track *track, const uint64_t *offsets,
	const uint32_t *marks, const bool *mine)
{
	size_t size = track->count * sizeof(*offsets);
	for (uint32_t i = 0; i < track->count; i++) {
		track->marks[i] = track->marked[i] = marks != NULL ? marks[i] : 0;
	}
	memcpy(track->applied, offsets, size);
	memcpy(track->begun, offsets, size);
	memcpy(track->stored, offsets, size);
	memcpy(track->others, offsets, size);
	memcpy(track->mine, mine, track->count * sizeof(*mine));
	lift_all(track);
}

void ac_projection_track_mark(struct ac_projection_track *track, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks)
{
	for (uint32_t i = 0; i < track->count; i++) {
		if (ac_projection_track_usable(track, from, i) && upto[i] > track->applied[i] &&
			track->marks[i] != marks[i]) {
			track->marks[i] = 0;
		}
	}
}

void ac_projection_track_begin(struct ac_projection_track *track)
{
	memcpy(track->begun, track->applied, track->count * sizeof(*track->begun));
}

void ac_projection_track_rewind(struct ac_projection_track *track)
{
	memcpy(track->applied, track->begun, track->count * sizeof(*track->begun));
	lift_all(track);
}

void ac_projection_track_passed(struct ac_projection_track *track, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks)
{
	for (uint32_t i = 0; i < track->count; i++) {
		if (ac_projection_track_usable(track, from, i) && upto[i] >= track->applied[i]) {
			track->applied[i] = upto[i];
			track->marks[i] = marks != NULL ? marks[i] : track->marks[i];
		}
	}
}

void ac_projection_track_next(const struct ac_projection_track *track, const uint64_t *from,
	const uint64_t *upto, uint64_t *out)
{
	for (uint32_t i = 0; i < track->count; i++) {
		bool ahead = from != NULL && ac_projection_track_usable(track, from, i) &&
			     upto[i] > track->applied[i];
		out[i] = ahead ? upto[i] : track->applied[i];
	}
}

bool ac_projection_track_met(
	const struct ac_projection_track *track, uint32_t shard, const uint64_t *wants)
{
	for (uint32_t i = 0; i < track->count; i++) {
		uint64_t has = track->mine[i] ? track->applied[i] : track->others[i];
		if (i != shard && has < wants[i]) {
			return false;
		}
	}
	return true;
}

void ac_projection_track_hold(struct ac_projection_track *track, uint32_t shard, uint64_t offset,
	const uint64_t *wants, uint64_t now_ns)
{
	struct ac_projection_hold *hold = &track->holds[shard];
	RT_ASSERT(!hold->held);
	if (hold->wants == NULL) {
		hold->wants = RT_MUST(calloc(track->count, sizeof(*hold->wants)));
	}
	memcpy(hold->wants, wants, track->count * sizeof(*wants));
	if (hold->offset != offset) {
		hold->since_ns = now_ns; /* else the record has come again */
	}
	hold->held = true;
	hold->offset = offset;
	track->held++;
	/* What stands before it was applied or passed over by the filter. Others may wait for just
	 * that: two shards would wait for each other for ever. */
	if (track->applied[shard] < offset - 1) {
		track->applied[shard] = offset - 1;
	}
}

uint32_t ac_projection_track_release(struct ac_projection_track *track)
{
	uint32_t released = 0;
	for (uint32_t i = 0; track->held > 0 && i < track->count; i++) {
		if (track->holds[i].held &&
			ac_projection_track_met(track, i, track->holds[i].wants)) {
			track_lift(track, i);
			released++;
		}
	}
	return released;
}

uint32_t ac_projection_track_ignore(struct ac_projection_track *track)
{
	uint32_t lifted = 0;
	for (uint32_t i = 0; track->held > 0 && i < track->count; i++) {
		if (track->holds[i].held) {
			track->holds[i].ignored = track->holds[i].offset;
			track_lift(track, i);
			lifted++;
		}
	}
	return lifted;
}

bool ac_projection_track_waits_for_others(const struct ac_projection_track *track)
{
	for (uint32_t i = 0; track->held > 0 && i < track->count; i++) {
		const struct ac_projection_hold *hold = &track->holds[i];
		for (uint32_t k = 0; hold->held && k < track->count; k++) {
			if (!track->mine[k] && track->others[k] < hold->wants[k]) {
				return true;
			}
		}
	}
	return false;
}

bool ac_projection_track_moved(const struct ac_projection_track *track, uint32_t shard)
{
	return track->mine[shard] && track->applied[shard] != 0 &&
	       (track->applied[shard] > track->stored[shard] ||
		       track->marks[shard] != track->marked[shard]);
}

bool ac_projection_track_dirty(const struct ac_projection_track *track)
{
	for (uint32_t i = 0; i < track->count; i++) {
		if (ac_projection_track_moved(track, i)) {
			return true;
		}
	}
	return false;
}

void ac_projection_track_store(struct ac_projection_track *track)
{
	memcpy(track->stored, track->applied, track->count * sizeof(*track->stored));
	memcpy(track->marked, track->marks, track->count * sizeof(*track->marked));
}
