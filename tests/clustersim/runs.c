/* runs.c - shapes a world with runs, plays its clients and its operator, and brings it to an end. */
#include "tests/clustersim/runs.h"

#include "actors/catalog/features.h"
#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"

#define RELEASES_MAX 4u
#define EXPIRED_MS   (100 * CS_DAY_MS) /* longer than any sleep, timeout, watch or retention */

/* ---- clients ---- */

static void runs_call(struct cs *cs, const char *type, uint32_t number, struct cs_service_call call)
{
	char id[12];
	snprintf(id, sizeof(id), "%u", number);
	call.type = type;
	call.id = id;
	cs->runs->asking++;
	cs_service_call_send(cs, &call);
}

static void runs_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	CS_CHECK(cs,
		answer->code == TROUPE__CODE__CODE_OK ||
			answer->code == TROUPE__CODE__CODE_REFUSED ||
			answer->code ==
				TROUPE__CODE__CODE_CONFLICT || /* Continue of a waiting run */
			answer->code == TROUPE__CODE__CODE_NOT_FOUND,
		"%s gets code %u: %s", call->name, answer->code, answer->error);
	cs->runs->asking--;
}

static void runs_commanded(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	runs_answered(cs, call, answer);
	if (answer->code == TROUPE__CODE__CODE_OK) {
		cs_effects_event_shown(cs, call->what, answer->seq);
	}
}

/* `command` is an enum cs_order_event, or CS_ORDER_EVENTS to delete the order. */
static void runs_command(struct cs *cs, uint32_t order, uint32_t command)
{
	static const char *const names[] = {"Place", "Approve", "Reject", "Close"};
	Account__Deposit message = ACCOUNT__DEPOSIT__INIT;
	message.amount = cs_chance(cs, 10) ? 2 : 1;
	runs_call(cs, CS_ORDER, order,
		(struct cs_service_call){.name = names[command],
			.message = &message.base,
			.answered = runs_commanded,
			.what = order});
}

static void runs_take_listing(struct cs *cs, const struct cs_answer *answer)
{
	Troupe__Runs__Listing *listing = cs_timed_unpack(
		cs, &troupe__runs__listing__descriptor, rt_bytes_of(answer->payload, answer->size));
	for (size_t i = 0; i < listing->n_runs; i++) {
		const Troupe__Runs__Run *listed = listing->runs[i];
		struct cs_run *run = cs_runs_find(cs, listed->shard, listed->offset, listed->index);
		CS_CHECK(cs, run != NULL, "a listing has a run for no event");
		cs_effects_result(cs, run, rt_bytes_str(listed->result));
	}
	CS_FREE(listing);
}

static void runs_asked(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	const struct cs_run *run = cs->runs->runs[call->what];
	if (answer->code == TROUPE__CODE__CODE_TIMEOUT) {
		cs->runs->asking--;
		return;
	}
	runs_answered(cs, call, answer);
	if (answer->code != TROUPE__CODE__CODE_OK || strcmp(call->name, "Status") == 0) {
		return;
	}
	CS_CHECK(cs,
		strcmp(call->name, "Wait") != 0 || run->may_release || cs_run_may_be_dropped(run),
		"WAIT RETURNS TOO EARLY for run %u", run->number);
	CS_CHECK(cs,
		strcmp(call->name, "Result") != 0 || run->may_end || cs_run_may_be_dropped(run),
		"RESULT RETURNS TOO EARLY for run %u", run->number);
	runs_take_listing(cs, answer);
}

/* Returns true if the trigger is the only event of its record. */
static bool runs_is_alone(const struct cs *cs, const struct cs_run *run)
{
	return run->index == 0 && cs_runs_find(cs, run->shard, run->offset, 1) == NULL;
}

/* A call applies to all runs of a record. */
static void runs_ask(struct cs *cs, const struct cs_run *run, const char *name)
{
	const bool cancels = strcmp(name, "Cancel") == 0, skips = strcmp(name, "Skip") == 0;
	const bool is_query = !cancels && !skips && strcmp(name, "Continue") != 0;
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	ask.process = CS_TEXT(CS_PROCESS);
	ask.offset = strcmp(name, "Runs") == 0 && cs_chance(cs, 50) ? 0 : run->offset;
	ask.wait_ms = 500;
	ask.reload = true;
	for (uint32_t i = 0; i < cs->runs->run_count; i++) {
		struct cs_run *other = cs->runs->runs[i];
		if (other->shard == run->shard && other->offset == run->offset) {
			other->may_cancel |= cancels;
			other->may_skip |= skips;
		}
	}
	CS_TRACE(cs, "%s is asked for run %u", name, run->number);
	runs_call(cs, AC_RUNS_TYPE, run->shard,
		(struct cs_service_call){.name = name,
			.message = &ask.base,
			.query = is_query,
			.once = is_query,
			.wait_ms = ask.wait_ms,
			.answered = runs_asked,
			.what = run->number});
}

