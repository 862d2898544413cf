/*
 * What docs/effects.md promises, by what senders lease and report, and by the outcomes in the
 * log. An effect is known by its body, "ALARM NAME MARK ROUND". An operator sends parked ones again
 * and drops some; of a command that was sent twice it is not known how often it had an effect.
 */
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/timed.h"

#define VERDICT(name) (1u << TROUPE__TIMERS__VERDICT__VERDICT_##name)

static struct cs_effect *effects_at(struct cs *cs, const struct cs_hold *hold)
{
	return &cs_timed_order(cs, hold->mark)->effects[hold->round];
}

static struct cs_effect *effects_find(struct cs *cs, const char *body, struct cs_hold *out)
{
	bool good = sscanf(body, "%*s %*s %u %u", &out->mark, &out->round) == 2;
	CS_CHECK(cs, good && out->round < CS_ROUNDS, "nobody asked for an effect '%s'", body);
	return effects_at(cs, out);
}

static void effects_check_key(
	struct cs *cs, struct cs_effect *effect, const char *body, const char *key)
{
	if (effect->key[0] == '\0') {
		snprintf(effect->key, sizeof(effect->key), "%s", key);
	}
	CS_CHECK(cs, key[0] != '\0' && strcmp(effect->key, key) == 0,
		"effect '%s' has TWO KEYS: %s and %s", body, effect->key, key);
}

void cs_effects_asked(struct cs *cs, const char *body, uint64_t time_ms)
{
	struct cs_effect *effect = effects_find(cs, body, &(struct cs_hold){0});
	CS_CHECK(cs, !effect->asked, "effect '%s' is asked for TWICE", body);
	effect->asked = true;
	effect->asked_ms = time_ms;
	effect->asked_at = cs->now;
	cs->stats->effects++;
}

/* ---- tries ---- */
static void effects_check_time(
	struct cs *cs, const struct cs_hold *hold, uint64_t left_ms, uint64_t since_ms)
{
	const struct cs_effect *effect = effects_at(cs, hold);
	uint64_t within_ms = cs_timed_order(cs, hold->mark)->within_ms;
	uint64_t slack_ms = cs_wall_slack_ms(cs);
	if (cs->wall.doubted || effect->retries > 0 || !effect->asked) {
		return;
	}
	uint64_t not_before_ms = hold->tries < CS_TRIES ? effect->not_before_ms[hold->tries] : 0;
	CS_CHECK(cs, hold->tries == 0 || not_before_ms != 0,
		"effect %u has %u tries that nobody reported", hold->mark, hold->tries);
	CS_CHECK(cs, cs_true_ms(cs) + slack_ms >= not_before_ms,
		"effect %u is tried again %" PRIu64 " ms TOO SOON", hold->mark,
		not_before_ms - cs_true_ms(cs));
	/* Who doubts the clocks is late, also with the end of an effect's time. */
	bool sure = cs->shape.calm && cs->wall.victim == 0 && cs->wall.leaps == 0;
	CS_CHECK(cs,
		!sure || left_ms == 0 ||
			since_ms + left_ms <= effect->asked_ms + within_ms + slack_ms,
		"effect %u has %" PRIu64 " ms left, which is BEYOND ITS TIME", hold->mark, left_ms);
}

void cs_effects_handed(
	struct cs *cs, const Troupe__Timers__Task *task, uint64_t since_ms, struct cs_hold *out)
{
	char body[64];
	snprintf(body, sizeof(body), "%.*s", (int)task->effect->body.len,
		(const char *)task->effect->body.data);
	*out = (struct cs_hold){.ticket = task->ticket,
		.tries = task->tries,
		.timed_out = task->left_ms == 0 && task->tries > 0};
	struct cs_effect *effect = effects_find(cs, body, out);
	uint32_t most = cs_timed_order(cs, out->mark)->tries;
	CS_TRACE(cs,
		"effect '%s' is handed out as %s, ticket %" PRIx64 ", %u tries, %" PRIu64
		" ms left",
		body, task->key, task->ticket, task->tries, task->left_ms);
	/* What a node commits after its store has failed is the truth only when another one does. */
	CS_CHECK(cs, effect->asked || cs->stores_failed,
		"effect '%s' is handed out BEFORE ITS COMMIT", body);
	effects_check_key(cs, effect, body, task->key);
	CS_CHECK(cs, task->ticket != effect->ticket || task->tries == effect->tries,
		"effect '%s' is handed out with the ticket of another try", body);
	CS_CHECK(cs, most == 0 || task->tries < most, "effect '%s' has TOO MANY TRIES", body);
	/* Else a leader that is none any more may not know of it. */
	CS_CHECK(cs,
		!cs->shape.calm || effect->outcomes <= effect->retries ||
			since_ms <= effect->outcome_ms,
		"effect '%s' is handed out AFTER ITS OUTCOME", body);
	effects_check_time(cs, out, task->left_ms, since_ms);
	effect->ticket = task->ticket;
	effect->tries = task->tries;
	effect->handed++;
	cs->stats->tasks++;
}

