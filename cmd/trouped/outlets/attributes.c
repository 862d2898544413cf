/* attributes.c - derives the headers of a Kafka record, or a CloudEvent's attributes, from an
 * event. It runs for every event, so it formats numbers without printf. */
#include "cmd/trouped/outlets/attributes.h"

#include <stdio.h>
#include <string.h>

#include "actors/call/copy_command.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"

static void attributes_put(struct td_attributes *out, struct rt_bytes text)
{
	RT_ASSERT(text.size <= sizeof(out->text) - out->used);
	memcpy(out->text + out->used, text.data, text.size);
	out->used += text.size;
}

static void attributes_put_number(struct td_attributes *out, uint64_t number)
{
	char digits[20];
	attributes_put(out, rt_bytes_of(digits, (size_t)(rt_put_decimal(digits, number) - digits)));
}

/* Returns the text that has been appended to out->text since the offset `from`. */
static struct rt_bytes attributes_since(const struct td_attributes *out, size_t from)
{
	return rt_bytes_of(out->text + from, out->used - from);
}

static struct rt_bytes attributes_number(struct td_attributes *out, uint64_t number)
{
	const size_t from = out->used;
	attributes_put_number(out, number);
	return attributes_since(out, from);
}

static struct rt_bytes attributes_join(
	struct td_attributes *out, struct rt_bytes type, const char *between, struct rt_bytes rest)
{
	const size_t from = out->used;
	attributes_put(
		out, rt_bytes_of(type.data, type.size < PR_TYPE_MAX ? type.size : PR_TYPE_MAX));
	attributes_put(out, rt_bytes_str(between));
	attributes_put(out, rt_bytes_of(rest.data, rest.size < PR_ID_MAX ? rest.size : PR_ID_MAX));
	return attributes_since(out, from);
}

/* Adds an attribute, unless its value is empty. */
static void attributes_add(struct td_attributes *out, const char *name, struct rt_bytes value)
{
	if (value.size > 0) {
		out->at[out->count].name = name;
		out->at[out->count++].value = value;
	}
}

/* Returns SHARD:OFFSET:INDEX, which stays unique even if a deleted entity's id is reused. */
static struct rt_bytes attributes_event_id(struct td_attributes *out, const struct pr_event *event)
{
	const size_t from = out->used;
	attributes_put_number(out, event->shard);
	attributes_put(out, rt_bytes_str(":"));
	attributes_put_number(out, event->offset);
	attributes_put(out, rt_bytes_str(":"));
	attributes_put_number(out, event->index);
	return attributes_since(out, from);
}

static void attributes_add_cloud(
	const struct pr_event *event, const char *source, struct td_attributes *out)
{
	char time[RT_INSTANT_CHARS];
	const size_t from = out->used;
	rt_instant_print(event->time_ms, time);
	attributes_put(out, rt_bytes_str(time));
	attributes_add(out, "ce_time", attributes_since(out, from));
	attributes_add(out, "ce_specversion", rt_bytes_str("1.0"));
	attributes_add(out, "ce_id", attributes_event_id(out, event));
	attributes_add(out, "ce_source", rt_bytes_str(source));
	attributes_add(out, "ce_type", attributes_join(out, event->type, ".", event->manifest));
	attributes_add(out, "ce_subject", out->entity);
}

void td_attributes_source(const char *cluster, char out[TD_CLOUD_SOURCE_TEXT])
{
	snprintf(out, TD_CLOUD_SOURCE_TEXT, "/troupe/%s", cluster);
}

void td_attributes_of(const struct pr_event *event, const char *source, struct td_attributes *out)
{
	/* An attribute that CloudEvents and Troupe's own headers share has the same name in both,
	 * but only CloudEvents have the prefix "ce_". */
	const size_t skip = source[0] != '\0' ? 0 : strlen(TD_CLOUD_PREFIX);
	out->count = 0;
	out->used = 0;
	out->entity = attributes_join(out, event->type, "/", event->id);
	if (source[0] != '\0') {
		attributes_add_cloud(event, source, out);
	} else {
		attributes_add(out, "event", event->manifest);
		attributes_add(out, "time", attributes_number(out, event->time_ms));
	}
	attributes_add(out, &"ce_version"[skip], attributes_number(out, event->version));
	attributes_add(out, &"ce_seq"[skip], attributes_number(out, event->seq));
	attributes_add(out, &"ce_metadata"[skip], event->metadata);
	attributes_add(out, &"ce_traceparent"[skip], event->traceparent);
	attributes_add(out, &"ce_together"[skip], event->together);
	attributes_add(out, &"ce_imported"[skip],
		rt_bytes_str(ac_copy_is_any_by(event->by) ? "true" : ""));
}
