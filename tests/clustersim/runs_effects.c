/*
 * runs_effects.c - checks what the world outside the engine sees of runs: the commands that nodes send,
 * the attempts that workers begin, and the outcomes that functions get.
 *
 * A deposed leader may show a worker an order of outcomes that is never committed. So only effects fix a
 * run's history, and all histories that effects rest on must be prefixes of one.
 */
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/runs.h"

struct command { /* An entry of cs_runs.commands. */
	struct rt_bytes id;
	struct cs_origin origin;
	uint64_t content;
};

void cs_runs_effects_start(struct cs *cs)
{
	cs->runs->commands.entry_size = sizeof(struct command);
}

/* ---- histories ---- */

uint64_t cs_history_extend(struct cs_run *run, uint64_t parent, uint64_t outcome_hash)
{
	const uint64_t hash = rt_hash_mix(rt_hash_mix(parent) + outcome_hash);
	for (uint32_t i = 0; i < run->history_count; i++) {
		if (run->histories[i].hash == hash) {
			return hash;
		}
	}
	RT_ARRAY_GROW(run->histories, run->history_cap, run->history_count + 1);
	run->histories[run->history_count++] = (struct cs_history){hash, parent};
	return hash;
}

/* A parent always comes before its children. */
static bool history_begins_with(const struct cs_run *run, uint64_t history, uint64_t prefix)
{
	for (uint32_t i = run->history_count; i-- > 0 && history != prefix;) {
		history = run->histories[i].hash == history ? run->histories[i].parent : history;
	}
	return history == prefix;
}

static void history_fix(struct cs *cs, struct cs_run *run, uint64_t history)
{
	if (history_begins_with(run, history, run->fixed)) {
		run->fixed = history;
	}
	CS_CHECK(cs, history_begins_with(run, run->fixed, history),
		"THE EFFECTS OF run %u REST ON TWO ORDERS of outcomes", run->number);
}

void cs_effects_result(struct cs *cs, struct cs_run *run, struct rt_bytes result)
{
	char text[24];
	snprintf(text, sizeof(text), "%.*s", RT_BYTES_ARG(result));
	if (result.size > 0) {
		history_fix(cs, run, strtoull(text + 1, NULL, 16));
	}
}

/* ---- commands and attempts ---- */

static void effect_check(struct cs *cs, struct cs_origin origin, uint64_t id_hash)
{
	struct cs_run *run = origin.run;
	struct cs_slot *slot = &run->slots[origin.slot];
	uint32_t outcomes = 0;
	for (uint32_t i = 0; i < run->entry_count; i++) {
		outcomes += run->entries[i].order != 0 && run->entries[i].order <= slot->seen;
	}
	/* The truth does not follow a node whose store has failed. */
	CS_CHECK(cs, cs->stores_failed || slot->history == origin.history,
		"slot %u of run %u STARTS BEFORE ITS ENTRY IS COMMITTED", origin.slot, run->number);
	CS_CHECK(cs, cs->stores_failed || outcomes == slot->seen,
		"slot %u of run %u RESTS ON AN OUTCOME THAT IS NOT COMMITTED", origin.slot,
		run->number);
	CS_CHECK(cs, slot->id_hash == 0 || slot->id_hash == id_hash,
		"slot %u of run %u HAS TWO IDS", origin.slot, run->number);
	slot->id_hash = id_hash;
	run->has_effect = true;
	history_fix(cs, run, origin.history);
}

static void command_check(struct cs *cs, struct cs_event *event)
{
	const struct command *command = event->data;
	effect_check(cs, command->origin, command->content);
}

/* The truth grows at the end of a node's turn, so the journal is checked after that. */
void cs_effects_command_sent(struct cs_node *node, const struct pr_call *in)
{
	struct cs *cs = node->cs;
	const uint64_t words[] = {rt_hash(in->id.data, in->id.size),
		rt_hash(in->name.data, in->name.size), rt_hash(in->payload.data, in->payload.size)};
	struct command *command = ps_pid_table_put(&cs->runs->commands, in->command_id);
	const struct cs_origin origin = cs_program_origin(cs, in->payload);
	CS_TRACE(cs, "n%u sends slot %u of run %u", node->id, origin.slot, origin.run->number);
	CS_CHECK(cs, command->content == 0 || command->content == rt_hash(words, sizeof(words)),
		"ONE COMMAND ID HAS TWO CONTENTS: slot %u of run %u", origin.slot,
		origin.run->number);
	command->content = rt_hash(words, sizeof(words));
	command->origin = origin;
	struct command *copy = RT_MUST(malloc(sizeof(*copy)));
	*copy = (struct command){
		.origin = origin, .content = rt_hash(in->command_id.data, in->command_id.size)};
	cs_at(cs, cs->now, (struct cs_event){.run = command_check, .data = copy});
}

