/* together_calls.c - the clients of ledgers. Each has one request in flight, and retries it with the same
 * command id until it has an outcome. Every response is kept for the history check, even a late one. */
#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "tests/clustersim/together.h"

#define ID_PREFIX  "request-"
#define PART_BYTES 96u
#define RESTS      10u /* percent of the requests that end a burst */

struct sending {
	struct ac_call call; /* must be first */
	struct cs *cs;
	uint32_t caller, request, node, boot;
	uint64_t sent;
	char command_id[24];
	uint8_t payload[PR_PARTS_MAX * PART_BYTES];
};

uint32_t cs_request_of(const struct cs *cs, struct rt_bytes command_id)
{
	uint32_t number = 0;
	for (size_t i = sizeof(ID_PREFIX) - 1;
		rt_bytes_has_prefix(command_id, ID_PREFIX) && i < command_id.size; i++) {
		number = 10 * number + command_id.data[i] - '0';
	}
	RT_ASSERT(number < cs->together->request_count);
	return number;
}

/* ---- encoding ---- */

static struct pr_call caller_pack_part(const struct cs_change *part, uint8_t *payload)
{
	Account__WriteCheck message = ACCOUNT__WRITE_CHECK__INIT;
	struct pr_call in = cs_ledger_address(part->ledger);
	message.number = (uint64_t)part->take;
	message.amount = part->give;
	in.name = rt_bytes_str(part->arms ? "Arm" : "Change");
	in.payload = rt_bytes_of(payload, account__write_check__pack(&message, payload));
	in.expected = part->expected;
	return in;
}

static struct pr_call caller_pack(const struct cs_request *request, uint8_t *payload)
{
	struct pr_call in = cs_ledger_address(request->parts[0].ledger);
	uint8_t *at = payload, part_payload[PART_BYTES];
	struct pr_parts parts;
	struct rt_errinfo info;
	if (request->kind == TROUPE__KIND__KIND_QUERY) {
		in.name = rt_bytes_str("Value");
	} else if (request->count > 1) {
		for (uint32_t i = 0; i < request->count; i++) {
			const struct pr_call part =
				caller_pack_part(&request->parts[i], part_payload);
			at = pr_call_put(at, &part);
		}
		in.name = rt_bytes_str(PR_TOGETHER_COMMAND);
		in.payload = rt_bytes_of(payload, (size_t)(at - payload));
		const rt_err err = pr_parts_read(in.payload, PR_PARTS_MIN, &parts, &info);
		RT_ASSERT(err == RT_OK);
		in.type = parts.at[0].type;
		in.id = parts.at[0].id;
	} else if (request->kind == TROUPE__KIND__KIND_COMMAND) {
		in = caller_pack_part(&request->parts[0], payload);
	}
	in.kind = request->kind;
	in.settled = request->settled;
	in.stale = request->stale;
	return in;
}

/* ---- decoding ---- */

static struct cs_result caller_read_events(struct cs *cs, const struct pr_answer *out)
{
	Troupe__EventPage *page = CS_UNPACK(cs, troupe__event_page, out->payload);
	const struct cs_result result = {
		.seq = page->n_events > 0 ? page->events[page->n_events - 1]->seq : 0};
	CS_CHECK(cs, !page->more, "the events of a ledger do not fit into a page");
	CS_FREE(page);
	return result;
}

static struct cs_result caller_read_state(const struct pr_answer *out)
{
	char json[200];
	snprintf(json, sizeof(json), "%.*s", RT_BYTES_ARG(out->payload));
	const char *value = strstr(json, "\"balance\":");
	value = value != NULL ? value + strcspn(value, "-0123456789") : "0";
	return (struct cs_result){
		.seq = out->seq, .value = strtoll(value, NULL, 10), .has_value = true};
}

static struct cs_result caller_read_reply(struct cs *cs, const struct pr_answer *out)
{
	Account__Standing *standing = CS_UNPACK(cs, account__standing, out->payload);
	const struct cs_result result = {out->seq, out->offset, out->events, standing->balance,
		out->code != TROUPE__CODE__CODE_CONFLICT};
	CS_FREE(standing);
	return result;
}

