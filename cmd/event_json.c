/* event_json.c - formats an event as JSON. */
#include "cmd/event_json.h"

#include <inttypes.h>

#include "proto/metadata.h"
#include "runtime/base/printable.h"

void cmd_command_id_add(struct pr_buffer *line, const void *id, size_t size)
{
	const uint8_t *bytes = id;
	if (rt_is_printable_ascii(rt_bytes_of(id, size))) {
		pr_buffer_json_string(line, rt_bytes_of(id, size));
		return;
	}
	pr_buffer_str(line, "\"");
	for (size_t i = 0; i < size; i++) {
		pr_buffer_printf(line, "%02x", bytes[i]);
	}
	pr_buffer_str(line, "\"");
}

static void event_json_add_tags(struct pr_buffer *line, const struct pr_event *event)
{
	struct rt_bytes cursor = event->tags;
	struct rt_bytes tag;
	const char *before = ",\"tags\":[";
	while (pr_event_next_tag(&cursor, &tag)) {
		pr_buffer_str(line, before);
		pr_buffer_json_string(line, tag);
		before = ",";
	}
	pr_buffer_str(line, event->tags.size > 0 ? "]" : "");
}

/* Appends the metadata member by member, because the stored JSON may contain line breaks. */
static void event_json_add_metadata(struct pr_buffer *line, struct rt_bytes text)
{
	struct pr_metadata metadata;
	if (pr_metadata_parse(text, &metadata, NULL) != RT_OK || metadata.count == 0) {
		return;
	}
	pr_json_raw(line, "metadata", "{");
	for (uint32_t i = 0; i < metadata.count; i++) {
		pr_buffer_printf(line, "%s\"%.*s\":\"%.*s\"", i > 0 ? "," : "",
			RT_BYTES_ARG(metadata.keys[i]), RT_BYTES_ARG(metadata.values[i]));
	}
	pr_buffer_str(line, "}");
}

void cmd_event_add(struct pr_buffer *line, const struct pr_event *event)
{
	pr_buffer_str(line, "{\"type\":");
	pr_buffer_json_string(line, event->type);
	pr_json_bytes(line, "id", event->id);
	pr_buffer_printf(line, ",\"seq\":%" PRIu64 ",\"event\":", event->seq);
	pr_buffer_json_string(line, event->manifest);
	pr_buffer_printf(line, ",\"version\":%u,\"data\":", event->version);
	if (event->payload.size > 0) {
		pr_buffer_add(line, (const char *)event->payload.data, event->payload.size);
	} else {
		pr_buffer_str(line, "{}");
	}
	pr_buffer_printf(line, ",\"timeMs\":%" PRIu64 ",\"commandId\":", event->time_ms);
	cmd_command_id_add(line, event->command_id.data, event->command_id.size);
	event_json_add_tags(line, event);
	if (event->depends_on.size > 0) {
		pr_json_bytes(line, "dependsOn", event->depends_on);
	}
	if (event->by.size > 0) {
		pr_json_bytes(line, "by", event->by);
	}
	if (event->traceparent.size > 0) {
		pr_json_bytes(line, "traceparent", event->traceparent);
	}
	event_json_add_metadata(line, event->metadata);
	if (event->together.size > 0) {
		pr_json_bytes(line, "together", event->together);
		pr_json_uint(line, "togetherEvents", event->together_events);
	}
	pr_buffer_printf(line, ",\"shard\":%u,\"offset\":%" PRIu64, event->shard, event->offset);
	if (event->data_version != 0) {
		pr_json_uint(line, "dataVersion", event->data_version);
	}
}
