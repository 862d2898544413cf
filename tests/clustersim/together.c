/* together.c - shapes a world with transactions, chooses what its clients ask for, and follows the
 * ledgers in the truth. */
#include "tests/clustersim/together.h"

#include "actors/call/together_calls.h"
#include "actors/catalog/features.h"
#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"

/* ---- requests ---- */

static uint32_t together_any(struct cs *cs, enum cs_ledger_type type)
{
	return type * CS_LEDGER_IDS + cs_below(cs, cs->together->ids[type]);
}

static int64_t together_bit(uint32_t ledger)
{
	return INT64_C(1) << ledger % CS_LEDGER_IDS;
}

static void together_add(struct cs_request *request, uint32_t ledger, int64_t take, int64_t give)
{
	request->parts[request->count++] =
		(struct cs_change){.ledger = ledger, .take = take, .give = give};
}

/* The first purse pays the others. One that gets nothing is a condition. */
static void together_transfer(struct cs *cs, struct cs_request *request)
{
	const uint32_t purses = cs->together->ids[CS_PURSE], first = cs_below(cs, purses);
	const uint32_t count =
		cs_chance(cs, 50) ? 2 : 2 + cs_below(cs, purses < 4 ? purses - 1 : 3);
	together_add(request, first, 0, 0);
	for (uint32_t i = 1; i < count; i++) {
		const int64_t amount = cs_chance(cs, 10) ? 0 : 1 + cs_below(cs, CS_OVERDRAFT / 2);
		together_add(request, (first + i) % purses, 0, amount);
		request->parts[0].take += amount;
	}
}

/* Clients guess from the truth, which may have changed when their commands arrive. */
static void together_enrol(struct cs *cs, struct cs_request *request)
{
	const uint32_t course = together_any(cs, CS_COURSE), student = together_any(cs, CS_STUDENT);
	const bool leaves = (cs->together->ledgers[course].value & together_bit(student)) != 0;
	together_add(
		request, student, leaves * together_bit(course), !leaves * together_bit(course));
	together_add(
		request, course, leaves * together_bit(student), !leaves * together_bit(student));
}

/* A user claims a name, releases it, or changes to another. */
static void together_rename(struct cs *cs, struct cs_request *request)
{
	const uint32_t user = together_any(cs, CS_USER), name = together_any(cs, CS_NAME);
	const int64_t held = cs->together->ledgers[user].value;
	const int64_t wanted = held == together_bit(name) ? 0 : together_bit(name);
	if (held != 0) {
		together_add(request,
			CS_NAME * CS_LEDGER_IDS + (uint32_t)__builtin_ctzll((uint64_t)held),
			together_bit(user), 0);
	}
	together_add(request, user, held, wanted);
	if (wanted != 0) {
		together_add(request, name, 0, together_bit(user));
	}
}

static void together_choose_command(struct cs *cs, struct cs_request *request)
{
	const struct cs_together *together = cs->together;
	const uint32_t what = cs_below(cs, 100);
	if (what < 35) {
		together_transfer(cs, request);
	} else if (what < 55) {
		together_enrol(cs, request);
	} else if (what < 75) {
		together_rename(cs, request);
	} else if (what < 80) {
		request->is_audit = true;
		while (request->count < together->ids[CS_PURSE]) {
			together_add(request, request->count, 0, 0);
		}
	} else { /* A plain command gives back what it takes. */
		const uint32_t ledger = together_any(cs, cs_below(cs, CS_LEDGER_TYPES));
		const int64_t amount = ledger < CS_LEDGER_IDS ? cs_below(cs, CS_OVERDRAFT)
							      : together->ledgers[ledger].value;
		together_add(request, ledger, amount, amount);
	}
	request->settled = cs_chance(cs, together->settles);
	for (struct cs_change *part = request->parts; part < request->parts + request->count;
		part++) {
		part->arms = cs_chance(cs, together->arms);
		if (cs_chance(cs, cs->shape.expecting / 2)) {
			part->expected = together->ledgers[part->ledger].seq + 1;
		}
	}
}

/* Most reads go to an entity of a recent request, where they may meet its lock. */
static void together_choose_read(struct cs *cs, struct cs_request *request)
{
	static const uint32_t kinds[] = {TROUPE__KIND__KIND_QUERY, TROUPE__KIND__KIND_QUERY,
		TROUPE__KIND__KIND_STATE, TROUPE__KIND__KIND_EVENTS};
	const struct cs_together *together = cs->together;
	const struct cs_request *recent =
		&together->requests[together->callers[cs_below(cs, together->caller_count)]
				.request];
	const uint32_t ledger = recent->count > 0
					? recent->parts[cs_below(cs, recent->count)].ledger
					: together_any(cs, cs_below(cs, CS_LEDGER_TYPES));
	together_add(request, ledger, 0, 0);
	request->kind = kinds[cs_below(cs, 4)];
	request->stale = cs_chance(cs, cs->shape.stale_reads);
}

