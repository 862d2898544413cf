#include "shop.h"

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Shop__Stock *now = state;
	const Shop__Add *add = TROUPE_AS(shop__add, command->message);
	const Shop__Reserve *reserve = TROUPE_AS(shop__reserve, command->message);
	if ((add ? add->quantity : reserve->quantity) <= 0)
		return troupe_refuse(out, "a quantity must be positive");
	if (add)
		return TROUPE_EMIT(out, shop__added, .quantity = add->quantity);
	if (reserve->quantity > now->available)
		return troupe_refuse(out, "only %lld left", (long long)now->available);
	return TROUPE_EMIT(out, shop__reserved, .quantity = reserve->quantity);
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Shop__Stock *now = state;
	const Shop__Added *added = TROUPE_AS(shop__added, event->message);
	const Shop__Reserved *reserved = TROUPE_AS(shop__reserved, event->message);
	now->available += added ? added->quantity : -reserved->quantity;
	return true;
}

TROUPE_RULES(stock, .name = "stock", .state = &shop__stock__descriptor,
	.commands = &shop__stock_commands__descriptor, .events = &shop__stock_event__descriptor,
	.decide = decide, .evolve = evolve);