void cs_effects_command_committed(struct cs *cs, const struct ps_record *record)
{
	const struct command *command = ps_pid_table_find(&cs->runs->commands, record->command_id);
	if (command == NULL) {
		return;
	}
	struct cs_run *run = command->origin.run;
	struct cs_slot *slot = &run->slots[command->origin.slot];
	CS_CHECK(cs, !slot->has_run, "slot %u of run %u RUNS TWICE", command->origin.slot,
		run->number);
	CS_CHECK(cs, run->over_at == 0, "run %u HAS AN EFFECT AFTER ITS END", run->number);
	slot->has_run = true;
	cs->stats->managed++;
	for (uint32_t i = run->number + 1; i < cs->runs->run_count && slot->holds_back; i++) {
		const struct cs_run *later = cs->runs->runs[i];
		CS_CHECK(cs, later->order != run->order || !later->has_effect,
			"run %u HAS OVERTAKEN run %u of its entity", i, run->number);
	}
}

/* A worker is reachable as long as its responses are less than half a lease apart. */
static bool worker_is_silent(const struct cs_worker *worker, uint32_t shard)
{
	return worker->cs->now - worker->heard_at[shard] > CS_MS(worker->cs->runs->lease_ms / 2);
}

void cs_effects_worker_heard(struct cs_worker *worker, uint32_t shards)
{
	for (uint32_t shard = 0; shard < CS_SHARDS; shard++) {
		if ((shards >> shard & 1) != 0) {
			if (worker->heard_at[shard] != 0 && worker_is_silent(worker, shard)) {
				worker->lapsed_at[shard] = worker->cs->now;
			}
			worker->heard_at[shard] = worker->cs->now;
		}
	}
}

/* The response that ends a silence may be old, and may begin an attempt that has been given to another
 * worker since. */
static bool attempt_is_reachable(const struct cs_worker *worker, const struct cs_attempt *attempt)
{
	const uint32_t shard = attempt->run->shard;
	return attempt->is_running && !worker_is_silent(worker, shard) &&
	       worker->lapsed_at[shard] < attempt->started_at;
}

/* An attempt whose step has an outcome runs on until its worker is told. */
static bool attempt_may_be_aborted(const struct cs_attempt *attempt)
{
	return attempt->run->may_cancel || attempt->run->slots[attempt->slot].is_abandoned ||
	       cs_program_action(attempt->run, attempt->slot)->duration_ms != 0;
}

static void attempt_check_others(const struct cs_worker *worker, const struct cs_attempt *attempt)
{
	struct cs *cs = worker->cs;
	const uint32_t limit = cs_program_action(attempt->run, attempt->slot)->limit;
	uint32_t permits = 0;
	for (uint32_t i = 0; i < cs->runs->worker_count; i++) {
		const struct cs_worker *holder = &cs->runs->workers[i];
		for (const struct cs_attempt *other = holder->attempts; other != NULL;
			other = other->next) {
			if (!attempt_is_reachable(holder, other)) {
				continue;
			}
			CS_CHECK(cs,
				other == attempt || other->run != attempt->run ||
					other->slot != attempt->slot,
				"slot %u of run %u HAS TWO ATTEMPTS AT ONCE, at w%u and w%u",
				attempt->slot, attempt->run->number, i, worker->index);
			permits += cs_program_action(other->run, other->slot)->limit == limit &&
				   !attempt_may_be_aborted(other);
		}
	}
	CS_CHECK(cs, limit == 0 || permits <= cs->runs->concurrent[limit - 1],
		"%u ATTEMPTS ARE OVER LIMIT %u", permits, limit);
}

void cs_effects_attempt_begins(
	const struct cs_execution *execution, const struct cs_attempt *attempt)
{
	const struct cs_worker *worker = execution->session->worker;
	struct cs *cs = worker->cs;
	struct cs_run *run = attempt->run;
	const struct cs_action *step = cs_program_action(run, attempt->slot);
	CS_TRACE(cs, "w%u begins attempt %u of slot %u of run %u", worker->index, attempt->number,
		attempt->slot, run->number);
	CS_CHECK(cs, step->kind == CS_STEP && (step->tries == 0 || attempt->number <= step->tries),
		"slot %u of run %u HAS TOO MANY ATTEMPTS", attempt->slot, run->number);
	cs->stats->attempts++;
	effect_check(cs,
		(struct cs_origin){run, attempt->slot, execution->ops[attempt->op].history},
		attempt->key_hash);
	if (attempt_is_reachable(worker, attempt)) {
		attempt_check_others(worker, attempt);
	}
}

/* ---- what a function sees ---- */

void cs_effects_event_shown(struct cs *cs, uint32_t order, uint64_t seq)
{
	for (uint32_t i = 0; i < cs->runs->run_count; i++) {
		struct cs_run *run = cs->runs->runs[i];
		if (run->order == order && run->seq <= seq && run->shown_ms == 0) {
			run->shown_ms = cs_true_ms(cs);
		}
	}
}

