/* event.c - filters the events of a feed page by type and tag, and decodes them for application
 * code. */
#include "actors/consumer/feed/event.h"

#include <string.h>

#include "actors/call/sweep_calls.h"
#include "runtime/base/search.h"

static bool event_has_tag(const struct ac_projection_event *event, const char *tag)
{
	for (size_t i = 0; i < event->tag_count; i++) {
		if (strcmp(event->tags[i], tag) == 0) {
			return true;
		}
	}
	return false;
}

bool ac_projection_types_have(const char *const *types, const char *notice)
{
	return types != NULL && rt_search_list(types, notice);
}

const char *ac_projection_types_at(const char *const *types, size_t index)
{
	for (; types != NULL && *types != NULL; types++) {
		if (!ac_event_is_notice(rt_bytes_str(*types)) && index-- == 0) {
			return *types;
		}
	}
	return NULL;
}

bool ac_projection_event_is(
	const struct ac_projection_event *event, const char *const *types, const char *tag)
{
	const bool wanted = types == NULL ||
			    (types[0] != NULL && ac_projection_types_at(types, 0) == NULL) ||
			    rt_search_list(types, event->type);
	if (ac_event_is_notice(rt_bytes_str(event->manifest))) {
		return wanted && ac_projection_types_have(types, event->manifest);
	}
	return wanted && (tag == NULL || event_has_tag(event, tag));
}

rt_err ac_projection_event_read(struct ac_codec *codec, const struct ac_projection_event *event,
	struct troupe_view_event *out, struct rt_errinfo *info)
{
	const struct ac_type *type = ac_registry_find(codec->registry, rt_bytes_str(event->type));
	const struct ps_event stored = {.manifest = rt_bytes_str(event->manifest),
		.version = event->version,
		.payload = event->payload};
	struct troupe_event read = {0};
	codec->id = rt_bytes_str(event->id);
	rt_err err = ac_event_is_notice(stored.manifest) ? RT_OK
		     : type == NULL ? RT_E_VERSION
				    : ac_codec_read(codec, type, &stored, &read, info);
	*out = (struct troupe_view_event){.type = event->type,
		.id = event->id,
		.seq = event->seq,
		.shard = event->shard,
		.offset = event->offset,
		.index = event->index,
		.time_ms = event->time_ms,
		.manifest = event->manifest,
		.version = event->version,
		.payload = event->payload.data,
		.payload_size = event->payload.size,
		.message = err == RT_OK ? read.message : NULL,
		.command_id = event->command_id.data,
		.command_id_size = event->command_id.size,
		.tags = event->tags,
		.tag_count = event->tag_count,
		.by = event->by != NULL ? event->by : "",
		.metadata = event->metadata != NULL ? event->metadata : "",
		.together = event->together != NULL ? event->together : "",
		.together_events = event->together_events};
	return err;
}
