/*
 * Schedules. Each rings alarm/s with its own number as the mark. One that rings every so often may
 * do so once in each of its periods; where nothing breaks it must. What a night's have to do is in
 * nights.c.
 */
#include "actors/timers/timers.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/timed.h"

#define MISSED_MS 60000u /* docs/schedules.md */

static void schedules_added(
	struct cs *cs, const struct cs_service_call *service_call, const struct cs_answer *answer)
{
	struct cs_schedule *schedule = &cs->timed->schedules[service_call->what];
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "'%s' is answered code %u: %s",
		schedule->rule, answer->code, answer->error);
	schedule->added_ms = cs_true_ms(cs);
	cs->timed->asking--;
}

void cs_schedules_add(struct cs *cs, const char *rule, uint64_t every_ms, bool skips)
{
	uint32_t number = cs->timed->schedule_count++;
	char name[16];
	char payload[32];
	RT_ASSERT(number < CS_SCHEDULES);
	cs->timed->schedules[number] = (struct cs_schedule){
		.rule = rule, .every_ms = every_ms, .skips = skips, .asked_ms = cs_true_ms(cs)};
	snprintf(name, sizeof(name), "s%u", number);
	snprintf(payload, sizeof(payload), "{\"mark\": %u}", number);
	cs->timed->asking++;
	cs_service_call_send(
		cs, &(struct cs_service_call){.type = "$timers",
			    .id = "0",
			    .name = "Add",
			    .message = TROUPE_MESSAGE(troupe__timers__ask, .name = name,
				    .rule = CS_TEXT(rule), .entity = CS_TEXT("alarm/s"),
				    .command = CS_TEXT("Ring"), .payload = payload,
				    .missed = CS_TEXT(skips ? "skip" : "once")),
			    .answered = schedules_added,
			    .what = number});
}

static void schedules_begin(struct cs *cs, struct cs_event *event)
{
	bool day = cs->day.minutes > 0;
	(void)event;
	cs_schedules_add(cs, day ? "every 1m" : "every 1s", day ? 60000 : 1000, cs_chance(cs, 50));
	cs_schedules_add(cs, "every 1h", CS_HOUR_MS, false);
	cs_schedules_add(cs, "every 1h", CS_HOUR_MS, true);
}

void cs_schedules_start(struct cs *cs)
{
	cs_at(cs, CS_MS(500), (struct cs_event){.run = schedules_begin});
}

/* A command of a leader that is no more may be overtaken by later ones. */
static void schedules_note(struct cs *cs, struct cs_schedule *schedule, uint64_t period)
{
	if (period > schedule->last) {
		uint64_t step = period - schedule->last;
		CS_CHECK(cs,
			!cs->shape.calm || cs->wall.leaps > 0 || schedule->rings == 0 || step == 1,
			"nothing is broken, and '%s' has LEFT OUT a time", schedule->rule);
		schedule->rung = step < 64 ? schedule->rung << step : 0;
		schedule->last = period;
	}
	uint64_t bit = schedule->last - period < 64 ? UINT64_C(1) << (schedule->last - period) : 0;
	CS_CHECK(cs, (schedule->rung & bit) == 0, "'%s' rings TWICE FOR ONE TIME", schedule->rule);
	schedule->rung |= bit;
}

/* The days at the end pass while the nodes run. A run that the leader sent on time, before it knew of
 * them, was not missed, although its entity may decide the command days later. */
static bool schedules_was_sent_before_leap(const struct cs *cs, uint64_t every_ms, uint64_t due_ms)
{
	uint64_t before_ms = cs_true_ms(cs) - cs->wall.last_leap_ms;
	return cs->wall.ended && due_ms % every_ms == 0 &&
	       due_ms <= before_ms + cs_wall_late_ms(cs) && before_ms <= due_ms + MISSED_MS;
}

