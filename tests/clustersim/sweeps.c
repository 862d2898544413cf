/* sweeps.c - the clients of tallies, and the operator who sweeps. */
#include "tests/clustersim/sweeps.h"

#include "actors/call/sweep_calls.h"
#include "actors/catalog/features.h"
#include "actors/catalog/personal.h"
#include "cmd/examples/account/account.pb-c.h"
#include "persistence/sweep/sweep.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"

#define CLIENTS    3u
#define FINAL_ID   UINT64_C(1000000)
#define ERASURE_ID UINT64_C(2000000) /* of the last erasure */
#define FREEING_MS (36 * CS_DAY_MS)  /* longer than a tombstone stays */

static void sweeps_later(
	struct cs *cs, uint64_t most_us, void (*run)(struct cs *, struct cs_event *), uint32_t who)
{
	cs_at(cs, cs->now + 1 + cs_below(cs, most_us), (struct cs_event){.run = run, .node = who});
}

/* ---- clients ---- */

static void tally_client_act(struct cs *cs, struct cs_event *event);

static void tally_client_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	const bool found = answer->code == TROUPE__CODE__CODE_OK;
	CS_CHECK(cs,
		found || answer->code == TROUPE__CODE__CODE_NOT_FOUND ||
			answer->code == TROUPE__CODE__CODE_TIMEOUT ||
			(answer->code == TROUPE__CODE__CODE_GONE && sweeps->rewrites &&
				!call->query),
		"%s of tally %s gets code %u: %s", call->name, call->id, answer->code,
		answer->error);
	if (call->query && answer->code != TROUPE__CODE__CODE_TIMEOUT) {
		Account__Standing *standing = CS_UNPACK(cs, account__standing,
			rt_bytes_of(answer->payload, found ? answer->size : 0));
		struct cs_tally_read *read = &sweeps->reads[call->what];
		read->answered = true;
		read->found = found;
		read->seq = answer->seq;
		read->balance = standing->balance;
		CS_FREE(standing);
	}
	sweeps->asking--;
	sweeps_later(cs, CS_MS(100), tally_client_act, call->who);
}

/* Old entities are left alone for a while, so that they become idle and their events expire. */
static void tally_client_act(struct cs *cs, struct cs_event *event)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	const uint32_t newest = (uint32_t)(cs->now / CS_S(1));
	const uint32_t index =
		(cs_chance(cs, 15) ? cs_below(cs, CS_TALLIES) : newest + cs_below(cs, 3)) %
		sweeps->tally_count;
	const uint32_t what = cs_below(cs, 100);
	Account__Deposit add = ACCOUNT__DEPOSIT__INIT;
	Account__Open nothing = ACCOUNT__OPEN__INIT;
	char id[12];
	struct cs_service_call call = {.type = CS_TALLY,
		.id = id,
		.name = "Add",
		.message = &nothing.base,
		.answered = tally_client_answered,
		.who = event->node};
	if (cs->quiet) {
		return;
	}
	snprintf(id, sizeof(id), "%u", index);
	if (what < 55) {
		add.amount = 1 + cs_below(cs, 1000);
		add.ref = CS_TEXT(what < 10   ? CS_TALLY_SETS
				  : what < 25 ? "ann"
				  : what < 40 ? "bob"
					      : "");
		call.message = &add.base;
		call.name = what < 52 ? "Add" : "Arm";
	} else if (what > 95) {
		call.name = "Touch";
	} else if (what < 57) {
		call.name = what == 55 ? "Close" : AC_DELETE_COMMAND;
	} else {
		call.name = "Balance";
		call.query = true;
		call.stale = call.once = what < 80;
		call.what = (uint32_t)sweeps->read_count;
		RT_ARRAY_GROW(sweeps->reads, sweeps->read_cap, sweeps->read_count + 1);
		sweeps->reads[sweeps->read_count++] = (struct cs_tally_read){
			.tally = index, .least = call.stale ? 0 : sweeps->tallies[index].count - 1};
	}
	sweeps->asking++;
	cs_service_call_send(cs, &call);
}

/* ---- the operator ---- */

static void operator_send(struct cs *cs, uint32_t shard, uint64_t sweep_id);

static void operator_repeat_final(struct cs *cs, struct cs_event *event)
{
	operator_send(cs, event->node, FINAL_ID + event->boot);
}

static void operator_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "a sweep gets code %u: %s",
		answer->code, answer->error);
	Troupe__Sweeps__Shard *shard =
		CS_UNPACK(cs, troupe__sweeps__shard, rt_bytes_of(answer->payload, answer->size));
	const bool ended = ac_sweep_has_ended(shard, call->what);
	if (call->what >= FINAL_ID && ended && shard->counts != NULL &&
		(call->what < ERASURE_ID || shard->counts->spared == 0)) {
		cs->sweeps->final_done[call->who] = true;
	} else if (call->what >= FINAL_ID) {
		cs_at(cs, cs->now + CS_MS(100),
			(struct cs_event){.run = operator_repeat_final,
				.node = call->who,
				.boot = (uint32_t)(call->what - FINAL_ID) + ended});
	}
	CS_FREE(shard);
	cs->sweeps->asking--;
}

