/* together_history.c - checks what the clients of ledgers were told against the truth: each request took
 * effect in all parts or in none, once, as its responses say, and at one moment (moments.h). */
#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "tests/clustersim/moments.h"
#include "tests/clustersim/together.h"

#define NO_VERSION INT64_MIN /* as the value between two events of one record */

struct effect { /* of one request */
	struct cs_result parts[PR_PARTS_MAX];
	uint32_t count, moment;
	struct ps_together together;
	const struct cs_response *refusal; /* the first, if the request is settled */
};

struct together_history {
	struct cs *cs;
	struct effect *effects;      /* by request */
	int64_t *values[CS_LEDGERS]; /* by sequence number */
	struct cs_moments moments;
};

/* ---- the truth ---- */

static int64_t history_value_after(struct cs *cs, const struct ps_record *record, int64_t value)
{
	struct rt_bytes events = record->events;
	struct ps_event event;
	while (ps_record_next_event(&events, &event)) {
		Account__AtmWithdrawn *changed =
			CS_UNPACK(cs, account__atm_withdrawn, event.payload);
		value = changed->balance;
		CS_FREE(changed);
	}
	return value;
}

static void history_take_part(struct together_history *history, uint32_t number, uint32_t ledger,
	const struct ps_record *record, struct cs_result result)
{
	struct cs *cs = history->cs;
	const struct cs_request *request = &cs->together->requests[number];
	struct effect *effect = &history->effects[number];
	struct ps_together together = {0};
	const int64_t before = history->values[ledger][record->first_seq - 1];
	uint32_t index = 0;
	while (index < request->count && request->parts[index].ledger != ledger) {
		index++;
	}
	CS_CHECK(cs, index < request->count, "request %u was written to another entity", number);
	const struct cs_change *part = &request->parts[index];
	CS_CHECK(cs, effect->parts[index].offset == 0, "part %u of request %u is there TWICE",
		index, number);
	CS_CHECK(cs,
		cs_ledger_accepts(part, before) &&
			result.value == before - part->take + part->give &&
			(part->expected == 0 || part->expected == record->first_seq),
		"part %u of request %u is not what it asked for", index, number);
	CS_CHECK(cs,
		ps_together_unpack(record->together, &together) == (request->count > 1) &&
			(effect->count == 0 ||
				(memcmp(together.id, effect->together.id, PR_TOGETHER_ID) == 0 &&
					together.events == effect->together.events)),
		"the parts of request %u are not of one transaction", number);
	effect->together = together;
	effect->parts[index] = result;
	effect->count++;
}

static void history_take_record(struct together_history *history, uint32_t ledger, uint64_t offset,
	const struct ps_record *record)
{
	struct cs *cs = history->cs;
	const uint32_t number = cs_request_of(cs, record->command_id);
	const uint64_t seq = record->first_seq - 1;
	int64_t *values = history->values[ledger];
	const struct cs_result result = {seq + record->event_count, offset, record->event_count,
		history_value_after(cs, record, values[seq]), true};
	struct effect *effect = &history->effects[number];
	for (uint64_t at = seq + 1; at <= result.seq; at++) {
		values[at] = at < result.seq ? NO_VERSION : result.value;
	}
	if (effect->count == 0) { /* Each ring of a timer has its own moment. */
		effect->moment = cs_moments_add(&history->moments,
			(struct cs_moment){
				cs->together->requests[number].invoked, CS_NEVER, number});
	}
	cs_moments_access(&history->moments,
		(struct cs_access){effect->moment, ledger, seq, record->event_count});
	if (number != 0) {
		history_take_part(history, number, ledger, record, result);
	}
}

static void history_check_effect(const struct together_history *history, uint32_t number)
{
	struct cs *cs = history->cs;
	const struct cs_request *request = &cs->together->requests[number];
	const struct effect *effect = &history->effects[number];
	uint32_t events = 0;
	int64_t sum = 0;
	for (uint32_t i = 0; i < request->count; i++) {
		events += effect->parts[i].events;
		sum += effect->parts[i].value;
	}
	CS_CHECK(cs, effect->count == request->count, "request %u is HALF DONE: %u of %u parts",
		number, effect->count, request->count);
	CS_CHECK(cs, request->unwritten < request->sendings,
		"request %u HAS TAKEN EFFECT, and all its responses deny that", number);
	CS_CHECK(cs, request->count == 1 || events == effect->together.events,
		"request %u has %u events, and says %u", number, events, effect->together.events);
	CS_CHECK(cs, !request->is_audit || sum == 0,
		"request %u SEES A HALF: the sum of all purses is %" PRId64, number, sum);
	cs->stats->transactions += request->count > 1;
	cs->stats->commands += request->count == 1;
}

/* ---- responses ---- */

static bool history_is_same(const struct cs_result *a, const struct cs_result *b)
{
	return a->seq == b->seq && a->events == b->events && a->value == b->value;
}

