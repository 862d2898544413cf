/* senders.c - simulated nodes that send effects, by the protocol of proto/timers.proto. Each polls
 * every shard that has an alarm, spends some time on a task, and reports a random verdict. Their
 * calls and responses get lost like any others, and they die while they hold leases. */
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "tests/clustersim/timed.h"

static void senders_take(struct cs *cs, uint32_t who, uint32_t shard);

static void senders_reported(
	struct cs *cs, const struct cs_service_call *service_call, const struct cs_answer *answer)
{
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "a report is answered code %u: %s",
		answer->code, answer->error);
	cs->timed->senders[service_call->who].holds[service_call->what].ticket = 0;
}

static void senders_judge(struct cs *cs, const struct cs_hold *hold, Troupe__Timers__Try *out)
{
	uint32_t how = cs->healed ? 0 : cs_below(cs, 100);
	if (hold->timed_out || how >= 96) {
		out->verdict = TROUPE__TIMERS__VERDICT__VERDICT_UNTRIED;
		out->error = CS_TEXT("not tried");
	} else if (how >= 88) {
		out->verdict = TROUPE__TIMERS__VERDICT__VERDICT_FAILED;
		out->status = 404;
		out->error = CS_TEXT("status 404");
	} else if (how >= 50 && hold->tries < 3) {
		out->verdict = TROUPE__TIMERS__VERDICT__VERDICT_AGAIN;
		out->status = 503;
		out->error = CS_TEXT("status 503");
		out->retry_after_ms = cs_chance(cs, 20) ? cs_below(cs, 3000) : 0;
	} else {
		out->status = 200;
		out->body = CS_TEXT("thanks");
	}
}

/* Of these events `node` is the sender and its hold, `boot` a part of the sender's id. */
static void senders_report(struct cs *cs, struct cs_event *event)
{
	uint32_t who = event->node / CS_HOLDS;
	const struct cs_sender *taker = &cs->timed->senders[who];
	const struct cs_hold *hold = &taker->holds[event->node % CS_HOLDS];
	if ((uint32_t)taker->id != event->boot) {
		return;
	}
	char id[12];
	Troupe__Timers__Try try = TROUPE__TIMERS__TRY__INIT;
	try.ticket = hold->ticket;
	senders_judge(cs, hold, &try);
	cs_effects_reported(cs, hold, try.verdict, try.retry_after_ms);
	snprintf(id, sizeof(id), "%u", hold->shard);
	cs_service_call_send(
		cs, &(struct cs_service_call){.type = "$timers",
			    .id = id,
			    .name = "Report",
			    .message = TROUPE_MESSAGE(troupe__timers__report, .n_tries = 1,
				    .tries = (Troupe__Timers__Try *[]){&try}),
			    .answered = senders_reported,
			    .who = who,
			    .what = event->node % CS_HOLDS});
}

static void senders_hold(
	struct cs *cs, const struct cs_service_call *service_call, const Troupe__Timers__Task *task)
{
	struct cs_sender *taker = &cs->timed->senders[service_call->who];
	uint32_t place = 0;
	while (place < CS_HOLDS && taker->holds[place].ticket != 0) {
		place++;
	}
	if (place == CS_HOLDS) {
		return; /* As if the answer were lost. */
	}
	cs_effects_handed(cs, task, service_call->sent_ms, &taker->holds[place]);
	taker->holds[place].shard = service_call->what;
	cs_at(cs, cs->now + cs_below(cs, cs_chance(cs, 90) ? CS_MS(30) : CS_MS(1500)),
		(struct cs_event){.run = senders_report,
			.node = service_call->who * CS_HOLDS + place,
			.boot = (uint32_t)taker->id});
}