struct operator_rewrite {
	char names[CS_TALLIES][16], *subjects[CS_TALLIES];
	Troupe__Sweeps__Redaction redaction;
	Troupe__Sweeps__Replacement field, *fields[1];
};

static void operator_add_rewrite(struct cs *cs, uint32_t shard, Troupe__Sweeps__Start *start,
	struct operator_rewrite *memory)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	const bool is_last = start->id >= ERASURE_ID, redacts = !is_last && cs_chance(cs, 40);
	start->now = true;
	start->n_rules = 0;
	start->n_processes = is_last ? 0 : start->n_processes;
	start->subjects = memory->subjects;
	for (uint32_t i = 0; i < sweeps->tally_count && start->redaction == NULL; i++) {
		struct cs_tally *tally = &sweeps->tallies[i];
		if (is_last ? i % 2 != 0 : tally->shard != shard || i == 1 || cs_chance(cs, 50)) {
			continue;
		}
		tally->is_named = true;
		snprintf(memory->names[i], sizeof(memory->names[i]), redacts ? "%u" : "user/%u", i);
		if (!redacts) {
			start->subjects[start->n_subjects++] = memory->names[i];
			continue;
		}
		troupe__sweeps__replacement__init(&memory->field);
		memory->field.field = CS_TEXT("ref");
		/* A deleted tally takes the poison untried, and a restore may bring it back. */
		memory->field.value =
			CS_TEXT(cs_chance(cs, 25) && !cs->is_doomed ? "\"" CS_TALLY_POISON "\""
								    : "\"redacted\"");
		memory->fields[0] = &memory->field;
		start->redaction = &memory->redaction;
		troupe__sweeps__redaction__init(start->redaction);
		start->redaction->type = CS_TEXT(CS_TALLY);
		start->redaction->id = memory->names[i];
		start->redaction->seq = 1 + cs_below(cs, tally->steps[tally->count - 1].seq + 1);
		start->redaction->fields = memory->fields;
		start->redaction->n_fields = 1;
	}
}

/* The last sweep of a shard has no rule and no process manager, so that it leaves nothing. */
static void operator_send(struct cs *cs, uint32_t shard, uint64_t sweep_id)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	Troupe__Sweeps__Rule rule = TROUPE__SWEEPS__RULE__INIT, *rules[] = {&rule};
	Troupe__Sweeps__Process process = TROUPE__SWEEPS__PROCESS__INIT, *processes[] = {&process};
	struct operator_rewrite rewrite;
	uint64_t checkpoint[CS_SHARDS];
	char id[12];
	snprintf(id, sizeof(id), "%u", shard);
	rule.type = CS_TEXT(CS_TALLY);
	rule.keep_ms = sweeps->keep_ms;
	rule.idle_ms = sweeps->idle_ms;
	rule.carry = CS_TEXT(sweeps->carries_wrongly ? "Note" : "Carry");
	cs_manager_checkpoint(cs, checkpoint);
	process.name = CS_TEXT(CS_MANAGER);
	process.offsets = checkpoint;
	process.n_offsets = cs->shape.shards;
	start.id = sweep_id;
	start.now = sweep_id >= FINAL_ID || cs_chance(cs, 90);
	start.dry_run = sweep_id < FINAL_ID && cs_chance(cs, 5);
	start.rules = rules;
	start.n_rules = sweep_id < FINAL_ID;
	start.processes = processes;
	start.n_processes = sweeps->holds;
	start.range_records = cs_chance(cs, 50) ? 0 : 20 + cs_below(cs, 400);
	if (sweep_id >= ERASURE_ID ||
		(sweep_id < FINAL_ID && sweeps->rewrites && cs_chance(cs, 50))) {
		operator_add_rewrite(cs, shard, &start, &rewrite);
	}
	sweeps->asking++;
	cs_service_call_send(cs, &(struct cs_service_call){.type = AC_SWEEPS_TYPE,
					 .id = id,
					 .name = "Start",
					 .message = &start.base,
					 .answered = operator_answered,
					 .who = shard,
					 .what = (uint32_t)sweep_id});
}

static void operator_act(struct cs *cs, struct cs_event *event)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	if (!cs->quiet) {
		operator_send(cs, cs_below(cs, cs->shape.shards), ++sweeps->ids);
		sweeps_later(cs, event->node, operator_act, event->node);
	}
}

static void operator_pass_weeks(struct cs *cs, struct cs_event *event)
{
	(void)event;
	if (!cs->healed) {
		cs_outage(cs, FREEING_MS);
	}
}

/* ---- the world ---- */