void cs_effects_reported(
	struct cs *cs, const struct cs_hold *hold, uint32_t verdict, uint64_t after_ms)
{
	struct cs_effect *effect = effects_at(cs, hold);
	CS_TRACE(cs, "effect %u round %u, ticket %" PRIx64 ", is reported with verdict %u",
		hold->mark, hold->round, hold->ticket, verdict);
	effect->verdicts |= 1u << verdict;
	effect->requests += 1u << verdict != VERDICT(UNTRIED);
	if (1u << verdict == VERDICT(AGAIN) && hold->tries + 1 < CS_TRIES) {
		uint64_t pause_ms = UINT64_C(750) << hold->tries;
		uint64_t next_ms = cs_true_ms(cs) + (after_ms > pause_ms ? after_ms : pause_ms);
		uint64_t *known_ms = &effect->not_before_ms[hold->tries + 1];
		*known_ms = *known_ms == 0 || next_ms < *known_ms ? next_ms : *known_ms;
	}
}

/* ---- outcomes ---- */
/* Its next try would have come after the longest pause, or the longest that senders ask for. */
static bool effects_is_used_up(
	struct cs *cs, const struct cs_hold *hold, const Alarm__Answered *outcome)
{
	const struct cs_order *order = cs_timed_order(cs, hold->mark);
	uint64_t next_ms = cs_true_ms(cs) + 3000 + (UINT64_C(1000) << outcome->tries);
	return (order->tries != 0 && outcome->tries == order->tries) || cs->wall.doubted ||
	       cs->wall.victim != 0 || next_ms >= effects_at(cs, hold)->asked_ms + order->within_ms;
}

static void effects_check_cause(
	struct cs *cs, const struct cs_hold *hold, const Alarm__Answered *outcome)
{
	const struct cs_effect *effect = effects_at(cs, hold);
	if (outcome->ok) {
		CS_CHECK(cs,
			(effect->verdicts & VERDICT(DONE)) != 0 && outcome->status == 200 &&
				strcmp(outcome->body, "thanks") == 0 && outcome->error[0] == '\0',
			"effect '%s' is DONE, AND NOBODY SAID SO", outcome->sent);
		return;
	}
	bool dropped = effect->drops > 0 && strcmp(outcome->error, "dropped by an operator") == 0;
	bool failed = (effect->verdicts & (VERDICT(FAILED) | VERDICT(UNTRIED))) != 0;
	bool used_up =
		(effect->verdicts & VERDICT(AGAIN)) != 0 && effects_is_used_up(cs, hold, outcome);
	CS_CHECK(cs, outcome->error[0] != '\0' && (dropped || failed || used_up),
		"effect '%s' is GIVEN UP WITHOUT A REASON after %u tries: %s", outcome->sent,
		outcome->tries, outcome->error);
	cs->stats->parked += !dropped;
}

void cs_effects_answered(struct cs *cs, const Alarm__Answered *outcome)
{
	struct cs_hold hold = {0};
	struct cs_effect *effect = effects_find(cs, outcome->sent, &hold);
	uint32_t most = cs_timed_order(cs, hold.mark)->tries;
	CS_TRACE(cs, "effect '%s' has its outcome: ok %d, %u tries, %s", outcome->sent, outcome->ok,
		outcome->tries, outcome->error);
	CS_CHECK(cs, effect->asked && effect->outcomes <= effect->retries,
		"effect '%s' has an OUTCOME TOO MANY", outcome->sent);
	CS_CHECK(cs, outcome->tries <= effect->requests && (most == 0 || outcome->tries <= most),
		"effect '%s' has TOO MANY TRIES: %u of %u requests", outcome->sent, outcome->tries,
		effect->requests);
	/* The coordinator moves leaders without a fault, and a new one hands out what is pending. */
	uint32_t shard = cs->timed->shard[cs_timed_order(cs, hold.mark)->alarm];
	bool one_leader = cs->truth[shard].elected_at + CS_MS(100) < effect->asked_at;
	bool undisturbed = cs->shape.calm && !cs->admin.moved && one_leader &&
			   effect->drops + effect->retries == 0 &&
			   effect->asked_ms > cs->wall.begin_ms + 3000;
	CS_CHECK(cs, !undisturbed || effect->handed <= outcome->tries + 1,
		"nothing is broken, and effect '%s' is handed out %u times for %u tries",
		outcome->sent, effect->handed, outcome->tries);
	effects_check_key(cs, effect, outcome->sent, outcome->key);
	effects_check_cause(cs, &hold, outcome);
	effect->outcomes++;
	effect->outcome_ms = cs_true_ms(cs);
	effect->ok = outcome->ok;
}

