/*
 * routes.c - the HTTP handlers of the calculator example, and their route table. Writes are
 * asynchronous: a handler queues the command and responds with 202.
 */
#include <string.h>
#include <troupe/projection.h>

#include "cmd/examples/calculator/application.h"
#include "cmd/examples/calculator/calculator.pb-c.h"
#include "cmd/examples/calculator/http.pb-c.h"

#define UUID_SIZE 37u

/* Copies a UUID in lower case, so that a value has only one id. Returns false for other text. */
static bool read_uuid(const char *text, char out[UUID_SIZE])
{
	static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
	if (strlen(text) != UUID_SIZE - 1) {
		return false;
	}
	for (unsigned i = 0; i < UUID_SIZE; i++) {
		char letter = text[i];
		letter = (char)(letter >= 'A' && letter <= 'F' ? letter + ('a' - 'A') : letter);
		bool digit = (letter >= '0' && letter <= '9') || (letter >= 'a' && letter <= 'f');
		if (form[i] == 'x' ? !digit : letter != form[i]) {
			return false;
		}
		out[i] = letter;
	}
	return true;
}

/* Derives a new value's id by changing the last digit of the request's UUID. The UUID itself is
 * already used as the command's id. */
static void make_value_id(const char *uuid, char out[UUID_SIZE])
{
	memcpy(out, uuid, UUID_SIZE);
	out[UUID_SIZE - 2] = uuid[UUID_SIZE - 2] == '0' ? '1' : '0';
}

/* ---- commands: accepted here, and executed later ---- */

static void calculator_http_submit(const struct troupe_http_request *request,
	struct troupe_http *http, const char *value_id, Calculator__Submit *command)
{
	command->command_id = (char *)(uintptr_t)request->uuid;
	troupe_http_command(http, "calculator_commands", value_id, "Submit", &command->base);
}

/* Responds with 202, or with 503 if the entity that queues the commands ("calculator_commands")
 * refused the Submit. value_id is NULL if the client already knows that id. */
static void respond_submitted(
	const struct troupe_http_request *request, struct troupe_http *http, char *value_id)
{
	if (request->answer.refused) {
		troupe_http_header(http, "Retry-After", "1");
		troupe_http_fail(http, 503, "%s", request->answer.error);
		return;
	}
	Calculator__Http__Submitted submitted = CALCULATOR__HTTP__SUBMITTED__INIT;
	submitted.value_id = value_id;
	submitted.command_id = (char *)(uintptr_t)request->uuid;
	troupe_http_respond(http, 202, &submitted.base);
}

static void calculator_http_create(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	char value_id[UUID_SIZE];
	make_value_id(request->uuid, value_id);
	if (request->step > 0) {
		respond_submitted(request, http, value_id);
		return;
	}
	Calculator__Submit command = CALCULATOR__SUBMIT__INIT;
	Calculator__Create create = CALCULATOR__CREATE__INIT;
	create.value = ((const Calculator__Http__NewValue *)(const void *)request->body)->value;
	command.create = &create;
	calculator_http_submit(request, http, value_id, &command);
}

static void calculator_http_update(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	const Calculator__Http__Change *change = (const void *)request->body;
	char value_id[UUID_SIZE];
	if (request->step > 0) {
		respond_submitted(request, http, NULL);
	} else if (!read_uuid(request->path[0], value_id)) {
		troupe_http_invalid(http, "value_id", "expected a UUID");
	} else if (change->operation != CALCULATOR__OPERATION__ADD &&
		   change->operation != CALCULATOR__OPERATION__MULTIPLY) {
		troupe_http_invalid(http, "operation", "expected ADD or MULTIPLY");
	} else {
		Calculator__Submit command = CALCULATOR__SUBMIT__INIT;
		Calculator__Update update = CALCULATOR__UPDATE__INIT;
		update.operation = change->operation;
		update.value = change->value;
		command.update = &update;
		calculator_http_submit(request, http, value_id, &command);
	}
}