static void schedules_check(
	struct cs *cs, struct cs_schedule *schedule, uint64_t due_ms, uint64_t time_ms)
{
	uint64_t every_ms = schedule->every_ms;
	uint64_t slack_ms = cs_wall_slack_ms(cs);
	schedules_note(cs, schedule, due_ms / every_ms);
	CS_CHECK(cs, due_ms <= cs_true_ms(cs) + slack_ms && due_ms + slack_ms > schedule->asked_ms,
		"'%s' rings EARLY, or for a time before it was added", schedule->rule);
	if (every_ms < CS_HOUR_MS) {
		return;
	}
	/* The entity's leader may be another node, and not know yet that days have passed. */
	time_ms = time_ms > due_ms ? time_ms : due_ms;
	/* Or it knows just two clocks, and its own is ahead. */
	time_ms = time_ms < cs_true_ms(cs) + slack_ms ? time_ms : cs_true_ms(cs) + slack_ms;
	time_ms = schedules_was_sent_before_leap(cs, every_ms, due_ms) ? due_ms : time_ms;
	/* Only an outage makes it so late. */
	CS_CHECK(cs, !schedule->skips || time_ms < due_ms / every_ms * every_ms + 2 * MISSED_MS,
		"'%s' is to skip what it missed, and RINGS LATE", schedule->rule);
	/* The command that catches up may be decided just after the next time, which is not missed. */
	bool on_time = due_ms % every_ms == 0 && time_ms <= due_ms + MISSED_MS;
	CS_CHECK(cs, on_time || time_ms / every_ms != schedule->rang_in,
		"'%s' rings MORE THAN ONCE for all that it missed", schedule->rule);
	schedule->rang_in = time_ms / every_ms;
	/* Before it has written the next time. */
	cs_timed_kill_leader(cs, AC_SCHEDULES_SHARD, cs->shape.outages);
}

/* The command id ends with the time that the ring is for. */
void cs_schedules_rang(struct cs *cs, const Alarm__Rang *rang, struct rt_bytes command_id)
{
	char id[PS_COMMAND_ID_MAX + 1];
	uint64_t due_ms = 0;
	snprintf(id, sizeof(id), "%.*s", (int)command_id.size, (const char *)command_id.data);
	CS_CHECK(cs,
		rang->mark < cs->timed->schedule_count &&
			sscanf(id, "schedule:%*[^:]:%" SCNu64, &due_ms) == 1,
		"%s is of no schedule", id);
	struct cs_schedule *schedule = &cs->timed->schedules[rang->mark];
	CS_TRACE(cs, "schedule %" PRIu64 " '%s' rings at %" PRIu64 " for %" PRIu64, rang->mark,
		schedule->rule, rang->time_ms, due_ms);
	if (schedule->every_ms == 0) {
		cs_nights_rang(cs, (uint32_t)rang->mark, rang->time_ms);
	} else if (!cs->wall.doubted) {
		schedules_check(cs, schedule, due_ms, rang->time_ms);
	}
	schedule->rings++;
	schedule->rang_ms = cs_true_ms(cs);
	cs->stats->scheduled++;
}

const char *cs_schedules_lacks(const struct cs *cs)
{
	static char text[120];
	for (uint32_t i = 0; i < cs->timed->schedule_count && !cs->wall.doubted; i++) {
		const struct cs_schedule *schedule = &cs->timed->schedules[i];
		uint64_t every_ms = schedule->every_ms;
		if (every_ms == 0 || (schedule->skips && every_ms > MISSED_MS)) {
			continue;
		}
		/* Its last time, if that is not just now. */
		uint64_t due_ms = (cs_true_ms(cs) - 500) / every_ms * every_ms;
		if (schedule->added_ms < due_ms &&
			schedule->rang_ms + cs_wall_slack_ms(cs) < due_ms) {
			snprintf(text, sizeof(text), "schedule %u '%s' has STOPPED, after %u rings",
				i, schedule->rule, schedule->rings);
			return text;
		}
	}
	return NULL;
}
