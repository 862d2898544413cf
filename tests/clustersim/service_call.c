/* service_call.c - calls of all simulated callers other than the clients of accounts, with the same
 * losses and delays. */
#include <stdlib.h>
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/timed.h"

struct cs_journey {
	struct cs_journey *next;
	struct cs_service_call service_call;
	uint32_t number;
	char id[24];
	size_t size;
	uint8_t payload[];
};
/* One sending. Its journey may be over by the time that it arrives. */
struct letter {
	struct ac_call call; /* first */
	struct cs *cs;
	uint32_t number, sending, node, boot;
	char id[24], command_id[24], depends_on[32];
	uint8_t payload[];
};

static struct cs_journey **service_call_find(struct cs *cs, uint32_t number)
{
	struct cs_journey **at = &cs->timed->journeys;
	while (*at != NULL && (*at)->number != number) {
		at = &(*at)->next;
	}
	return at;
}

static uint64_t service_call_arrival(struct cs *cs)
{
	uint64_t delay = cs_between(cs, cs->shape.delay_min, cs->shape.delay_max);
	bool late = !cs->healed && cs_chance(cs, cs->shape.late);
	return cs->now + delay + (late ? cs_below(cs, cs->shape.late_max) : 0);
}

static void service_call_end(struct cs *cs, struct cs_journey **at, const struct cs_answer *answer)
{
	struct cs_journey *journey = *at;
	*at = journey->next;
	journey->service_call.answered(cs, &journey->service_call, answer);
	free(journey);
}

static void service_call_try(struct cs *cs, struct cs_journey *journey);

/* Of these events `node` is the number of the journey, `boot` that of the sending. */
static void service_call_again(struct cs *cs, struct cs_event *event)
{
	struct cs_journey **at = service_call_find(cs, event->node);
	if (*at == NULL || (*at)->service_call.sendings != event->boot) {
		return;
	}
	if ((*at)->service_call.once) {
		service_call_end(cs, at, &(struct cs_answer){.code = TROUPE__CODE__CODE_TIMEOUT});
	} else {
		service_call_try(cs, *at);
	}
}

static void service_call_answer(struct cs *cs, struct cs_event *event)
{
	const struct cs_answer *answer = event->data;
	struct cs_journey **at = service_call_find(cs, event->node);
	if (*at == NULL) {
		return;
	}
	CS_TRACE(cs, "errand %u %s is answered code %u %s", event->node, (*at)->service_call.name,
		answer->code, answer->error);
	switch (answer->code) {
	case TROUPE__CODE__CODE_BUSY:
	case TROUPE__CODE__CODE_UNAVAILABLE:
	case TROUPE__CODE__CODE_UNKNOWN:
	case TROUPE__CODE__CODE_TIMEOUT:
		cs_at(cs, cs->now + CS_MS(answer->retry_after_ms + 5) + cs_below(cs, CS_MS(100)),
			(struct cs_event){.run = service_call_again,
				.node = event->node,
				.boot = event->boot});
		break;
	default:
		service_call_end(cs, at, answer);
	}
}

static void service_call_done(struct ac_call *call)
{
	struct letter *letter = (struct letter *)call;
	struct cs *cs = letter->cs;
	const struct pr_answer *out = &call->out;
	if (!cs->nodes[letter->node].muted && cs_net_reaches(cs, letter->node)) {
		struct cs_answer *answer = RT_MUST(calloc(1, sizeof(*answer) + out->payload.size));
		answer->code = out->code;
		answer->seq = out->seq;
		answer->node = out->node != 0 ? out->node : letter->node;
		answer->retry_after_ms = out->retry_after_ms;
		answer->size = out->payload.size;
		snprintf(answer->error, sizeof(answer->error), "%.*s", (int)out->error.size,
			(const char *)out->error.data);
		if (answer->size > 0) {
			memcpy(answer->payload, out->payload.data, answer->size);
		}
		cs_at(cs, service_call_arrival(cs),
			(struct cs_event){.run = service_call_answer,
				.node = letter->number,
				.boot = letter->sending,
				.data = answer});
	}
	ac_call_clear(call);
	free(letter);
}

static void service_call_arrive(struct cs *cs, struct cs_event *event)
{
	struct letter *letter = event->data;
	struct cs_node *node = &cs->nodes[letter->node];
	if (node->up && node->boot == letter->boot) {
		event->data = NULL;
		cs_node_call(node, &letter->call);
	}
}

