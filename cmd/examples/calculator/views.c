/* views.c - the projection "calculator": one row for each submitted command, with its status. */
#include "cmd/examples/calculator/application.h"
#include "cmd/examples/calculator/calculator.pb-c.h"

static const char *const types[] = {"calculator_commands", NULL};

static const struct troupe_column columns[] = {{"command_id", TROUPE_TEXT, TROUPE_KEY},
	{"status", TROUPE_TEXT, TROUPE_SET}, {"reason", TROUPE_TEXT, TROUPE_SET},
	{"event_id", TROUPE_TEXT, TROUPE_SET}, {"value_id", TROUPE_TEXT, TROUPE_SET}, {0}};
static const struct troupe_table tables[] = {{"commands", columns, NULL}, {0}};

static const struct troupe_parameter by_id[] = {{"id", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_view_query queries[] = {
	{"command",
		"SELECT command_id, status, reason, event_id, value_id FROM commands "
		"WHERE command_id = $1",
		by_id},
	{0},
};

static bool calculator_view_put(struct troupe_tx *tx, const struct troupe_view_event *event,
	const char *command_id, const char *status, const char *reason, const char *event_id)
{
	const struct troupe_value row[] = {troupe_text(command_id), troupe_text(status),
		troupe_text(reason), troupe_text(event_id), troupe_text(event->id)};
	return troupe_tx_put(tx, 0, row);
}

static bool calculator_view_project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const ProtobufCMessage *message = event->message;
	if (message->descriptor == &calculator__command_submitted__descriptor) {
		const Calculator__CommandSubmitted *command = (const void *)message;
		return calculator_view_put(tx, event, command->command_id, "pending", NULL, NULL);
	}
	if (message->descriptor == &calculator__command_accepted__descriptor) {
		const Calculator__CommandAccepted *command = (const void *)message;
		return calculator_view_put(
			tx, event, command->command_id, "accepted", NULL, command->event_id);
	}
	if (message->descriptor == &calculator__command_rejected__descriptor) {
		const Calculator__CommandRejected *command = (const void *)message;
		return calculator_view_put(
			tx, event, command->command_id, "rejected", command->reason, NULL);
	}
	return troupe_tx_fail(tx, "unknown event %s", event->manifest);
}

const struct troupe_projection calculator_projection = {.name = "calculator",
	.version = 1,
	.types = types,
	.tables = tables,
	.queries = queries,
	.project = calculator_view_project};
