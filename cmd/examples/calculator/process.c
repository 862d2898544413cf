/*
 * process.c - the calculator's process manager. It sends each queued command to the "calculator"
 * entity that holds the number, and then records the result in that entity's command queue
 * (commands.h) with a Settle command.
 */
#include <string.h>
#include <troupe/projection.h>
#include <troupe/rules.h>

#include "cmd/examples/calculator/calculator.pb-c.h"
#include "cmd/examples/calculator/commands.h"
#include "runtime/base/bytes.h"

#define EVENT_ID_SIZE 160u /* buffer size for "ENTITY_ID:SEQ" */

enum {
	CARRY_OUT,
	SETTLE
};

static void calculator_process_react(
	const struct troupe_view_event *event, struct troupe_orders *orders)
{
	const Calculator__CommandSubmitted *submitted =
		TROUPE_AS(calculator__command_submitted, event->message);
	if (submitted != NULL && submitted->create != NULL) {
		Calculator__Create create = *submitted->create;
		create.parent_id = submitted->command_id;
		troupe_order(orders, CARRY_OUT, "calculator", event->id, "Create", &create.base);
	} else if (submitted != NULL) {
		Calculator__Update update = *submitted->update;
		update.parent_id = submitted->command_id;
		troupe_order(orders, CARRY_OUT, "calculator", event->id, "Update", &update.base);
	}
}

/* Writes the event id, "ID:SEQ", to `out`. */
static void name_event(const char *id, uint64_t seq, char out[EVENT_ID_SIZE])
{
	size_t size = strnlen(id, EVENT_ID_SIZE - sizeof(":18446744073709551615"));
	memcpy(out, id, size);
	out[size] = ':';
	*rt_put_decimal(out + size + 1, seq) = '\0';
}

static void calculator_process_outcome(const struct troupe_view_event *event,
	const struct troupe_outcome *outcome, struct troupe_orders *orders)
{
	if (outcome->tag != CARRY_OUT) {
		return;
	}
	Calculator__Settle settle = CALCULATOR__SETTLE__INIT;
	char event_id[EVENT_ID_SIZE];
	settle.command_id = TROUPE_AS(calculator__command_submitted, event->message)->command_id;
	if (outcome->refused) {
		settle.reason = (char *)(uintptr_t)outcome->error;
	} else {
		name_event(event->id, outcome->seq, event_id);
		settle.event_id = event_id;
	}
	troupe_order(orders, SETTLE, "calculator_commands", event->id, "Settle", &settle.base);
}

static const char *const types[] = {"calculator_commands", NULL};

const struct troupe_process calculator_process = {.name = "calculator",
	.types = types,
	.react = calculator_process_react,
	.outcome = calculator_process_outcome};
