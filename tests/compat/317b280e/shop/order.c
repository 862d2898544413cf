#include "shop.h"

static bool place_order(const Shop__Place *place, struct troupe_out *out)
{
	int64_t total = 0, cost;
	if (place->n_lines == 0 || place->n_lines > 400) /* an event may cause 1,000 commands */
		return troupe_refuse(out, "an order needs 1 to 400 lines");
	for (size_t i = 0; i < place->n_lines; i++) {
		const Shop__Line *line = place->lines[i];
		if (line->quantity <= 0)
			return troupe_refuse(out, "a quantity must be positive");
		if (__builtin_mul_overflow(line->quantity, line->price, &cost) ||
			__builtin_add_overflow(total, cost, &total))
			return troupe_refuse(out, "the total is too large");
	}
	return TROUPE_EMIT(out, shop__placed, .customer = place->customer,
		.n_lines = place->n_lines, .lines = place->lines, .total = total);
}

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Shop__Order *now = state;
	const Shop__Place *place = TROUPE_AS(shop__place, command->message);
	const Shop__Pay *pay = TROUPE_AS(shop__pay, command->message);
	const Shop__Cancel *cancel = TROUPE_AS(shop__cancel, command->message);
	if (place)
		return *now->status ? troupe_refuse(out, "placed already") : place_order(place, out);
	if (strcmp(now->status, pay ? "confirmed" : "placed") != 0)
		return troupe_refuse(out, "the order is %s", *now->status ? now->status : "new");
	if (pay && pay->amount != now->total)
		return troupe_refuse(out, "the total is %lld", (long long)now->total);
	if (pay)
		return TROUPE_EMIT(out, shop__paid, .amount = pay->amount);
	if (cancel)
		return TROUPE_EMIT(out, shop__cancelled, .reason = cancel->reason);
	return TROUPE_EMIT(out, shop__confirmed);
}

char *status_after(const ProtobufCMessage *event)
{
	return TROUPE_AS(shop__placed, event)      ? "placed"
	       : TROUPE_AS(shop__confirmed, event) ? "confirmed"
	       : TROUPE_AS(shop__paid, event)      ? "paid" : "cancelled";
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Shop__Order *now = state;
	const Shop__Placed *placed = TROUPE_AS(shop__placed, event->message);
	now->status = status_after(event->message);
	if (placed)
		now->total = placed->total;
	return true;
}

TROUPE_RULES(order, .name = "order", .state = &shop__order__descriptor,
	.commands = &shop__order_commands__descriptor, .events = &shop__order_event__descriptor,
	.decide = decide, .evolve = evolve);