void cs_sweeps_start(struct cs *cs)
{
	struct cs_sweeps *sweeps = cs->sweeps = RT_MUST(calloc(1, sizeof(*sweeps)));
	rt_err err = ac_registry_add(cs->registry, &cs_tally_aggregate, NULL);
	err = err == RT_OK ? ac_registry_add_personal(cs->registry, cs_tally_personal, NULL) : err;
	RT_ASSERT(err == RT_OK);
	ac_features_raise(cs->registry, AC_FEATURE_LEVEL);
	sweeps->tally_count = 4 + cs_below(cs, CS_TALLIES - 3);
	sweeps->keep_ms = cs_chance(cs, 80) ? 200 + cs_below(cs, 3000) : 0;
	sweeps->idle_ms = cs_chance(cs, 30) ? 2000 + cs_below(cs, 5000) : 0;
	sweeps->carries_wrongly = cs_chance(cs, 15);
	cs->shape.disk.sweep_step_max = (uint32_t)CS_MS(cs->shape.calm ? 2 : 4u << cs_below(cs, 9));
	sweeps->holds = cs_chance(cs, 30) && !cs->is_doomed;
	sweeps->rewrites = cs_chance(cs, 70);
	sweeps->erases_last = sweeps->rewrites && cs_chance(cs, 50);
	for (uint32_t i = 0; i < sweeps->tally_count; i++) {
		struct cs_tally *tally = &sweeps->tallies[i];
		char id[12];
		snprintf(id, sizeof(id), "%u", i);
		struct ac_call call = {
			.in = {.type = rt_bytes_str(CS_TALLY), .id = rt_bytes_str(id)}};
		sh_region_address(&call, cs->shape.shards);
		tally->shard = call.shard;
		RT_ARRAY_GROW(tally->steps, tally->cap, 1);
		tally->steps[tally->count++] = (struct cs_tally_step){.deleted = true};
	}
	for (uint32_t i = 0; i < CLIENTS; i++) {
		sweeps_later(cs, CS_MS(300), tally_client_act, i);
	}
	sweeps_later(cs, CS_S(1), operator_act,
		(uint32_t)(CS_MS(500 + cs_below(cs, 2500)) / cs->shape.shards));
	if (!cs->shape.calm && cs_chance(cs, 40)) {
		cs_at(cs,
			cs->is_doomed ? CS_S(2) + cs_below(cs, CS_S(2))
				      : CS_S(4) + cs_below(cs, CS_S(6)),
			(struct cs_event){.run = operator_pass_weeks});
	}
}

static bool sweeps_are_applied(const struct cs *cs, uint32_t shard)
{
	const struct sh_raft_set *set = sh_raft_members(
		sh_replica_raft(cs_node_replica(cs_check_leader(cs, shard), shard)));
	for (uint32_t i = 0; i < set->members.count; i++) {
		const struct ps_store *store = cs->nodes[set->members.node[i]].store;
		if (ps_sweep_status_of(store, shard).applied != cs->truth[shard].sweep) {
			return false;
		}
	}
	return true;
}

const char *cs_sweeps_finish(struct cs *cs)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	const char *why = sweeps->asking > 0 ? "calls of tallies or sweeps are in flight" : NULL;
	for (uint32_t i = 0; why == NULL && i < sweeps->tally_count; i++) {
		if (sweeps->tallies[i].has_timer || sweeps->tallies[i].is_armed) {
			if (cs->shape.alarms == 0) { /* Otherwise days have passed already. */
				cs_wall_leap(cs, CS_HOUR_MS);
			}
			why = "THE TIMER OF A TALLY IS LOST";
		}
	}
	const bool erases = sweeps->erases_last && !sweeps->is_erased;
	for (uint32_t shard = 0; why == NULL && shard < cs->shape.shards; shard++) {
		if (!sweeps->final_sent[shard]) {
			sweeps->final_sent[shard] = true;
			sweeps->final_upto[shard] = cs->truth[shard].count;
			operator_send(cs, shard, erases ? ERASURE_ID : FINAL_ID);
		}
	}
	for (uint32_t shard = 0; why == NULL && shard < cs->shape.shards; shard++) {
		why = !sweeps->final_done[shard]       ? "the last sweep is not planned"
		      : !sweeps_are_applied(cs, shard) ? "a replica has not applied the last sweep"
						       : NULL;
	}
	if (why == NULL && erases) {
		sweeps->is_erased = true;
		memset(sweeps->final_sent, 0, sizeof(sweeps->final_sent));
		memset(sweeps->final_done, 0, sizeof(sweeps->final_done));
		why = "the last sweep has not begun";
	}
	return why;
}

void cs_sweeps_end(struct cs *cs)
{
	cs_sweep_model_check(cs);
	cs_manager_check(cs);
	for (uint32_t i = 0; i < CS_TALLIES; i++) {
		free(cs->sweeps->tallies[i].steps);
	}
	for (uint32_t i = 0; i < CS_SHARDS; i++) {
		ps_patches_done(&cs->sweeps->patches[i]);
	}
	free(cs->sweeps->reads);
	free(cs->sweeps);
}
