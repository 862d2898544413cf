/* causes.c - the rules by which a record waits for the events that its `depends_on` names. */
#include "actors/consumer/feed/causes.h"

#include <stdlib.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

struct ac_cause_wait ac_cause_wait_begin(struct pr_shard_offset place, uint64_t time_ms)
{
	const uint64_t now_ms = rt_clock_wall_ms();
	return (struct ac_cause_wait){
		.place = place, .time_ms = time_ms, .born_ms = time_ms < now_ms ? time_ms : now_ms};
}

void ac_cause_wait_skip(struct ac_cause_wait *wait)
{
	wait->ignored = UINT64_MAX;
	wait->awaited.offset = 0;
}

static bool causes_is_lacking(const struct ac_causes *causes, struct pr_shard_offset cause)
{
	return cause.offset > causes->reached(causes->arg, cause.shard);
}

static void causes_give_up(
	const struct ac_causes *causes, struct ac_cause_wait *wait, const char *why)
{
	if (!wait->is_silent) {
		rt_log(RT_LOG_WARN, "projection",
			"%s gets the event at %u:%llu without waiting for %u:%llu, which its "
			"depends_on names, because that event %s",
			causes->name, wait->place.shard, (unsigned long long)wait->place.offset,
			wait->awaited.shard, (unsigned long long)wait->awaited.offset, why);
	}
	wait->ignored |= UINT64_C(1) << wait->awaited_index;
	wait->awaited.offset = 0;
}

bool ac_causes_met(const struct ac_causes *causes, struct ac_cause_wait *wait,
	struct rt_bytes depends_on, uint32_t limit_ms)
{
	const uint64_t due_ms = wait->born_ms + limit_ms;
	struct pr_shard_offsets named;
	if (causes_is_lacking(causes, wait->awaited) &&
		!causes->is_missing(causes->arg, wait->awaited, due_ms)) {
		return false;
	}
	if (pr_shard_offsets_parse(depends_on, causes->shard_count, &named) != NULL) {
		/* `depends_on` is invalid for this number of shards, so it is from another store:
		 * ignore it. */
		return true;
	}
	for (uint32_t i = 0; i < named.count; i++) {
		if (named.at[i].shard == wait->place.shard || (wait->ignored >> i & 1) != 0 ||
			!causes_is_lacking(causes, named.at[i])) {
			continue;
		}
		wait->awaited = named.at[i];
		wait->awaited_index = i;
		if (!causes->is_missing(causes->arg, wait->awaited, due_ms)) {
			return false;
		}
		causes_give_up(causes, wait, "does not exist");
	}
	return true;
}

struct ac_cause_wait *ac_causes_waiting_in(const struct ac_causes *causes, uint32_t shard)
{
	struct ac_cause_wait *wait = causes->next_in(causes->arg, shard);
	return wait != NULL && causes_is_lacking(causes, wait->awaited) ? wait : NULL;
}

/* `wait` is a record that waits for its cause in another shard. Returns the record at which that
 * shard is itself waiting, if that is the cause or an earlier record. Otherwise returns NULL. */
static struct ac_cause_wait *causes_blocker_of(
	const struct ac_causes *causes, const struct ac_cause_wait *wait)
{
	struct ac_cause_wait *blocker = ac_causes_waiting_in(causes, wait->awaited.shard);
	return blocker != NULL && blocker->place.offset <= wait->awaited.offset ? blocker : NULL;
}

/* Picks where to break a cycle of waiting records. Returns true if `a` is more likely than `b` to
 * have named a future event as its cause: `a` is older or, within the same millisecond, its cause
 * lies further ahead in the cause's shard. All processes that share a view must reach the same
 * result. */
static bool causes_is_more_suspect(const struct ac_causes *causes, const struct ac_cause_wait *a,
	const struct ac_cause_wait *b)
{
	const uint64_t ahead_a = a->awaited.offset - causes_blocker_of(causes, a)->place.offset;
	const uint64_t ahead_b = b->awaited.offset - causes_blocker_of(causes, b)->place.offset;
	if (a->time_ms != b->time_ms) {
		return a->time_ms < b->time_ms;
	}
	return ahead_a != ahead_b ? ahead_a > ahead_b : a->place.shard < b->place.shard;
}

static void causes_break(const struct ac_causes *causes, struct ac_cause_wait *start)
{
	struct ac_cause_wait *suspect = start, *wait = start;
	while ((wait = causes_blocker_of(causes, wait)) != start) {
		suspect = causes_is_more_suspect(causes, wait, suspect) ? wait : suspect;
	}
	causes_give_up(causes, suspect, "came later, and waits for this one");
}

void ac_causes_break_cycles(const struct ac_causes *causes)
{
	uint32_t *visits = RT_MUST(calloc(causes->shard_count, sizeof(*visits)));
	/* Each shard waits for at most one other, so a walk that revisits a shard found a cycle. */
	for (uint32_t walk = 1; walk <= causes->shard_count; walk++) {
		struct ac_cause_wait *wait = ac_causes_waiting_in(causes, walk - 1);
		while (wait != NULL && visits[wait->place.shard] == 0) {
			visits[wait->place.shard] = walk;
			wait = causes_blocker_of(causes, wait);
		}
		if (wait != NULL && visits[wait->place.shard] == walk) {
			causes_break(causes, wait);
		}
	}
	free(visits);
}
