#include <troupe/rules.h>

#include "todo.pb-c.h"

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Todo__List *list = state; /* item number n is items[n - 1] */
	const Todo__Add *add = TROUPE_AS(todo__add, command->message);
	if (add != NULL) {
		if (add->text[0] == '\0') {
			return troupe_refuse(out, "an item needs a text");
		}
		return TROUPE_EMIT(out, todo__item_added, .number = list->n_items + 1, .text = add->text);
	}
	const Todo__Finish *finish = TROUPE_AS(todo__finish, command->message);
	if (finish->number == 0 || finish->number > list->n_items) {
		return troupe_refuse(out, "there is no item %u", finish->number);
	}
	if (list->items[finish->number - 1]->finished) {
		return troupe_refuse(out, "item %u is finished already", finish->number);
	}
	return TROUPE_EMIT(out, todo__item_finished, .number = finish->number);
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Todo__List *list = state;
	const Todo__ItemAdded *added = TROUPE_AS(todo__item_added, event->message);
	if (added != NULL) {
		Todo__Item *item = TROUPE_NEW(todo__item, .number = added->number, .text = added->text);
		TROUPE_APPEND(list, items, item);
		return added->number == list->n_items;
	}
	const Todo__ItemFinished *finished = TROUPE_AS(todo__item_finished, event->message);
	if (finished->number == 0 || finished->number > list->n_items) {
		return false; /* not a history of ours: this list stops, the node goes on */
	}
	list->items[finished->number - 1]->finished = true;
	return true;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query, (void)message; /* there is one, and it asks for everything */
	troupe_reply(out, state);
	return true;
}

TROUPE_RULES(todo, .name = "todo", .state = &todo__list__descriptor,
	.commands = &todo__commands__descriptor, .queries = &todo__queries__descriptor,
	.events = &todo__event__descriptor, .decide = decide, .evolve = evolve, .answer = answer);

static const struct troupe_aggregate *const aggregates[] = {&todo.aggregate, NULL};
const struct troupe_module troupe_module = {TROUPE_ABI, "todo", "1.0", aggregates};