static void runs_think(struct cs *cs, struct cs_event *event)
{
	static const char *const queries[] = {"Wait", "Result", "Runs", "Status"};
	const struct cs_runs *runs = cs->runs;
	const uint32_t what = cs_below(cs, 100);
	if (cs->healed) {
		return;
	}
	cs_at(cs, cs->now + cs_below(cs, cs_chance(cs, 25) ? CS_MS(10) : runs->think_max), *event);
	runs_command(cs, cs_below(cs, runs->order_count),
		what < 55   ? CS_PLACED
		: what < 80 ? CS_APPROVED
		: what < 98 ? CS_REJECTED
			    : CS_ORDER_EVENTS);
	if (runs->run_count > 0) {
		const uint32_t age = cs_below(cs, cs_chance(cs, 50) ? 3 : runs->run_count);
		const struct cs_run *run = runs->runs[runs->run_count - 1 - age % runs->run_count];
		if (cs_chance(cs, runs->cancels)) {
			runs_ask(cs, run, "Cancel");
		} else if (runs_is_alone(cs, run) && !run->program.has_patch &&
			   cs_chance(cs, runs->cancels)) {
			runs_ask(cs, run,
				"Continue"); /* It has nothing to accept, but writes the row. */
		} else if (cs_chance(cs, 30)) {
			runs_ask(cs, run, queries[cs_below(cs, 4)]);
		}
	}
}

/* The last of the names is the least likely to have a program. */
static void runs_send_match(struct cs *cs, uint32_t order, uint32_t names)
{
	runs_command(cs, order, 31 - (uint32_t)__builtin_clz(names));
}

/* Chance alone seldom puts an event beside a read or a watch of its entity, or a crash beside a Wake. */
void cs_runs_submitted(struct cs_node *node, const struct pr_call *in)
{
	struct cs *cs = node->cs;
	if (node->muted) {
		return;
	}
	if (in->depends_on.size > 0 &&
		(rt_bytes_is(in->type, CS_WALLET) || rt_bytes_is(in->type, CS_ORDER))) {
		cs_effects_command_sent(node, in);
	} else if (rt_bytes_is(in->name, "Watch") && !cs->healed &&
		   cs_chance(cs, cs->runs->races / 2)) {
		Troupe__Runs__Watch *watch =
			cs_timed_unpack(cs, &troupe__runs__watch__descriptor, in->payload);
		if (watch->until_ms != 0) {
			runs_send_match(cs, cs_runs_number(rt_bytes_str(watch->id)),
				cs_order_events_parse(watch->names));
		}
		CS_FREE(watch);
	} else if (in->kind == TROUPE__KIND__KIND_EVENTS && !cs->healed &&
		   cs_chance(cs, cs->runs->races / 4)) {
		runs_command(
			cs, cs_runs_number(in->id), cs_chance(cs, 50) ? CS_APPROVED : CS_REJECTED);
	} else if (rt_bytes_is(in->name, "Wake") && cs->runs->crash_ppm > 0) {
		const struct cs_node *leader = cs_check_leader(cs, cs_runs_number(in->id));
		cs_kill_by(cs, leader != NULL && cs_chance(cs, 70) ? &cs->nodes[leader->id] : node,
			30, cs->shape.delay_max + cs->shape.disk.sync_max);
	}
}

/* ---- the operator ---- */

static void runs_deployed(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	CS_CHECK(cs, answer->code == TROUPE__CODE__CODE_OK, "Put gets code %u: %s", answer->code,
		answer->error);
	cs->runs->asking--;
	cs->runs->is_deploying = false;
	cs->runs->release = call->what;
	if (call->what == 1) {
		cs_workers_start(cs);
	} else {
		cs_workers_replace(cs);
	}
}