uint32_t cs_together_choose(struct cs *cs)
{
	struct cs_together *together = cs->together;
	struct cs_request request = {.invoked = cs->now};
	const uint32_t count = (uint32_t)together->request_count;
	if (count > 8 && cs_chance(cs, cs->shape.repeats)) {
		return count - 1 - cs_below(cs, cs_chance(cs, 50) ? 8 : count - 1);
	}
	if (cs_chance(cs, cs->shape.reads)) {
		together_choose_read(cs, &request);
	} else {
		together_choose_command(cs, &request);
	}
	RT_ARRAY_GROW(together->requests, together->request_cap, count + 1);
	together->requests[together->request_count++] = request;
	return count;
}

/* ---- late copies of steps ---- */

/* A node that has given up on an attempt cannot take it back. Other faults seldom delay it for long. */
struct echo {
	struct ac_call call; /* must be first */
	uint8_t packed[];
};

static void together_echo_done(struct ac_call *call)
{
	ac_call_clear(call);
	free(call);
}

static void together_echo_arrive(struct cs *cs, struct cs_event *event)
{
	struct cs_node *node = cs_any_node(cs);
	struct echo *echo = event->data;
	if (node != NULL) {
		CS_TRACE(cs, "a late step for %.*s|%.*s reaches n%u",
			RT_BYTES_ARG(echo->call.in.type), RT_BYTES_ARG(echo->call.in.id), node->id);
		event->data = NULL;
		cs_node_call(node, &echo->call);
	}
}

void cs_together_echo(struct cs *cs, const struct pr_call *in)
{
	if (!ac_part_is_call(in) || cs->healed || cs->shape.calm ||
		!cs_chance(cs, cs->together->echoes)) {
		return;
	}
	struct rt_bytes batch = {.size = pr_call_size(in)};
	struct echo *echo = RT_MUST(calloc(1, sizeof(*echo) + batch.size));
	batch.data = echo->packed;
	pr_call_put(echo->packed, in);
	const int got = pr_batch_next(&batch, &echo->call.in);
	RT_ASSERT(got == 1);
	echo->call.done = together_echo_done;
	cs_at(cs, cs->now + cs_below(cs, CS_MS(4u << cs_below(cs, 11))),
		(struct cs_event){.run = together_echo_arrive, .data = echo});
}

/* ---- the truth ---- */

static void together_take_events(struct cs *cs, uint32_t index, const struct ps_record *record)
{
	struct cs_ledger *ledger = &cs->together->ledgers[index];
	struct rt_bytes events = record->events;
	struct ps_event event;
	CS_CHECK(cs, record->first_seq == ledger->seq + 1,
		"%.*s has event %" PRIu64 " after %" PRIu64, RT_BYTES_ARG(record->pid),
		record->first_seq, ledger->seq);
	while (ps_record_next_event(&events, &event)) {
		Account__AtmWithdrawn *changed =
			CS_UNPACK(cs, account__atm_withdrawn, event.payload);
		ledger->seq++;
		ledger->value += changed->amount;
		CS_CHECK(cs, changed->balance == ledger->value,
			"%.*s HAS ANOTHER STATE at event %" PRIu64 ": %" PRId64 ", not %" PRId64,
			RT_BYTES_ARG(record->pid), ledger->seq, changed->balance, ledger->value);
		CS_CHECK(cs, cs_ledger_is_valid(index, ledger->value),
			"%.*s IS OVER ITS LIMIT at event %" PRIu64, RT_BYTES_ARG(record->pid),
			ledger->seq);
		CS_FREE(changed);
	}
}

static void together_take_command(struct cs *cs, uint32_t index, const struct ps_record *record)
{
	struct cs_ledger *ledger = &cs->together->ledgers[index];
	const uint32_t number = cs_request_of(cs, record->command_id);
	const struct cs_request *request = &cs->together->requests[number];
	CS_CHECK(cs, number != 0 || ledger->is_armed, "A TIMER OF %.*s RINGS THAT IS NOT SET",
		RT_BYTES_ARG(record->pid));
	ledger->is_armed = ledger->is_armed && number != 0;
	for (uint32_t i = 0; i < request->count; i++) {
		ledger->is_armed |= request->parts[i].ledger == index && request->parts[i].arms;
	}
	together_take_events(cs, index, record);
}

void cs_together_record(struct cs_node *node, uint32_t shard, const struct ps_record *record)
{
	struct cs *cs = node->cs;
	const uint32_t ledger = cs_ledger_of(record->pid);
	if (record->kind != PS_KIND_COMMAND) {
		return;
	}
	if (ledger < CS_LEDGERS && record->refusal.size == 0 &&
		(record->command_id.size > 0 || record->event_count > 0)) {
		together_take_command(cs, ledger, record);
	}
	cs_chains_record(cs, shard, record);
	if (record->together.size > 0 && cs_below(cs, 1000000) < cs->together->crash_ppm) {
		cs_kill_by(cs, node, 100, 2 * (uint64_t)cs->shape.delay_max);
	}
}

/* ---- the world ---- */

