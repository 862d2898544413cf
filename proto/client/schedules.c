/* schedules.c - adds, changes and lists schedules, as JSON calls of proto/timers.proto. */
#include <troupe/client.h>

#include "proto/json.h"

/* Appends a JSON member, unless the value is NULL. The node reports missing required fields. */
static void schedule_field(struct pr_buffer *ask, const char *name, const char *value)
{
	if (value != NULL) {
		pr_json_text(ask, name, value);
	}
}

/* Closes the JSON object in `ask`, makes the call with it as the payload, and frees `ask`. */
static int schedule_call(struct troupe_client *client, struct troupe_call call,
	struct pr_buffer *ask, const char *const *metadata, struct troupe_answer *out)
{
	pr_buffer_str(ask, "}");
	call.type = "$timers";
	call.id = "all";
	call.json = true;
	call.expected = -1;
	call.payload = ask->data;
	/* A buffer that has overflowed makes the client reject the call as too large. */
	call.payload_size = ask->failed ? SIZE_MAX : ask->size;
	int code = troupe_client_call_with(
		client, &call, &(struct troupe_context){.metadata = metadata}, out);
	pr_buffer_clear(ask);
	return code;
}

int troupe_client_schedule_add(struct troupe_client *client, const struct troupe_schedule *schedule,
	struct troupe_answer *out)
{
	struct pr_buffer ask = {0};
	pr_buffer_str(&ask, "{");
	schedule_field(&ask, "name", schedule->name);
	schedule_field(&ask, "rule", schedule->rule);
	schedule_field(&ask, "entity", schedule->entity);
	schedule_field(&ask, "command", schedule->command);
	schedule_field(&ask, "payload", schedule->json);
	schedule_field(&ask, "missed", schedule->skip_missed ? "skip" : NULL);
	return schedule_call(
		client, (struct troupe_call){.name = "Add"}, &ask, schedule->metadata, out);
}

int troupe_client_schedule_change(struct troupe_client *client, enum troupe_schedule_action action,
	const char *name, struct troupe_answer *out)
{
	static const char *const commands[] = {[TROUPE_SCHEDULE_PAUSE] = "Pause",
		[TROUPE_SCHEDULE_RESUME] = "Resume",
		[TROUPE_SCHEDULE_RUN] = "Run",
		[TROUPE_SCHEDULE_REMOVE] = "Remove"};
	const struct troupe_call call = {
		.name = (unsigned)action <= TROUPE_SCHEDULE_REMOVE ? commands[action] : ""};
	struct pr_buffer ask = {0};
	pr_buffer_str(&ask, "{");
	schedule_field(&ask, "name", name);
	return schedule_call(client, call, &ask, NULL, out);
}

int troupe_client_schedule_list(
	struct troupe_client *client, const char *after, struct troupe_answer *out)
{
	struct pr_buffer ask = {0};
	pr_buffer_str(&ask, "{");
	schedule_field(&ask, "after", after);
	return schedule_call(client,
		(struct troupe_call){.kind = TROUPE_QUERY, .name = "Schedules"}, &ask, NULL, out);
}