static void show_command(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step > 0) {
		troupe_http_respond_row(http, &request->answer, "no such command");
	} else {
		troupe_http_forward(http, "calculator", "command");
	}
}

/* ---- values --------------------------------------------------------------------------------- */

/* Queries the entity rather than a view, so that a client whose command was accepted sees its
 * effect (read-your-writes). */
static void show_value(const struct troupe_http_request *request, struct troupe_http *http)
{
	char value_id[UUID_SIZE];
	const char *id = read_uuid(request->path[0], value_id) ? value_id : request->path[0];
	if (request->step == 0) {
		Calculator__Value query = CALCULATOR__VALUE__INIT;
		troupe_http_query(http, "calculator", id, "Value", &query.base);
	} else if (!request->answer.found || request->answer.refused) {
		troupe_http_fail(http, 404, "value with id %s does not exist", id);
	} else {
		Calculator__Http__Value value = CALCULATOR__HTTP__VALUE__INIT;
		value.value_id = (char *)(uintptr_t)id;
		value.value =
			((const Calculator__Result *)(const void *)request->answer.message)->value;
		troupe_http_respond(http, 200, &value.base);
	}
}

/* ---- the stream ----------------------------------------------------------------------------- */

static void show_event(struct troupe_http *http, const struct troupe_view_event *event)
{
	const ProtobufCMessage *message = event->message;
	Calculator__Http__Command shown = CALCULATOR__HTTP__COMMAND__INIT;
	shown.value_id = (char *)(uintptr_t)event->id;
	if (message->descriptor == &calculator__command_submitted__descriptor) {
		const Calculator__CommandSubmitted *command = (const void *)message;
		shown.command_id = command->command_id;
		shown.status = (char *)(uintptr_t)"pending";
	} else if (message->descriptor == &calculator__command_accepted__descriptor) {
		const Calculator__CommandAccepted *command = (const void *)message;
		shown.command_id = command->command_id;
		shown.status = (char *)(uintptr_t)"accepted";
		shown.event_id = command->event_id;
	} else {
		const Calculator__CommandRejected *command = (const void *)message;
		shown.command_id = command->command_id;
		shown.status = (char *)(uintptr_t)"rejected";
		shown.reason = command->reason;
	}
	troupe_http_event(http, NULL, &shown.base);
}

static void calculator_http_stream(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	const char *wanted = troupe_http_parameter(http, "value_id");
	char value_id[UUID_SIZE];
	(void)request;
	if (wanted != NULL && !read_uuid(wanted, value_id)) {
		troupe_http_invalid(http, "value_id", "expected a UUID");
		return;
	}
	const struct troupe_http_feed feed = {.type = "calculator_commands",
		.id = wanted == NULL ? NULL : value_id,
		.show = show_event};
	troupe_http_stream(http, &feed);
}

static const struct troupe_http_field stream_parameters[] = {
	{"value_id", "commands for this value only"}, {0}};

const struct troupe_route calculator_routes[] = {
	{"POST", "/values", "Accepts the command to create a value.",
		&calculator__http__new_value__descriptor, &calculator__http__submitted__descriptor,
		NULL, calculator_http_create},
	{"PUT", "/values/{id}", "Accepts a command for a value; they are carried out in order.",
		&calculator__http__change__descriptor, &calculator__http__submitted__descriptor,
		NULL, calculator_http_update},
	{"GET", "/values/{id}", "Returns the current value.", NULL,
		&calculator__http__value__descriptor, NULL, show_value},
	{"GET", "/commands/{id}", "Returns a command's status.", NULL,
		&calculator__http__command__descriptor, NULL, show_command},
	{"GET", "/commands/stream", "Streams commands' status changes as server-sent events.", NULL,
		NULL, stream_parameters, calculator_http_stream},
	{0},
};
