/*
 * The timers of each alarm as its records say, in their order. A ring must find the very timer that
 * it is of: so none is doubled, and none comes after its clear or replacement. In the end none is
 * left: so none is lost.
 */
#include <stdlib.h>
#include <string.h>

#include "persistence/timer.h"
#include "tests/clustersim/timed.h"

static struct cs_timer *rings_timer(struct cs *cs, uint32_t alarm, const char *name)
{
	uint64_t place = strtoul(name + 1, NULL, 10) + (name[0] == 'n' ? CS_NAMES : 0);
	CS_CHECK(cs, place < CS_NAMES + CS_BURST, "a%u has a timer %s", alarm, name);
	return &cs->timed->timers[alarm][place];
}

static void rings_set(struct cs *cs, uint32_t alarm, const char *name, struct cs_timer set)
{
	struct cs_timer *timer = rings_timer(cs, alarm, name);
	cs->stats->timers++;
	cs->stats->replaced += timer->mark != 0;
	set.set_ms = cs_true_ms(cs);
	set.stored_ms = set.due_ms;
	*timer = set;
}

static const struct cs_order *rings_store(struct cs *cs, uint64_t mark)
{
	struct cs_order *order = cs_timed_order(cs, mark);
	CS_CHECK(cs, !order->stored, "order %" PRIu64 " is there TWICE", mark);
	order->stored = true;
	return order;
}

static void rings_was_set(struct cs *cs, uint32_t alarm, uint64_t offset, struct rt_bytes payload)
{
	Alarm__WasSet *set = CS_UNPACK(cs, alarm__was_set, payload);
	CS_TRACE(cs, "a%u %s is set by %" PRIu64 " for %+" PRId64 " ms", alarm, set->name,
		set->mark, (int64_t)(set->due_ms - cs_true_ms(cs)));
	rings_set(cs, alarm, set->name,
		(struct cs_timer){.mark = (uint32_t)set->mark,
			.refuses = set->refuse,
			.due_ms = set->due_ms,
			.earliest_ms = rings_store(cs, set->mark)->earliest_ms,
			.offset = offset});
	CS_FREE(set);
}

static void rings_was_set_many(
	struct cs *cs, uint32_t alarm, uint64_t offset, struct rt_bytes payload)
{
	Alarm__WasSetMany *set = CS_UNPACK(cs, alarm__was_set_many, payload);
	uint64_t first_ms = rings_store(cs, set->mark)->earliest_ms;
	for (uint32_t i = 0; i < set->count; i++) {
		char name[16];
		uint64_t due_ms = first_ms + i * set->spread_ms / set->count;
		snprintf(name, sizeof(name), "n%u", i);
		rings_set(cs, alarm, name,
			(struct cs_timer){.mark = (uint32_t)set->mark,
				.due_ms = due_ms,
				.earliest_ms = due_ms,
				.offset = offset});
	}
	CS_FREE(set);
}

static void rings_cleared(struct cs *cs, uint32_t alarm, struct rt_bytes payload)
{
	Alarm__Cleared *cleared = CS_UNPACK(cs, alarm__cleared, payload);
	struct cs_timer *timer = rings_timer(cs, alarm, cleared->name);
	CS_TRACE(cs, "a%u %s is cleared", alarm, cleared->name);
	cs->stats->cleared += timer->mark != 0;
	cs->stats->cleared_due += timer->mark != 0 && timer->due_ms <= cs_true_ms(cs);
	timer->mark = 0;
	CS_FREE(cleared);
}

/* The offset that the command id of a timer names; 0: it is not one of this shard. */
static uint64_t rings_origin(const struct cs *cs, uint32_t alarm, const struct ps_record *record)
{
	char id[PS_COMMAND_ID_MAX + 1];
	uint32_t shard = 0;
	uint64_t offset = 0;
	snprintf(id, sizeof(id), "%.*s", (int)record->command_id.size,
		(const char *)record->command_id.data);
	bool good = sscanf(id, "timer:%u:%" SCNu64 ":", &shard, &offset) == 2;
	return good && shard == cs->timed->shard[alarm] ? offset : 0;
}

static void rings_check_time(struct cs *cs, const struct cs_timer *timer, uint64_t time_ms)
{
	const struct cs_shape *shape = &cs->shape;
	uint64_t now_ms = cs_true_ms(cs);
	if (cs->wall.doubted) {
		return;
	}
	CS_CHECK(cs, time_ms >= timer->due_ms,
		"timer %u rings EARLY, by %" PRIu64 " ms of the times in its events", timer->mark,
		timer->due_ms - time_ms);
	CS_CHECK(cs, now_ms + cs_wall_slack_ms(cs) >= timer->earliest_ms,
		"timer %u rings EARLY, by %" PRIu64 " ms of the true time", timer->mark,
		timer->earliest_ms - now_ms);
	/* As for a call, and once more for the reads of a leader that has just begun. */
	uint64_t most = CS_MS(100) + 16 * (uint64_t)shape->delay_max +
			8 * (uint64_t)shape->disk.sync_max + 8 * (uint64_t)shape->disk.read_max;
	uint64_t from_ms = timer->stored_ms > timer->set_ms ? timer->stored_ms : timer->set_ms;
	bool counts = shape->calm && cs->faults && cs->wall.leaps == 0 && cs->timed->bursts == 0;
	CS_CHECK(cs, !counts || now_ms <= from_ms + most / 1000,
		"nothing is broken, and timer %u rings %" PRIu64 " ms LATE", timer->mark,
		now_ms - from_ms);
}

