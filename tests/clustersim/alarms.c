/* Clients of alarms. They do not wait for each other's answers, so commands overtake each other. */
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/timed.h"

#define ASKING_MAX 16u

static const char *const urls[] = {"http://one.example/hook", "http://Two.example:8080/"};

static uint32_t alarms_order(struct cs *cs, uint32_t alarm)
{
	struct cs_timed *timed = cs->timed;
	if (timed->order_count + 1 >= timed->order_cap) {
		timed->order_cap = timed->order_cap == 0 ? 256 : timed->order_cap * 2;
		timed->orders =
			RT_MUST(realloc(timed->orders, timed->order_cap * sizeof(*timed->orders)));
	}
	timed->orders[++timed->order_count] =
		(struct cs_order){.alarm = alarm, .within_ms = CS_DAY_MS};
	return timed->order_count;
}

static void alarms_answered(
	struct cs *cs, const struct cs_service_call *service_call, const struct cs_answer *answer)
{
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "%s %u is answered code %u: %s",
		service_call->name, service_call->what, answer->code, answer->error);
	cs->timed->asking--;
}

static void alarms_send(
	struct cs *cs, uint32_t mark, const char *name, const ProtobufCMessage *message)
{
	char id[16];
	snprintf(id, sizeof(id), "a%u", cs_timed_order(cs, mark)->alarm);
	cs->timed->asking++;
	cs_service_call_send(cs, &(struct cs_service_call){.type = "alarm",
					 .id = id,
					 .name = name,
					 .message = message,
					 .answered = alarms_answered,
					 .what = mark});
}

/* At once, soon, beyond what a leader keeps in memory, or after days. */
static uint64_t alarms_pause_ms(struct cs *cs)
{
	uint32_t how = cs_below(cs, 100);
	uint64_t far_ms = cs->day.minutes > 0 ? CS_HOUR_MS : 3 * CS_DAY_MS;
	return cs_below(cs, how < 10   ? 2
			    : how < 70 ? 600
			    : how < 85 ? 3000
			    : how < 93 ? 15000
				       : far_ms);
}

static void alarms_clear(struct cs *cs, uint32_t alarm, uint32_t place)
{
	char name[16];
	snprintf(name, sizeof(name), "%c%u", place < CS_NAMES ? 't' : 'n',
		place < CS_NAMES ? place : place - CS_NAMES);
	alarms_send(
		cs, alarms_order(cs, alarm), "Clear", TROUPE_MESSAGE(alarm__clear, .name = name));
}

static void alarms_set(struct cs *cs, uint32_t alarm, uint32_t place);

/* Of this event `node` is the alarm, `boot` the place of the timer. */
static void alarms_race(struct cs *cs, struct cs_event *event)
{
	if (cs->quiet) {
		return;
	}
	if (event->boot >= CS_NAMES || cs_chance(cs, 60)) {
		alarms_clear(cs, event->node, event->boot);
	} else {
		alarms_set(cs, event->node, event->boot);
	}
}

/* A clear or a replacement is to arrive about when the timer is due. */
static void alarms_plan_race(struct cs *cs, uint32_t alarm, uint32_t place, uint64_t pause_ms)
{
	uint64_t ahead = cs_below(cs, 2 * cs->shape.delay_max + 2 * cs->shape.disk.read_max);
	if (CS_MS(pause_ms) > ahead && pause_ms < 15000) {
		cs_at(cs, cs->now + CS_MS(pause_ms) - ahead,
			(struct cs_event){.run = alarms_race, .node = alarm, .boot = place});
	}
}