static void history_check_success(
	struct together_history *history, const struct cs_response *response)
{
	struct cs *cs = history->cs;
	const struct effect *effect = &history->effects[response->request];
	CS_CHECK(cs, effect->count > 0, "request %u was ACKNOWLEDGED AND IS LOST",
		response->request);
	for (uint32_t i = 0; i < effect->count; i++) {
		const struct cs_result *told = &response->parts[i], *stored = &effect->parts[i];
		CS_CHECK(cs, history_is_same(told, stored) && told->offset == stored->offset,
			"part %u of request %u HAS ANOTHER RESPONSE: %" PRId64 " with seq %" PRIu64
			" at %" PRIu64 ", not %" PRId64 " with %" PRIu64 " at %" PRIu64,
			i, response->request, told->value, told->seq, told->offset, stored->value,
			stored->seq, stored->offset);
	}
	struct cs_moment *moment = &history->moments.all[effect->moment];
	moment->latest = response->returned < moment->latest ? response->returned : moment->latest;
}

/* A refusal or a conflict is a read of the part that has failed. */
static void history_check_read(struct together_history *history, const struct cs_response *response)
{
	struct cs *cs = history->cs;
	const struct cs_request *request = &cs->together->requests[response->request];
	const struct cs_change *part = &request->parts[response->failed];
	const struct cs_result *told = &response->parts[response->failed];
	const int64_t value = told->seq <= cs->together->ledgers[part->ledger].seq
				      ? history->values[part->ledger][told->seq]
				      : NO_VERSION;
	CS_CHECK(cs, value != NO_VERSION && (!told->has_value || told->value == value),
		"request %u SEES A STATE THAT NEVER WAS: %" PRId64 " at event %" PRIu64,
		response->request, told->value, told->seq);
	CS_CHECK(cs,
		response->code == TROUPE__CODE__CODE_REFUSED
			? !cs_ledger_accepts(part, value)
			: response->code != TROUPE__CODE__CODE_CONFLICT ||
				  (part->expected != 0 && part->expected != told->seq + 1),
		"request %u fails with code %u for no reason", response->request, response->code);
	if (!request->stale) {
		const uint32_t moment = cs_moments_add(&history->moments,
			(struct cs_moment){response->repeated ? request->invoked : response->sent,
				response->returned, response->request});
		cs_moments_access(
			&history->moments, (struct cs_access){moment, part->ledger, told->seq, 0});
	}
	cs->stats->refusals += response->code == TROUPE__CODE__CODE_REFUSED;
	cs->stats->conflicts += response->code == TROUPE__CODE__CODE_CONFLICT;
	cs->stats->reads += request->kind != TROUPE__KIND__KIND_COMMAND;
}

/* A retry has the outcome of a request that has taken effect, or that is settled by a refusal. */
static void history_check_failure(
	struct together_history *history, const struct cs_response *response)
{
	struct cs *cs = history->cs;
	struct effect *effect = &history->effects[response->request];
	CS_CHECK(cs,
		effect->count == 0 || history->moments.all[effect->moment].latest >= response->sent,
		"request %u was acknowledged, and ITS RETRY FAILS", response->request);
	if (!cs->together->requests[response->request].settled ||
		response->code != TROUPE__CODE__CODE_REFUSED) {
		return;
	}
	const struct cs_response *first = effect->refusal =
		effect->refusal != NULL ? effect->refusal : response;
	CS_CHECK(cs,
		effect->count == 0 && first->failed == response->failed &&
			history_is_same(
				&first->parts[first->failed], &response->parts[first->failed]),
		"request %u is settled by a refusal, and HAS ANOTHER OUTCOME", response->request);
}

static void history_check_response(
	struct together_history *history, const struct cs_response *response)
{
	history->cs->stats->repeats += response->repeated;
	if (history->cs->together->requests[response->request].kind != TROUPE__KIND__KIND_COMMAND) {
		history_check_read(history, response);
	} else if (response->code == TROUPE__CODE__CODE_OK) {
		history_check_success(history, response);
	} else {
		history_check_read(history, response);
		history_check_failure(history, response);
	}
}

static void history_take_shard(struct together_history *history, uint32_t shard)
{
	for (uint64_t offset = 1; offset <= history->cs->truth[shard].count; offset++) {
		const struct ps_record record = cs_truth_record(history->cs, shard, offset);
		const uint32_t ledger = cs_ledger_of(record.pid);
		if (ledger < CS_LEDGERS && record.command_id.size > 0 && record.refusal.size == 0) {
			history_take_record(history, ledger, offset, &record);
		}
	}
}

void cs_together_history_check(struct cs *cs)
{
	const struct cs_together *together = cs->together;
	struct together_history history = {.cs = cs,
		.effects = RT_MUST(calloc(together->request_count, sizeof(struct effect)))};
	for (uint32_t i = 0; i < CS_LEDGERS; i++) {
		history.values[i] = RT_MUST(calloc(together->ledgers[i].seq + 1, sizeof(int64_t)));
	}
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		history_take_shard(&history, shard);
	}
	for (uint32_t number = 1; number < together->request_count; number++) {
		if (history.effects[number].count > 0) {
			history_check_effect(&history, number);
		}
	}
	for (size_t i = 0; i < together->response_count; i++) {
		history_check_response(&history, &together->responses[i]);
	}
	const struct cs_moment *wrong = cs_moments_check(&history.moments);
	CS_CHECK(cs, wrong == NULL,
		"request %u HAS NO MOMENT: it must follow something at %" PRIu64
		" us, and precede %" PRIu64 " us",
		wrong->name, wrong->earliest, wrong->latest);
	cs_moments_done(&history.moments);
	for (uint32_t i = 0; i < CS_LEDGERS; i++) {
		free(history.values[i]);
	}
	free(history.effects);
}
