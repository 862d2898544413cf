/* calculator.c - the aggregate "calculator": creates a number, and adds to it or multiplies it. */
#include "cmd/examples/calculator/calculator.h"

#include <math.h>
#include <troupe/rules.h>

#include "cmd/examples/calculator/calculator.pb-c.h"
#include "runtime/base/bytes.h"
#include "runtime/base/printable.h"

#define COMMAND_ID_MAX 64u
#define PARENT_ID_SIZE (2u * COMMAND_ID_MAX + 1u)

enum {
	CREATE,
	UPDATE
};
enum {
	VALUE_CREATED,
	VALUE_UPDATED
};

struct value {
	bool exists;
	double number;
	uint64_t updates;
};

/* Returns the id of the command that causes an event: `given`, or else the command's own id, which
 * is written in hexadecimal unless it is printable. */
static char *parent_id(const struct troupe_command *command, char *given, char text[PARENT_ID_SIZE])
{
	size_t size = command->command_id_size < COMMAND_ID_MAX ? command->command_id_size
								: COMMAND_ID_MAX;
	if (given != NULL) {
		return given;
	}
	struct rt_bytes id = rt_bytes_of(command->command_id, size);
	char *end =
		rt_is_printable_ascii(id) ? (char *)rt_bytes_put(text, id) : rt_put_hex(text, id);
	*end = '\0';
	return text;
}

static void reply_value(struct troupe_out *out, double number)
{
	troupe_reply(out, TROUPE_MESSAGE(calculator__result, .value = number));
}

static bool calculator_decide_create(
	const struct value *value, const struct troupe_command *command, struct troupe_out *out)
{
	const Calculator__Create *create = (const void *)command->message;
	char parent[PARENT_ID_SIZE];
	if (!isfinite(create->value)) {
		return troupe_refuse(out, "value must be a finite number");
	}
	if (value->exists) {
		return troupe_refuse(out, "value with id %s exists already", command->entity_id);
	}
	TROUPE_EMIT(out, calculator__value_created,
		.parent_id = parent_id(command, create->parent_id, parent), .value = create->value);
	reply_value(out, create->value);
	return true;
}

static bool calculator_decide_update(
	const struct value *value, const struct troupe_command *command, struct troupe_out *out)
{
	const Calculator__Update *update = (const void *)command->message;
	char parent[PARENT_ID_SIZE];
	double result;
	if (!isfinite(update->value)) {
		return troupe_refuse(out, "value must be a finite number");
	}
	if (update->operation != CALCULATOR__OPERATION__ADD &&
		update->operation != CALCULATOR__OPERATION__MULTIPLY) {
		return troupe_refuse(out, "operation must be ADD or MULTIPLY");
	}
	if (!value->exists) {
		return troupe_refuse(out, "value with id %s does not exist", command->entity_id);
	}
	result = update->operation == CALCULATOR__OPERATION__ADD ? value->number + update->value
								 : value->number * update->value;
	if (!isfinite(result)) {
		return troupe_refuse(out, "the result is too large");
	}
	TROUPE_EMIT(out, calculator__value_updated,
		.parent_id = parent_id(command, update->parent_id, parent),
		.operation = update->operation, .operand = update->value, .value = result);
	reply_value(out, result);
	return true;
}

static bool calculator_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	return command->index == CREATE ? calculator_decide_create(state, command, out)
					: calculator_decide_update(state, command, out);
}

static bool calculator_evolve(void *state, const struct troupe_event *event)
{
	struct value *value = state;
	if (event->index == VALUE_CREATED) {
		const Calculator__ValueCreated *created = (const void *)event->message;
		if (value->exists || !isfinite(created->value)) {
			return false;
		}
		value->exists = true;
		value->number = created->value;
		return true;
	}
	const Calculator__ValueUpdated *updated = (const void *)event->message;
	if (!value->exists || !isfinite(updated->value)) {
		return false;
	}
	value->number = updated->value;
	value->updates++;
	return true;
}

static bool calculator_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct value *value = state;
	(void)query;
	(void)message;
	if (!value->exists) {
		return troupe_refuse(out, "value does not exist");
	}
	reply_value(out, value->number);
	return true;
}

static void calculator_save(const void *state, struct troupe_out *out)
{
	const struct value *value = state;
	Calculator__State saved = CALCULATOR__STATE__INIT;
	saved.exists = value->exists;
	saved.value = value->number;
	saved.updates = value->updates;
	troupe_reply(out, &saved.base);
}

static bool calculator_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct value *value = state;
	const Calculator__State *saved = (const void *)snapshot;
	value->exists = saved->exists;
	value->number = saved->value;
	value->updates = saved->updates;
	return isfinite(saved->value);
}

static const struct troupe_command_type commands[] = {
	[CREATE] = {"Create", &calculator__create__descriptor, &calculator__result__descriptor},
	[UPDATE] = {"Update", &calculator__update__descriptor, &calculator__result__descriptor},
	{0},
};
static const struct troupe_event_type events[] = {
	[VALUE_CREATED] = {"ValueCreated", 1, &calculator__value_created__descriptor, NULL},
	[VALUE_UPDATED] = {"ValueUpdated", 1, &calculator__value_updated__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Value", &calculator__value__descriptor, &calculator__result__descriptor},
	{0},
};

const struct troupe_aggregate calculator_aggregate = {
	.name = "calculator",
	.state_size = sizeof(struct value),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = calculator_decide,
	.evolve = calculator_evolve,
	.answer = calculator_answer,
	.snapshot = &calculator__state__descriptor,
	.snapshot_version = 1,
	.save = calculator_save,
	.restore = calculator_restore,
};