static void senders_check_most(
	struct cs *cs, const struct cs_sender *taker, const Troupe__Timers__Tasks *tasks)
{
	for (size_t i = 0; i < tasks->n_tasks; i++) {
		uint32_t same = 0;
		for (size_t k = 0; k < tasks->n_tasks; k++) {
			same += strcmp(tasks->tasks[i]->destination,
					tasks->tasks[k]->destination) == 0;
		}
		CS_CHECK(cs, same <= taker->most, "a taker of %u tasks is given %u for %s",
			taker->most, same, tasks->tasks[i]->destination);
	}
}

static void senders_taken(
	struct cs *cs, const struct cs_service_call *service_call, const struct cs_answer *answer)
{
	if (answer->code != TROUPE__CODE__CODE_TIMEOUT) {
		CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK,
			"a take is answered code %u: %s", answer->code, answer->error);
		Troupe__Timers__Tasks *tasks = CS_UNPACK(
			cs, troupe__timers__tasks, rt_bytes_of(answer->payload, answer->size));
		senders_check_most(cs, &cs->timed->senders[service_call->who], tasks);
		for (size_t i = 0; i < tasks->n_tasks; i++) {
			senders_hold(cs, service_call, tasks->tasks[i]);
		}
		CS_FREE(tasks);
	}
	senders_take(cs, service_call->who, service_call->what);
}

static void senders_take(struct cs *cs, uint32_t who, uint32_t shard)
{
	const struct cs_sender *taker = &cs->timed->senders[who];
	uint64_t holds[CS_HOLDS];
	size_t count = 0;
	for (uint32_t i = 0; i < CS_HOLDS; i++) {
		if (taker->holds[i].ticket != 0 && taker->holds[i].shard == shard) {
			holds[count++] = taker->holds[i].ticket;
		}
	}
	char id[12];
	snprintf(id, sizeof(id), "%u", shard);
	uint32_t wait_ms = 200 + cs_below(cs, 3000);
	cs_service_call_send(
		cs, &(struct cs_service_call){.type = "$timers",
			    .id = id,
			    .name = "Take",
			    .message = TROUPE_MESSAGE(troupe__timers__take, .taker = taker->id,
				    .n_holds = count, .holds = holds, .wait_ms = wait_ms,
				    .most = taker->most),
			    .query = true,
			    .once = true,
			    .wait_ms = wait_ms,
			    .answered = senders_taken,
			    .who = who,
			    .what = shard});
}

static void senders_begin(struct cs *cs, struct cs_event *event);

static void senders_die(struct cs *cs, struct cs_event *event)
{
	if (cs->healed) {
		return;
	}
	CS_TRACE(cs, "taker %u dies", event->node);
	cs->stats->senders_died++;
	cs->timed->senders[event->node] = (struct cs_sender){0};
	cs_service_call_forget(cs, senders_taken, event->node);
	cs_service_call_forget(cs, senders_reported, event->node);
	cs_at(cs, cs->now + cs_below(cs, CS_S(2)),
		(struct cs_event){.run = senders_begin, .node = event->node});
}

static void senders_begin(struct cs *cs, struct cs_event *event)
{
	struct cs_sender *taker = &cs->timed->senders[event->node];
	uint32_t polled = 0;
	taker->id = rt_random_next(&cs->random) | 1;
	taker->most = 1 + cs_below(cs, 4);
	for (uint32_t alarm = 0; alarm < cs->shape.alarms; alarm++) {
		uint32_t shard = cs->timed->shard[alarm];
		if ((polled >> shard & 1) == 0) {
			senders_take(cs, event->node, shard);
		}
		polled |= 1u << shard;
	}
	if (cs->shape.sender_life_max > 0) {
		cs_at(cs, cs->now + cs_below(cs, cs->shape.sender_life_max),
			(struct cs_event){.run = senders_die, .node = event->node});
	}
}

void cs_senders_start(struct cs *cs)
{
	for (uint32_t who = 0; who < CS_SENDERS; who++) {
		cs_at(cs, CS_MS(100) + cs_below(cs, CS_S(2)),
			(struct cs_event){.run = senders_begin, .node = who});
	}
}