static void caller_read_parts(struct cs *cs, const struct cs_request *request,
	const struct pr_answer *out, struct cs_response *response)
{
	const bool fails = out->code != TROUPE__CODE__CODE_OK;
	struct rt_bytes rest = out->payload;
	struct pr_answer part;
	uint32_t count = 0, events = 0;
	for (; pr_answers_next(&rest, &part) == 1; count++) {
		CS_CHECK(cs,
			part.call_id < request->count && (fails || part.call_id == count) &&
				part.code == out->code,
			"request %u has code %u for part %" PRIu64, response->request, part.code,
			part.call_id);
		response->failed = (uint32_t)part.call_id;
		response->parts[part.call_id] = caller_read_reply(cs, &part);
		events += part.events;
	}
	CS_CHECK(cs, fails ? count == 1 : count == request->count && events == out->events,
		"request %u has %u responses with %u events, of %u", response->request, count,
		events, out->events);
}

static bool caller_must_retry(uint32_t code)
{
	return code == TROUPE__CODE__CODE_BUSY || code == TROUPE__CODE__CODE_UNAVAILABLE ||
	       code == TROUPE__CODE__CODE_UNKNOWN || code == TROUPE__CODE__CODE_TIMEOUT;
}

static void caller_read(struct cs *cs, const struct pr_answer *out, struct cs_response *response)
{
	const struct cs_request *request = &cs->together->requests[response->request];
	const bool is_command = request->kind == TROUPE__KIND__KIND_COMMAND;
	if (out->code == TROUPE__CODE__CODE_NOT_FOUND && !is_command) {
		return; /* It has seen the sequence number 0. */
	}
	CS_CHECK(cs,
		out->code == TROUPE__CODE__CODE_OK ||
			(is_command && (out->code == TROUPE__CODE__CODE_REFUSED ||
					       out->code == TROUPE__CODE__CODE_CONFLICT)),
		"request %u gets code %u: %.*s", response->request, out->code,
		RT_BYTES_ARG(out->error));
	if (request->count > 1) {
		caller_read_parts(cs, request, out, response);
	} else {
		response->parts[0] =
			request->kind == TROUPE__KIND__KIND_EVENTS  ? caller_read_events(cs, out)
			: request->kind == TROUPE__KIND__KIND_STATE ? caller_read_state(out)
								    : caller_read_reply(cs, out);
	}
}

/* ---- a client ---- */

static void caller_act(struct cs *cs, struct cs_event *event);

static void caller_wait(struct cs *cs, uint32_t index, uint64_t delay)
{
	cs_at(cs, cs->now + delay,
		(struct cs_event){.run = caller_act,
			.node = index,
			.boot = ++cs->together->callers[index].wait});
}

/* Clients work in bursts, so that they contend although a seed has few requests. */
static void caller_end_request(struct cs *cs, uint32_t index)
{
	struct cs_together *together = cs->together;
	together->callers[index].request = 0;
	caller_wait(cs, index,
		cs_below(cs, cs_chance(cs, RESTS) ? together->rest_max : together->think_max));
}

static void caller_take_response(struct cs *cs, struct cs_event *event)
{
	struct cs_together *together = cs->together;
	struct cs_response *response = event->data;
	const bool retries = caller_must_retry(response->code);
	CS_TRACE(cs, "request %u has code %u", response->request, response->code);
	response->returned = cs->now;
	if (!retries) {
		RT_ARRAY_GROW(
			together->responses, together->response_cap, together->response_count + 1);
		together->responses[together->response_count++] = *response;
	}
	cs->stats->retries += retries;
	if (together->callers[event->node].request != response->request) {
		return;
	}
	if (retries && !cs_chance(cs, cs->shape.gives_up / 2)) {
		caller_wait(cs, event->node, CS_MS(5) + cs_below(cs, CS_MS(100)));
	} else {
		cs->stats->given_up += retries;
		caller_end_request(cs, event->node);
	}
}

static uint64_t caller_arrival(struct cs *cs)
{
	const bool is_late = !cs->healed && cs_chance(cs, cs->shape.late);
	const uint64_t delay = cs_between(cs, cs->shape.delay_min, cs->shape.delay_max);
	return cs->now + delay + (is_late ? cs_below(cs, cs->shape.late_max) : 0);
}

