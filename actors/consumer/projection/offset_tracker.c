/* offset_tracker.c - the applied and committed offsets of a projection in each shard, and the
 * shards that are held back for dependencies. */
#include "actors/consumer/projection/offset_tracker.h"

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

rt_err ac_projection_wanted_position(
	uint32_t count, const char *text, uint64_t **out, struct rt_errinfo *info)
{
	uint64_t *offsets = RT_MUST(calloc(count, sizeof(*offsets)));
	if (!ac_projection_parse_position(count, text, offsets)) {
		free(offsets);
		return rt_errinfo_set(info, RT_E_INVAL,
			"position: neither a position from the event feed nor SHARD:OFFSET");
	}
	*out = offsets;
	return RT_OK;
}

void ac_projection_put_position(struct pr_buffer *out, const uint64_t *offsets, uint32_t count)
{
	char *token = RT_MUST(malloc(PR_POSITION_MAX(count + 1)));
	pr_position_print(offsets, count, token);
	pr_buffer_json_string(out, rt_bytes_str(token));
	free(token);
}

static uint64_t tracker_reached(void *arg, uint32_t shard)
{
	const struct ac_projection_tracker *tracker = arg;
	return tracker->mine[shard] ? tracker->applied[shard] : tracker->others[shard];
}

static bool tracker_is_missing(void *arg, struct pr_shard_offset cause, uint64_t due_ms)
{
	const struct ac_projection_tracker *tracker = arg;
	return ac_cause_is_absent(tracker->absences[cause.shard], cause, due_ms);
}

static struct ac_cause_wait *tracker_next_in(void *arg, uint32_t shard)
{
	struct ac_projection_tracker *tracker = arg;
	struct ac_projection_hold *hold = &tracker->holds[shard];
	const bool is_next = tracker->mine[shard]
				     ? hold->held
				     : hold->wait.place.offset > tracker->others[shard];
	return is_next ? &hold->wait : NULL;
}

void ac_projection_tracker_init(
	struct ac_projection_tracker *tracker, const char *name, uint32_t count)
{
	*tracker = (struct ac_projection_tracker){.count = count,
		.causes = {.name = name,
			.shard_count = count,
			.arg = tracker,
			.reached = tracker_reached,
			.is_missing = tracker_is_missing,
			.next_in = tracker_next_in}};
	tracker->ends = RT_MUST(calloc(count, sizeof(*tracker->ends)));
	tracker->absences = RT_MUST(calloc(count, sizeof(*tracker->absences)));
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
	free(tracker->ends);
	free(tracker->absences);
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
	/* The logs may have been replaced, as by a restore, so forget their ends and missing
	 * causes. */
	memset(tracker->ends, 0, size);
	memset(tracker->absences, 0, tracker->count * sizeof(*tracker->absences));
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

static bool tracker_knows(
	const struct ac_projection_tracker *tracker, const struct ac_projection_event *first)
{
	const struct ac_cause_wait *wait = &tracker->holds[first->shard].wait;
	return wait->place.offset == first->offset && wait->time_ms == first->time_ms;
}

/* Returns true if the causes (`depends_on`) of the record that begins with the event `first` allow
 * it to be applied. If the record was held back before, that wait continues instead of starting
 * anew. */
static bool tracker_judge(
	struct ac_projection_tracker *tracker, const struct ac_projection_event *first)
{
	struct ac_projection_hold *hold = &tracker->holds[first->shard];
	const struct pr_shard_offset place = {first->shard, first->offset};
	const bool is_known = tracker_knows(tracker, first);
	struct ac_cause_wait wait =
		is_known ? hold->wait : ac_cause_wait_begin(place, first->time_ms);
	wait.is_silent = !tracker->mine[first->shard];
	const bool is_met = ac_causes_met(
		&tracker->causes, &wait, rt_bytes_str(first->depends_on), AC_CAUSE_WAIT_MS);
	if (is_known || !is_met) {
		hold->wait = wait;
	}
	return is_met;
}

bool ac_projection_tracker_admit(struct ac_projection_tracker *tracker,
	const struct ac_projection_event *first, uint64_t now_ns)
{
	struct ac_projection_hold *hold = &tracker->holds[first->shard];
	const bool is_known = tracker_knows(tracker, first) && !hold->wait.is_silent;
	RT_ASSERT(!hold->held);
	if (first->depends_on[0] == '\0' || tracker_judge(tracker, first)) {
		return true;
	}
	hold->since_ns = is_known ? hold->since_ns : now_ns;
	hold->held = true;
	tracker->held++;
	/* Advance to just before this record: all earlier ones were applied or filtered out, and
	 * other shards may be waiting for them. */
	if (tracker->applied[first->shard] < first->offset - 1) {
		tracker->applied[first->shard] = first->offset - 1;
	}
	return false;
}

void ac_projection_tracker_note_foreign(
	struct ac_projection_tracker *tracker, const struct ac_projection_event *first)
{
	RT_ASSERT(!tracker->mine[first->shard]);
	(void)tracker_judge(tracker, first);
}

const struct pr_shard_offset *ac_projection_tracker_doubtful(
	const struct ac_projection_tracker *tracker, uint32_t shard, uint64_t now_ms)
{
	const struct ac_cause_wait *wait = ac_causes_waiting_in(&tracker->causes, shard);
	if (wait == NULL || wait->awaited.offset <= tracker->ends[wait->awaited.shard]) {
		return NULL;
	}
	const uint64_t due_ms = wait->born_ms + AC_CAUSE_WAIT_MS;
	const struct ac_cause_absence absence = tracker->absences[wait->awaited.shard];
	return due_ms <= now_ms && !ac_cause_is_absent(absence, wait->awaited, due_ms)
		       ? &wait->awaited
		       : NULL;
}

uint32_t ac_projection_tracker_release(struct ac_projection_tracker *tracker)
{
	uint32_t released = 0;
	for (uint32_t i = 0; tracker->held > 0 && i < tracker->count; i++) {
		const struct ac_cause_wait *wait = &tracker->holds[i].wait;
		if (tracker->holds[i].held && (ac_causes_waiting_in(&tracker->causes, i) == NULL ||
						      tracker_is_missing(tracker, wait->awaited,
							      wait->born_ms + AC_CAUSE_WAIT_MS))) {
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
			ac_cause_wait_skip(&tracker->holds[i].wait);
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
		if (hold->held && !tracker->mine[hold->wait.awaited.shard] &&
			ac_causes_waiting_in(&tracker->causes, i) != NULL) {
			return true;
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