/* ---- the operator ---- */
static void effects_changed(
	struct cs *cs, const struct cs_service_call *service_call, const struct cs_answer *answer)
{
	struct cs_effect *effect =
		&cs_timed_order(cs, service_call->who)->effects[service_call->what];
	bool retry = strcmp(service_call->name, "Retry") == 0;
	cs->timed->asking--;
	if (answer->code == TROUPE__CODE__CODE_TIMEOUT) {
		effect->unsure = true;
		return;
	}
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "%s of %s is answered code %u: %s",
		service_call->name, effect->key, answer->code, answer->error);
	Troupe__Timers__Listing *listing =
		CS_UNPACK(cs, troupe__timers__listing, rt_bytes_of(answer->payload, answer->size));
	bool found = listing->changed > 0;
	CS_FREE(listing);
	CS_CHECK(cs, !retry || effect->unsure || found != effect->dropped,
		"effect %s was %s, and Retry %s it", effect->key, found ? "DROPPED" : "PARKED",
		found ? "finds" : "does not find");
	effect->retried += retry && found;
	effect->retries -= retry && !found;
	effect->dropped |= !retry && found;
	effect->busy = false;
	cs->stats->retried += retry && found;
	cs->stats->dropped += !retry && found;
}

static void effects_operate(struct cs *cs, uint32_t mark, uint32_t round)
{
	struct cs_effect *effect = &cs_timed_order(cs, mark)->effects[round];
	bool ended = effect->outcomes > effect->retries;
	bool raced = !ended && effect->drops > 0;
	if (effect->key[0] == '\0' || effect->busy || effect->ok || raced ||
		(!ended && cs_chance(cs, 70))) {
		return;
	}
	bool retry = ended && cs_chance(cs, 70);
	char id[12];
	snprintf(id, sizeof(id), "%u", cs->timed->shard[cs_timed_order(cs, mark)->alarm]);
	effect->busy = true;
	effect->retries += retry;
	effect->drops += !retry;
	cs->timed->asking++;
	cs_service_call_send(
		cs, &(struct cs_service_call){.type = "$timers",
			    .id = id,
			    .name = retry ? "Retry" : "Drop",
			    .message = TROUPE_MESSAGE(troupe__timers__ask, .key = effect->key),
			    .once = true,
			    .answered = effects_changed,
			    .who = mark,
			    .what = round});
}

static void effects_due(struct cs *cs, struct cs_event *event)
{
	uint32_t count = cs->timed->order_count;
	(void)event;
	if (cs->quiet) {
		return;
	}
	for (uint32_t i = 0; i < 4 && count > 0; i++) {
		effects_operate(cs, count - cs_below(cs, count < 30 ? count : 30), 0);
	}
	cs_at(cs, cs->now + cs_below(cs, 2 * cs->shape.alarm_think_max),
		(struct cs_event){.run = effects_due});
}

void cs_effects_start(struct cs *cs)
{
	cs_at(cs, CS_S(1), (struct cs_event){.run = effects_due});
}

/* ---- the end ---- */
const char *cs_effects_lacks(const struct cs *cs)
{
	static char text[160];
	for (uint32_t mark = 1; mark <= cs->timed->order_count; mark++) {
		for (uint32_t round = 0; round < CS_ROUNDS; round++) {
			const struct cs_effect *effect = &cs->timed->orders[mark].effects[round];
			if (effect->asked && effect->outcomes <= effect->retried) {
				snprintf(text, sizeof(text),
					"effect %u round %u is LOST: handed out %u times, %u "
					"outcomes",
					mark, round, effect->handed, effect->outcomes);
				return text;
			}
		}
	}
	return NULL;
}

static int effects_by_key(const void *left, const void *right)
{
	return strcmp(*(const char *const *)left, *(const char *const *)right);
}

void cs_effects_check(struct cs *cs)
{
	const char **keys =
		RT_MUST(calloc((size_t)cs->timed->order_count * CS_ROUNDS + 1, sizeof(*keys)));
	size_t count = 0;
	for (uint32_t mark = 1; mark <= cs->timed->order_count; mark++) {
		for (uint32_t round = 0; round < CS_ROUNDS; round++) {
			const struct cs_effect *effect = &cs->timed->orders[mark].effects[round];
			CS_CHECK(cs, effect->asked == (effect->handed > 0),
				"effect %u round %u is %s", mark, round,
				effect->asked ? "NEVER HANDED OUT"
					      : "handed out and NOT IN THE LOG");
			if (effect->asked) {
				keys[count++] = effect->key;
			}
		}
	}
	qsort(keys, count, sizeof(*keys), effects_by_key);
	for (size_t i = 1; i < count; i++) {
		CS_CHECK(cs, strcmp(keys[i - 1], keys[i]) != 0, "TWO EFFECTS have the key %s",
			keys[i]);
	}
	free(keys);
}
