/* timer_json.c - formats timers, schedules and effects as JSON. */
#include "cmd/timer_json.h"

#include <inttypes.h>
#include <jansson.h>

/* Appends the payload without reformatting it, so that its numbers keep their digits. A payload
 * that the node has truncated or cannot decode is appended as the string "payloadText". */
static void timer_json_add_payload(struct pr_buffer *text, const char *payload)
{
	json_t *whole = json_loads(payload, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
	if (whole == NULL) {
		pr_json_text(text, "payloadText", payload);
		return;
	}
	json_decref(whole);
	pr_json_key(text, "payload");
	for (const char *at = payload; *at != '\0'; at += strspn(at, "\t\r\n")) {
		size_t size = strcspn(at, "\t\r\n");
		pr_buffer_add(text, at, size);
		at += size;
	}
}

static void timer_json_add_texts(
	struct pr_buffer *text, const char *name, char *const *values, size_t count)
{
	pr_json_raw(text, name, "[");
	for (size_t i = 0; i < count; i++) {
		pr_json_item(text, rt_bytes_str(values[i]));
	}
	pr_buffer_str(text, "]");
}

static void timer_json_add_schedule(struct pr_buffer *text, const Troupe__Timers__Item *item)
{
	pr_json_text(text, "rule", item->rule);
	pr_json_text(text, "missed", item->missed);
	pr_json_uint(text, "lastMs", item->last_ms);
	pr_json_raw(text, "nextMs", "[");
	for (size_t i = 0; i < item->n_next_ms; i++) {
		pr_buffer_printf(text, "%s%" PRIu64, i > 0 ? "," : "", item->next_ms[i]);
	}
	pr_buffer_str(text, "]");
	timer_json_add_texts(text, "nextLocal", item->next_local, item->n_next_local);
	timer_json_add_texts(text, "warnings", item->warnings, item->n_warnings);
}

void cmd_timer_json_add(
	struct pr_buffer *text, enum cmd_timer_kind kind, const Troupe__Timers__Item *item)
{
	pr_buffer_str(text, "{");
	pr_json_text(text, kind == CMD_EFFECTS ? "key" : "name", item->name);
	pr_json_text(text, "entity", item->entity);
	pr_json_text(text, "state", item->state);
	pr_json_uint(text, "dueMs", item->due_ms);
	pr_json_text(text, "command", item->command);
	if (kind == CMD_EFFECTS) {
		pr_json_text(text, "method", item->method);
		pr_json_text(text, "url", item->url);
		pr_json_text(text, "destination", item->destination);
		pr_json_uint(text, "askedMs", item->asked_ms);
	} else {
		timer_json_add_payload(text, item->payload);
	}
	if (kind == CMD_SCHEDULES) {
		timer_json_add_schedule(text, item);
	}
	pr_json_uint(text, "tries", item->tries);
	pr_json_text(text, "error", item->error);
	pr_json_text(text, "by", item->by);
	pr_buffer_str(text, "}");
}