/* Registers the next release, as the service "$consumers" does for a Join. */
static void runs_deploy(struct cs *cs, struct cs_event *event)
{
	(void)event;
	Troupe__Consumer__Registration entry = TROUPE__CONSUMER__REGISTRATION__INIT;
	Troupe__Consumer__Release releases[RELEASES_MAX], *pointers[RELEASES_MAX];
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	char *types[] = {CS_TEXT(CS_ORDER)}, codes[RELEASES_MAX][12];
	uint8_t packed[200];
	if (cs->runs->is_deploying) {
		return;
	}
	entry.name = CS_TEXT(CS_PROCESS);
	row.key = CS_TEXT("process " CS_PROCESS " 0 ");
	entry.fresh = cs->runs->is_fresh;
	entry.releases = pointers;
	entry.n_releases = cs->runs->release + 1;
	for (uint32_t i = 0; i < entry.n_releases; i++) {
		snprintf(codes[i], sizeof(codes[i]), "%u", i + 1);
		troupe__consumer__release__init(pointers[i] = &releases[i]);
		releases[i].number = i + 1;
		releases[i].version = 1;
		releases[i].types = types;
		releases[i].n_types = 1;
		releases[i].code = codes[i];
	}
	row.value =
		(ProtobufCBinaryData){troupe__consumer__registration__pack(&entry, packed), packed};
	cs->runs->is_deploying = true;
	cs->runs->asking++;
	cs_service_call_send(cs, &(struct cs_service_call){.type = AC_CONSUMER_TABLE_TYPE,
					 .id = AC_CONSUMER_REGISTRY_ID,
					 .name = "Put",
					 .message = &row.base,
					 .answered = runs_deployed,
					 .what = cs->runs->release + 1});
}

/* ---- the world ---- */

/* The accounts, alarms and readers of other worlds make way, so that seeds are short. */
static void runs_shrink(struct cs *cs, struct cs_shape *shape)
{
	shape->clients = shape->alarms = shape->readers = 0;
	shape->entities = CS_ENTITIES;
	shape->shards = 1 + cs_below(cs, 3);
	shape->election_ms = 400;
	shape->heartbeat_ms = 125;
}

void cs_runs_start(struct cs *cs)
{
	struct cs_runs *runs = cs->runs = RT_MUST(calloc(1, sizeof(*runs)));
	runs_shrink(cs, &cs->shape);
	cs_runs_register(cs->registry);
	const rt_err err = ac_registry_add(cs->registry, &ac_progress_aggregate, NULL);
	RT_ASSERT(err == RT_OK);
	ac_features_raise(cs->registry, AC_FEATURE_LEVEL);
	runs->order_count = 2u << cs_below(cs, 4);
	runs->think_max = (uint32_t)CS_MS(300u << cs_below(cs, 3));
	runs->lease_ms = 1000u << cs_below(cs, 3);
	runs->cancels = 15 * cs_below(cs, 3);
	runs->races = 40 * cs_below(cs, 3);
	runs->poisons = cs_chance(cs, 25) ? 5 : 0;
	runs->crash_ppm = cs->shape.calm || cs_chance(cs, 50) ? 0 : 3000u << cs_below(cs, 3);
	runs->worker_count = 1 + cs_below(cs, CS_RUN_WORKERS);
	runs->worker_fault_every = cs_chance(cs, 30) ? 0 : (uint32_t)CS_MS(700u << cs_below(cs, 3));
	runs->is_fresh = cs_chance(cs, 70);
	for (uint32_t i = 0; i < CS_LIMITS; i++) {
		runs->concurrent[i] = cs_chance(cs, 10) ? 1 + cs_below(cs, 2) : 0;
	}
	/* A limit is hardest to keep while shards move, and is checked only while workers stay. */
	if (cs->shape.calm && cs->shape.every[CS_EV_MOVE] != 0) {
		cs->shape.shards = 3;
		cs->shape.every[CS_EV_MOVE] = CS_S(1);
		runs->concurrent[0] = runs->concurrent[1] = 1;
		runs->worker_fault_every = runs->cancels = 0;
	}
	cs_runs_truth_start(cs);
	cs_runs_effects_start(cs);
	cs_at(cs, CS_MS(30) + cs_below(cs, CS_MS(100)), (struct cs_event){.run = runs_think});
	cs_at(cs, CS_MS(30) + cs_below(cs, CS_MS(500)), (struct cs_event){.run = runs_deploy});
	for (uint32_t i = cs_below(cs, RELEASES_MAX - 1); i > 0; i--) {
		cs_at(cs, CS_S(1) + cs_below(cs, CS_S(6)), (struct cs_event){.run = runs_deploy});
	}
}

/* ---- the end ---- */