void cs_effects_start_seen(const struct cs_execution *execution)
{
	const struct cs_session *session = execution->session;
	struct cs *cs = session->worker->cs;
	const struct cs_run *run = execution->run;
	const struct cs_node *leader = cs_check_leader(cs, run->shard);
	const bool is_current = leader != NULL && leader->id == session->node &&
				cs->truth[run->shard].elected_at < session->opened_at;
	cs_effects_event_shown(cs, run->order, run->seq);
	cs->stats->replays += execution->journal_ops > 0;
	CS_CHECK(cs, run->over_at == 0 || run->over_at >= session->opened_at || !is_current,
		"run %u STARTS AGAIN AFTER ITS END", run->number);
	for (uint32_t i = 0; i < run->number; i++) {
		const struct cs_run *earlier = cs->runs->runs[i];
		CS_CHECK(cs,
			earlier->order != run->order || earlier->may_release ||
				cs_run_may_be_dropped(earlier),
			"run %u STARTS WHILE run %u HOLDS ITS ENTITY", run->number, i);
	}
}

/* Shortly after a leap, a leader's last readings of the other clocks outvote its own. */
uint64_t cs_effects_earliest_ms(const struct cs *cs)
{
	const bool is_stale = cs->runs->leapt_at != 0 && cs->now < cs->runs->leapt_at + CS_S(1);
	return is_stale ? cs->wall.begin_ms : cs_true_ms(cs);
}

/* The clock that starts an interval and the one that ends it may both be off. */
static uint64_t outcome_slack_ms(const struct cs *cs)
{
	return 2 * cs_wall_slack_ms(cs);
}

static void outcome_check_wait(
	struct cs_execution *execution, const Troupe__Runs__ToWorker *outcome, uint64_t due_ms)
{
	struct cs *cs = execution->session->worker->cs;
	const struct cs_run *run = execution->run;
	struct cs_started *op = &execution->ops[outcome->op];
	const struct cs_action *wait = cs_program_action(run, op->slot);
	const struct cs_run *match = cs_runs_match(cs, wait->to, wait->names, op->after);
	const bool is_deleted = cs->runs->deleted_ms[wait->to] != 0;
	if (outcome->outcome == CS_OUTCOME(OK)) {
		Troupe__EventPage *page = cs_timed_unpack(cs, &troupe__event_page__descriptor,
			rt_bytes_of(outcome->payload.data, outcome->payload.len));
		CS_CHECK(cs,
			match != NULL && page->n_events == 1 &&
				page->events[0]->seq == match->seq &&
				page->events[0]->offset == match->offset,
			"slot %u of run %u GETS ANOTHER EVENT THAN THE FIRST MATCH", op->slot,
			run->number);
		op->match = match->seq;
		cs->stats->matches++;
		CS_FREE(page);
	} else if (outcome->outcome == CS_OUTCOME(TIMEOUT)) {
		const bool was_in_time = match != NULL && match->shown_ms != 0 &&
					 match->shown_ms + outcome_slack_ms(cs) < due_ms &&
					 match->time_ms + outcome_slack_ms(cs) < due_ms;
		CS_CHECK(cs, !was_in_time || is_deleted || cs->wall.doubted,
			"slot %u of run %u TIMES OUT AFTER ITS EVENT", op->slot, run->number);
	} else {
		CS_CHECK(cs, outcome->outcome == CS_OUTCOME(DELETED) && is_deleted,
			"the wait in slot %u of run %u has outcome %u", op->slot, run->number,
			outcome->outcome);
	}
}

void cs_effects_outcome_seen(struct cs_execution *execution, const Troupe__Runs__ToWorker *outcome)
{
	struct cs *cs = execution->session->worker->cs;
	const struct cs_run *run = execution->run;
	const uint32_t slot = execution->ops[outcome->op].slot;
	const struct cs_action *action = cs_program_action(run, slot);
	const uint64_t due_ms = run->slots[slot].sent_ms + action->duration_ms;
	if (outcome->outcome == CS_OUTCOME(CANCELLED)) {
		CS_CHECK(cs, run->may_cancel && !execution->ops[outcome->op].is_shielded,
			"slot %u of run %u IS CANCELLED WITHOUT CAUSE", slot, run->number);
		cs->stats->cancelled++;
		return;
	}
	if (action->kind == CS_SLEEP || outcome->outcome == CS_OUTCOME(TIMEOUT)) {
		CS_CHECK(cs,
			action->duration_ms != 0 &&
				(cs->wall.doubted ||
					cs_true_ms(cs) + outcome_slack_ms(cs) >= due_ms),
			"slot %u of run %u ENDS %" PRIu64 " MS EARLY", slot, run->number,
			due_ms - cs_true_ms(cs));
	}
	if (action->kind == CS_WAIT) {
		outcome_check_wait(execution, outcome, due_ms);
	}
	CS_CHECK(cs,
		outcome->outcome != CS_OUTCOME(FAILED) ||
			(action->tries != 0 && outcome->attempt == action->tries),
		"slot %u of run %u FAILS AFTER %u ATTEMPTS", slot, run->number, outcome->attempt);
}