static void rings_rang(struct cs *cs, uint32_t alarm, uint64_t offset,
	const struct ps_record *record, struct rt_bytes payload)
{
	Alarm__Rang *rang = CS_UNPACK(cs, alarm__rang, payload);
	struct cs_timer *timer = rings_timer(cs, alarm, rang->name);
	CS_TRACE(cs, "a%u %s rings for %" PRIu64 ", round %u", alarm, rang->name, rang->mark,
		rang->round);
	CS_CHECK(cs, timer->mark == rang->mark && timer->round == rang->round,
		"timer %" PRIu64
		" (a%u %s, round %u) rings TWICE, OR AFTER IT WAS CLEARED OR REPLACED",
		rang->mark, alarm, rang->name, rang->round);
	CS_CHECK(cs, rings_origin(cs, alarm, record) == timer->offset,
		"timer %u was set at %" PRIu64 ", and its command id is %.*s", timer->mark,
		timer->offset, (int)record->command_id.size, (const char *)record->command_id.data);
	rings_check_time(cs, timer, rang->time_ms);
	struct cs_timer next = *timer;
	timer->mark = 0;
	cs->stats->rings++;
	cs_timed_kill_leader(cs, cs->timed->shard[alarm], cs->shape.crash_ring);
	if (rang->next_ms != 0) {
		next.round++;
		next.due_ms = rang->next_ms;
		next.earliest_ms += cs_timed_order(cs, next.mark)->every_ms;
		next.offset = offset;
		rings_set(cs, alarm, rang->name, next);
	}
	if (rang->sent[0] != '\0') {
		cs_effects_asked(cs, rang->sent, rang->time_ms);
	}
	CS_FREE(rang);
}

/* A refusal has no event: its command id says which timer it ends. */
static void rings_refused(struct cs *cs, uint32_t alarm, const struct ps_record *record)
{
	uint64_t origin = rings_origin(cs, alarm, record);
	for (uint32_t i = 0; i < CS_NAMES; i++) {
		struct cs_timer *timer = &cs->timed->timers[alarm][i];
		if (timer->mark != 0 && timer->refuses && timer->offset == origin) {
			rings_check_time(cs, timer, record->time_ms);
			cs->stats->rings++;
			timer->mark = 0;
			return;
		}
	}
	cs_fail(cs, "a%u refuses %.*s, which is no timer that is set: TWICE, OR AFTER ITS CLEAR",
		alarm, (int)record->command_id.size, (const char *)record->command_id.data);
}

static void rings_note_stored(struct cs *cs, uint32_t alarm, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers;
	struct rt_bytes packed;
	for (struct ps_timer set; ps_timers_next(&rest, &packed, &set);) {
		char name[16];
		snprintf(name, sizeof(name), "%.*s", (int)set.name.size,
			(const char *)set.name.data);
		if (set.due_ms == 0 || set.queue.size > 0) {
			continue;
		}
		struct cs_timer *timer = rings_timer(cs, alarm, name);
		uint64_t late_ms = cs_wall_late_ms(cs);
		/* Where a node knows just two clocks, it takes the one that is ahead. */
		CS_CHECK(cs,
			(cs->wall.victim != 0 && !cs->shape.calm) || cs->wall.leaps > 0 ||
				(set.due_ms <= timer->due_ms + late_ms &&
					record->time_ms <= cs_true_ms(cs) + late_ms),
			"timer %u is set for TOO LATE a time", timer->mark);
		timer->stored_ms = set.due_ms;
	}
}

void cs_rings_record(struct cs *cs, uint32_t alarm, uint64_t offset, const struct ps_record *record,
	const struct ps_event *event)
{
	if (event == NULL) {
		if (record->refusal.size > 0) {
			rings_refused(cs, alarm, record);
		}
	} else if (rt_bytes_equal(event->manifest, rt_bytes_str("WasSet"))) {
		rings_was_set(cs, alarm, offset, event->payload);
	} else if (rt_bytes_equal(event->manifest, rt_bytes_str("WasSetMany"))) {
		rings_was_set_many(cs, alarm, offset, event->payload);
	} else if (rt_bytes_equal(event->manifest, rt_bytes_str("Cleared"))) {
		rings_cleared(cs, alarm, event->payload);
	} else {
		rings_rang(cs, alarm, offset, record, event->payload);
	}
	rings_note_stored(cs, alarm, record);
}

const char *cs_rings_lacks(const struct cs *cs, uint64_t by_ms)
{
	static char text[120];
	for (uint32_t alarm = 0; alarm < cs->shape.alarms; alarm++) {
		for (uint32_t i = 0; i < CS_NAMES + CS_BURST; i++) {
			const struct cs_timer *timer = &cs->timed->timers[alarm][i];
			if (timer->mark != 0 && timer->stored_ms <= by_ms) {
				snprintf(text, sizeof(text),
					"timer %u of a%u, set at %u/%" PRIu64
					", is LOST: due %" PRId64 " ms ago",
					timer->mark, alarm, cs->timed->shard[alarm], timer->offset,
					(int64_t)(cs_true_ms(cs) - timer->stored_ms));
				return text;
			}
		}
	}
	return NULL;
}

uint64_t cs_rings_last_due_ms(const struct cs *cs)
{
	uint64_t last_ms = 0;
	for (uint32_t alarm = 0; alarm < cs->shape.alarms; alarm++) {
		for (uint32_t i = 0; i < CS_NAMES + CS_BURST; i++) {
			const struct cs_timer *timer = &cs->timed->timers[alarm][i];
			last_ms = timer->mark != 0 && timer->stored_ms > last_ms ? timer->stored_ms
										 : last_ms;
		}
	}
	return last_ms;
}