/* The accounts, alarms and readers of other worlds make way, so that seeds are short. */
static void together_shrink(struct cs *cs, struct cs_shape *shape)
{
	shape->clients = shape->alarms = 0;
	shape->entities = CS_ENTITIES;
	shape->readers = cs->swept ? CS_READERS : cs_chance(cs, 15);
	shape->shards = cs_chance(cs, 5) ? 8 : 1 + cs_below(cs, 4);
	shape->snapshot_every = 2 + cs_below(cs, 10);
}

void cs_together_start(struct cs *cs)
{
	struct cs_together *together = cs->together = RT_MUST(calloc(1, sizeof(*together)));
	cs->swept = cs_chance(cs, 10);
	together_shrink(cs, &cs->shape);
	cs_ledger_register(cs->registry);
	ac_features_raise(cs->registry, AC_FEATURE_LEVEL);
	for (uint32_t type = 0; type < CS_LEDGER_TYPES; type++) {
		together->ids[type] = 2 + cs_below(cs, type == CS_PURSE ? CS_LEDGER_IDS - 1 : 3);
	}
	together->caller_count = 3 + cs_below(cs, CS_CLIENTS - 2);
	together->think_max = 500u << cs_below(cs, 6);
	together->rest_max = together->caller_count * (uint32_t)CS_MS(100u << cs_below(cs, 3));
	together->settles = 30 * cs_below(cs, 3);
	together->arms = 10 * cs_below(cs, 2);
	together->echoes = cs_chance(cs, 50) ? 0 : 5u << cs_below(cs, 4);
	together->crash_ppm = cs->shape.calm || cs_chance(cs, 50) ? 0 : 3000u << cs_below(cs, 4);
	RT_ARRAY_GROW(together->requests, together->request_cap, 1);
	together->requests[together->request_count++] = (struct cs_request){0};
	cs_chains_start(cs);
	cs_callers_start(cs);
}

static const char *together_find_leftover(const struct cs *cs, uint32_t shard)
{
	const struct cs_node *leader = cs_check_leader(cs, shard);
	const struct sh_raft_set *set =
		sh_raft_members(sh_replica_raft(cs_node_replica(leader, shard)));
	struct pr_buffer status = {0};
	sh_region_together(leader->region_of[shard], &status);
	pr_buffer_add(&status, "", 1);
	const bool is_empty = strstr(status.data, "\"locked\":0,") != NULL &&
			      strstr(status.data, "\"verdicts\":0,") != NULL;
	pr_buffer_clear(&status);
	for (uint32_t i = 0; i < set->members.count; i++) {
		if (mem_disk_timer_sum(cs->nodes[set->members.node[i]].disk, shard) != 0) {
			return "A ROW IS LEFT in a store";
		}
	}
	return is_empty ? NULL : "A LOCK OR A VERDICT IS LEFT in a leader's memory";
}

const char *cs_together_finish(struct cs *cs)
{
	const struct cs_together *together = cs->together;
	const char *why = together->rows > 0 ? "A LOCK OR A VERDICT IS LEFT in the logs" : NULL;
	for (uint32_t i = 0; i < together->caller_count; i++) {
		why = together->callers[i].request != 0 ? "a request has no response" : why;
	}
	for (uint32_t i = 0; why == NULL && i < CS_LEDGERS; i++) {
		if (together->ledgers[i].is_armed) {
			cs_wall_leap(cs, CS_HOUR_MS); /* A clock that was ahead may have set it. */
			why = "THE TIMER OF A LEDGER IS LOST";
		}
	}
	for (uint32_t shard = 0; why == NULL && shard < cs->shape.shards; shard++) {
		why = together_find_leftover(cs, shard);
	}
	return why;
}

/* The type after `type` has the other side of its relation. */
static void together_check_sides(struct cs *cs, enum cs_ledger_type type)
{
	const struct cs_ledger *left = &cs->together->ledgers[type * CS_LEDGER_IDS],
			       *right = left + CS_LEDGER_IDS;
	for (uint32_t i = 0; i < CS_LEDGER_IDS; i++) {
		for (uint32_t j = 0; j < CS_LEDGER_IDS; j++) {
			CS_CHECK(cs, (left[i].value >> j & 1) == (right[j].value >> i & 1),
				"ledgers %u and %u DISAGREE", type * CS_LEDGER_IDS + i,
				(type + 1) * CS_LEDGER_IDS + j);
		}
	}
}

void cs_together_end(struct cs *cs)
{
	struct cs_together *together = cs->together;
	int64_t sum = 0;
	cs_together_history_check(cs);
	cs_chains_check(cs);
	for (uint32_t i = 0; i < CS_LEDGER_IDS; i++) {
		sum += together->ledgers[i].value;
	}
	CS_CHECK(cs, sum == 0, "THE SUM OF ALL PURSES HAS CHANGED by %" PRId64, sum);
	together_check_sides(cs, CS_COURSE);
	together_check_sides(cs, CS_NAME);
	ps_pid_table_clear(&together->chains);
	free(together->requests);
	free(together->responses);
	free(together);
}