static struct letter *letter_new(
	struct cs *cs, const struct cs_journey *journey, const struct cs_node *to)
{
	const struct cs_service_call *service_call = &journey->service_call;
	struct letter *letter = RT_MUST(calloc(1, sizeof(*letter) + journey->size));
	*letter = (struct letter){.call.done = service_call_done,
		.cs = cs,
		.number = journey->number,
		.sending = service_call->sendings,
		.node = to->id,
		.boot = to->boot};
	memcpy(letter->payload, journey->payload, journey->size);
	memcpy(letter->id, journey->id, sizeof(letter->id));
	if (!service_call->query) {
		snprintf(letter->command_id, sizeof(letter->command_id), "errand-%u",
			journey->number);
	}
	letter->call.in = (struct pr_call){.type = rt_bytes_str(service_call->type),
		.id = rt_bytes_str(letter->id),
		.name = rt_bytes_str(service_call->name),
		.payload = rt_bytes_of(letter->payload, journey->size),
		.command_id = rt_bytes_str(letter->command_id),
		.stale = service_call->stale,
		.kind = service_call->query ? TROUPE__KIND__KIND_QUERY
					    : TROUPE__KIND__KIND_COMMAND};
	if (service_call->depends_on[0] != '\0') {
		memcpy(letter->depends_on, service_call->depends_on, sizeof(letter->depends_on));
		memcpy(letter->command_id, service_call->process_id,
			sizeof(service_call->process_id));
		letter->call.in.command_id.size = sizeof(service_call->process_id);
		letter->call.in.depends_on = rt_bytes_str(letter->depends_on);
		letter->call.in.settled = true;
	}
	return letter;
}

static void service_call_try(struct cs *cs, struct cs_journey *journey)
{
	const struct cs_node *to = cs_any_node(cs);
	struct cs_service_call *service_call = &journey->service_call;
	uint64_t patience = cs_between(cs, cs->shape.timeout_min, cs->shape.timeout_max);
	service_call->sendings++;
	if (to != NULL && to->drained) { /* It would have ended, and refuse the connection. */
		patience = CS_MS(1);
	} else if (to != NULL && cs_net_reaches(cs, to->id)) {
		CS_TRACE(cs, "errand %u %s %s/%s goes to n%u", journey->number, service_call->name,
			service_call->type, service_call->id, to->id);
		cs_at(cs, service_call_arrival(cs),
			(struct cs_event){
				.run = service_call_arrive, .data = letter_new(cs, journey, to)});
		patience += CS_MS(service_call->wait_ms);
	}
	cs_at(cs, cs->now + patience,
		(struct cs_event){.run = service_call_again,
			.node = journey->number,
			.boot = service_call->sendings});
}

void cs_service_call_send(struct cs *cs, const struct cs_service_call *service_call)
{
	size_t size = protobuf_c_message_get_packed_size(service_call->message);
	struct cs_journey *journey = RT_MUST(calloc(1, sizeof(*journey) + size));
	journey->size = protobuf_c_message_pack(service_call->message, journey->payload);
	snprintf(journey->id, sizeof(journey->id), "%s", service_call->id);
	journey->service_call = *service_call;
	journey->service_call.id = journey->id;
	journey->service_call.message = NULL;
	journey->service_call.sent_ms = cs_true_ms(cs);
	journey->number = ++cs->timed->journey_count;
	journey->next = cs->timed->journeys;
	cs->timed->journeys = journey;
	service_call_try(cs, journey);
}

void cs_service_call_forget(struct cs *cs,
	void (*answered)(struct cs *, const struct cs_service_call *, const struct cs_answer *),
	uint32_t who)
{
	for (struct cs_journey **at = &cs->timed->journeys; *at != NULL;) {
		struct cs_journey *journey = *at;
		if (journey->service_call.answered == answered &&
			journey->service_call.who == who) {
			*at = journey->next;
			free(journey);
		} else {
			at = &journey->next;
		}
	}
}

void cs_service_call_done(struct cs *cs)
{
	while (cs->timed->journeys != NULL) {
		struct cs_journey *journey = cs->timed->journeys;
		cs->timed->journeys = journey->next;
		free(journey);
	}
}