static void alarms_set(struct cs *cs, uint32_t alarm, uint32_t place)
{
	char name[16];
	uint64_t pause_ms = alarms_pause_ms(cs);
	uint32_t mark = alarms_order(cs, alarm);
	struct cs_order *order = cs_timed_order(cs, mark);
	Alarm__Set set = ALARM__SET__INIT;
	snprintf(name, sizeof(name), "t%u", place);
	set.name = name;
	set.mark = mark;
	order->earliest_ms = cs_true_ms(cs) + pause_ms;
	if (cs_chance(cs, 50)) {
		set.after_ms = pause_ms;
	} else {
		order->earliest_ms -= cs_chance(cs, 10) ? CS_DAY_MS : 0;
		set.at_ms = order->earliest_ms;
	}
	if (cs_chance(cs, 25)) {
		order->every_ms = set.every_ms = 1 + cs_below(cs, 500);
		set.times = 2 + cs_below(cs, CS_ROUNDS - 1);
	}
	set.refuse = cs_chance(cs, 8);
	set.url = CS_TEXT(cs->shape.effects && cs_chance(cs, 15) ? urls[cs_below(cs, 2)] : "");
	alarms_send(cs, mark, "Set", &set.base);
	if (cs_chance(cs, 30)) {
		alarms_plan_race(cs, alarm, place, pause_ms);
	}
}

/* Of several alarms at one moment, so that together they are more than a leader keeps in memory. */
static void alarms_burst(struct cs *cs)
{
	uint64_t pause_ms = 200 + cs_below(cs, cs_chance(cs, 70) ? 1500 : 12000);
	uint64_t spread_ms = cs_chance(cs, 50) ? 0 : cs_below(cs, 500);
	for (uint32_t alarm = 0; alarm < cs->shape.alarms; alarm++) {
		uint32_t mark = alarms_order(cs, alarm);
		uint32_t count = (uint32_t)cs_between(cs, cs->shape.burst / 2, cs->shape.burst);
		cs_timed_order(cs, mark)->earliest_ms = cs_true_ms(cs) + pause_ms;
		alarms_send(cs, mark, "SetMany",
			TROUPE_MESSAGE(alarm__set_many, .count = count, .mark = mark,
				.at_ms = cs_true_ms(cs) + pause_ms, .spread_ms = spread_ms));
		alarms_plan_race(
			cs, alarm, CS_NAMES + cs_below(cs, count), pause_ms + spread_ms / 2);
	}
	cs->timed->bursts++;
}

static void alarms_call(struct cs *cs, uint32_t alarm)
{
	char body[40];
	uint32_t mark = alarms_order(cs, alarm);
	struct cs_order *order = cs_timed_order(cs, mark);
	snprintf(body, sizeof(body), "a%u call %u 0", alarm, mark);
	order->tries = cs_below(cs, 4);
	uint64_t within_ms = cs_chance(cs, 40) ? 1 + cs_below(cs, 4000) : 0;
	order->within_ms = within_ms != 0 ? within_ms : order->within_ms;
	char *url = CS_TEXT(urls[cs_below(cs, 2)]);
	alarms_send(cs, mark, "Call",
		TROUPE_MESSAGE(alarm__call, .url = url, .body = body, .mark = mark,
			.tries = order->tries, .within_ms = within_ms));
}

static void alarms_choose(struct cs *cs)
{
	uint32_t alarm = cs_below(cs, cs->shape.alarms);
	uint32_t what = cs_below(cs, 100);
	if (what < 4 && cs->timed->bursts < cs->shape.bursts) {
		alarms_burst(cs);
	} else if (what < 65) {
		alarms_set(cs, alarm, cs_below(cs, CS_NAMES));
	} else if (what < 72 || !cs->shape.effects) {
		alarms_clear(cs, alarm, cs_below(cs, CS_NAMES));
	} else {
		alarms_call(cs, alarm);
	}
}

static void alarms_due(struct cs *cs, struct cs_event *event)
{
	(void)event;
	if (cs->quiet) {
		return;
	}
	if (cs->timed->asking < ASKING_MAX) {
		alarms_choose(cs);
	}
	cs_at(cs, cs->now + cs_below(cs, cs->shape.alarm_think_max),
		(struct cs_event){.run = alarms_due});
}

void cs_alarms_start(struct cs *cs)
{
	cs_at(cs, CS_MS(100), (struct cs_event){.run = alarms_due});
}