static bool runs_is_poisoned(const struct cs *cs, const struct cs_run *run)
{
	return run->over_at == 0 && run->is_halted && !run->may_skip &&
	       cs->runs->fixing_release == 0;
}

/* Returns why the run should do something without further events or time, or NULL. */
static const char *runs_find_work(const struct cs *cs, const struct cs_run *run)
{
	for (uint32_t i = 0; i <= run->number; i++) {
		const struct cs_run *earlier = cs->runs->runs[i];
		if (earlier->order == run->order && runs_is_poisoned(cs, earlier)) {
			return NULL;
		}
	}
	bool waits = false;
	for (const struct cs_entry *at = run->entries; at < run->entries + run->entry_count; at++) {
		if (at->order != 0 || at->kind == CS_TO_NODE(PATCH)) {
			continue;
		}
		if (at->kind != CS_TO_NODE(WAIT) && at->kind != CS_TO_NODE(SLEEP)) {
			return "HAS A COMMAND OR STEP THAT DOES NOT END";
		}
		if (at->deadline_ms != 0 && at->deadline_ms <= cs_true_ms(cs)) {
			return "IS LEFT ASLEEP after its time";
		}
		if (at->kind == CS_TO_NODE(WAIT) &&
			(cs->runs->deleted_ms[at->target] != 0 ||
				cs_runs_match(cs, at->target, at->names, at->after) != NULL)) {
			return "IS LEFT ASLEEP after its event";
		}
		waits = true;
	}
	return waits ? NULL : "DOES NOT END";
}

/* Skip is only used for a record with one run, as another might be in the middle of a transfer. */
static void runs_unblock(struct cs *cs, const struct cs_run *run)
{
	if (runs_is_poisoned(cs, run) && runs_is_alone(cs, run) && cs_chance(cs, 50)) {
		runs_ask(cs, run, "Skip");
	} else if (runs_is_poisoned(cs, run)) {
		cs->runs->fixing_release = cs->runs->release + 1;
		runs_deploy(cs, NULL);
	}
	for (const struct cs_entry *at = run->entries; at < run->entries + run->entry_count; at++) {
		if (at->kind != CS_TO_NODE(WAIT) || at->order != 0 || at->deadline_ms != 0) {
			continue;
		}
		if (cs_chance(cs, 30)) {
			runs_ask(cs, run, "Cancel");
		} else {
			runs_send_match(cs, at->target, at->names);
		}
	}
}

/* First every run must get as far as it can, whatever other entities do. Then the others are unblocked,
 * and weeks pass. That repeats until all have ended and expired. */
const char *cs_runs_finish(struct cs *cs)
{
	static char text[80];
	struct cs_runs *runs = cs->runs;
	bool is_over = true;
	if (runs->asking > 0 || runs->release == 0) {
		return "calls of the clients of runs are in flight";
	}
	if (cs->wall.victim != 0 && runs->leapt_at == 0) {
		cs_wall_leap(cs, CS_DAY_MS); /* A clock that was ahead may have set a backoff. */
		runs->leapt_at = cs->now;
	}
	for (uint32_t i = 0; i < runs->run_count; i++) {
		const struct cs_run *run = runs->runs[i];
		const char *why = run->over_at == 0 ? runs_find_work(cs, run) : NULL;
		if (why != NULL) {
			snprintf(text, sizeof(text), "run %u %s", i, why);
			return text;
		}
		is_over = is_over && run->over_at != 0;
	}
	for (uint32_t i = 0; i < runs->run_count; i++) {
		if (runs->runs[i]->over_at == 0) {
			runs_unblock(cs, runs->runs[i]);
		}
	}
	const char *why = is_over ? cs_runs_leftover(cs) : "runs wait";
	if (why != NULL) {
		cs_wall_leap(cs, EXPIRED_MS);
		runs->leapt_at = cs->now;
	}
	return why;
}

void cs_runs_end(struct cs *cs)
{
	struct cs_runs *runs = cs->runs;
	CS_CHECK(cs, runs->money == 0, "THE SUM OF ALL WALLETS HAS CHANGED by %" PRId64,
		runs->money);
	cs_workers_done(cs);
	for (uint32_t i = 0; i < runs->run_count; i++) {
		free(runs->runs[i]->histories);
		free(runs->runs[i]);
	}
	free(runs->runs);
	ps_pid_table_clear(&runs->commands);
	ps_pid_table_clear(&runs->rows);
	free(runs);
	cs->runs = NULL;
}
