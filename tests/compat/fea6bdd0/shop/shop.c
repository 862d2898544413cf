/* As the saga `paced` of shop.py. KIND is "module" in the node, and "relayed" under `troupe work`. */
#include <stdio.h>
#include <troupe/application.h>
#include <troupe/rules.h>

#include "shop.pb-c.h"

#define TYPE KIND "_order"

enum { HURRY, RESERVE, PACK, FINISH };

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Shop__Order *now = state;
	const Shop__Note *note = TROUPE_AS(shop__note, command->message);
	if (TROUPE_AS(shop__place, command->message))
		return TROUPE_EMIT(out, shop__placed);
	if (TROUPE_AS(shop__approve, command->message))
		return TROUPE_EMIT(out, shop__approved);
	if (!note && !now->approved)
		return troupe_refuse(out, "not approved");
	return TROUPE_EMIT(out, shop__noted, .text = note ? note->text : "hurried");
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Shop__Order *now = state;
	if (TROUPE_AS(shop__approved, event->message))
		now->approved = true;
	return true;
}

TROUPE_RULES(order, .name = TYPE, .state = &shop__order__descriptor,
	.commands = &shop__order_commands__descriptor, .events = &shop__order_event__descriptor,
	.decide = decide, .evolve = evolve);

static void react(const struct troupe_view_event *event, struct troupe_orders *out)
{
	if (TROUPE_AS(shop__placed, event->message))
		troupe_order(out, HURRY, TYPE, event->id, "Hurry", TROUPE_MESSAGE(shop__hurry));
}

static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *result,
	struct troupe_orders *out)
{
	char other[64];
	snprintf(other, sizeof(other), "%s.%s", event->id, result->tag == HURRY ? "parcel" : "box");
	const ProtobufCMessage *packed = TROUPE_MESSAGE(shop__note, .text = "packed");
	const struct troupe_part parts[] = {{TYPE, event->id, "Note", packed}, {TYPE, other, "Note", packed}};
	if (result->tag == HURRY)
		troupe_order(out, RESERVE, TYPE, other, "Note", TROUPE_MESSAGE(shop__note, .text = "reserved"));
	else if (result->tag == RESERVE)
		troupe_order_together(out, PACK, parts, 2);
	else if (result->tag == PACK)
		troupe_order(out, FINISH, TYPE, event->id, "Note", TROUPE_MESSAGE(shop__note, .text = "done"));
}

static const struct troupe_process fulfilment = {.name = KIND "_fulfilment",
	.types = (const char *const[]){TYPE, NULL}, .react = react, .outcome = outcome};

const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI, .name = KIND,
	.aggregates = (const struct troupe_aggregate *[]){&order.aggregate, NULL},
	.processes = (const struct troupe_process *[]){&fulfilment, NULL}};