static void caller_call_done(struct ac_call *call)
{
	struct sending *sending = (struct sending *)call;
	struct cs *cs = sending->cs;
	const struct pr_answer *out = &call->out;
	if (!cs->nodes[sending->node].muted) {
		struct cs_response *response = RT_MUST(malloc(sizeof(*response)));
		*response = (struct cs_response){.request = sending->request,
			.code = out->code,
			.repeated = out->repeated,
			.sent = sending->sent};
		CS_TRACE(cs, "n%u responds to request %u with code %u seq %" PRIu64 "%s %.*s",
			sending->node, sending->request, out->code, out->seq,
			out->repeated ? " again" : "", RT_BYTES_ARG(out->error));
		cs->together->requests[sending->request].unwritten +=
			out->code != TROUPE__CODE__CODE_OK &&
			out->code != TROUPE__CODE__CODE_UNKNOWN &&
			out->code != TROUPE__CODE__CODE_TIMEOUT;
		if (!caller_must_retry(out->code)) {
			caller_read(cs, out, response);
		}
		if (cs_net_reaches(cs, sending->node)) {
			cs_at(cs, caller_arrival(cs),
				(struct cs_event){.run = caller_take_response,
					.node = sending->caller,
					.data = response});
		} else {
			free(response);
		}
	}
	ac_call_clear(call);
	free(sending);
}

static void caller_call_arrive(struct cs *cs, struct cs_event *event)
{
	struct sending *sending = event->data;
	struct cs_node *node = &cs->nodes[sending->node];
	if (!node->up || node->boot != sending->boot) {
		return;
	}
	if (cs_chance(cs, cs->shape.deadlines)) {
		sending->call.deadline_ms =
			cs_node_clock_ns(node) / 1000000 + cs_between(cs, 100, 3000);
	}
	event->data = NULL;
	cs->together->requests[sending->request].sendings++;
	cs->stats->calls++;
	cs_node_call(node, &sending->call);
}

/* Returns false if the connection is refused. */
static bool caller_send(struct cs *cs, uint32_t index)
{
	const uint32_t number = cs->together->callers[index].request;
	const struct cs_request *request = &cs->together->requests[number];
	const struct cs_node *node = cs_any_node(cs);
	if (node == NULL || node->drained || !cs_net_reaches(cs, node->id)) {
		return false;
	}
	struct sending *sending = RT_MUST(malloc(sizeof(*sending)));
	*sending = (struct sending){.call.done = caller_call_done,
		.cs = cs,
		.caller = index,
		.request = number,
		.node = node->id,
		.boot = node->boot,
		.sent = cs->now};
	sending->call.in = caller_pack(request, sending->payload);
	if (request->kind == TROUPE__KIND__KIND_COMMAND) {
		snprintf(sending->command_id, sizeof(sending->command_id), ID_PREFIX "%u", number);
		sending->call.in.command_id = rt_bytes_str(sending->command_id);
	}
	for (const struct cs_change *part = request->parts; part < request->parts + request->count;
		part++) {
		const struct pr_call to = cs_ledger_address(part->ledger);
		CS_TRACE(cs,
			"request %u goes to n%u: kind %u %.*s|%.*s -%" PRId64 " +%" PRId64 "%s%s",
			number, node->id, request->kind, RT_BYTES_ARG(to.type), RT_BYTES_ARG(to.id),
			part->take, part->give, request->settled ? " settled" : "",
			request->stale ? " stale" : "");
	}
	cs_at(cs, caller_arrival(cs),
		(struct cs_event){.run = caller_call_arrive, .data = sending});
	return true;
}

static void caller_act(struct cs *cs, struct cs_event *event)
{
	struct cs_caller *caller = &cs->together->callers[event->node];
	if (event->boot != caller->wait || (caller->request == 0 && cs->quiet)) {
		return;
	}
	if (caller->request == 0) {
		caller->request = cs_together_choose(cs);
	}
	const bool is_sent = caller_send(cs, event->node);
	if (cs_chance(cs, cs->shape.double_send)) {
		(void)caller_send(cs, event->node);
	}
	caller_wait(cs, event->node,
		is_sent ? cs_between(cs, cs->shape.timeout_min, cs->shape.timeout_max) : CS_MS(30));
}

void cs_callers_start(struct cs *cs)
{
	for (uint32_t i = 0; i < cs->together->caller_count; i++) {
		caller_wait(cs, i, CS_MS(800) + cs_below(cs, CS_S(1)));
	}
}
