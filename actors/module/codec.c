/* codec.c - decodes and upcasts stored events, and prints them as JSON. */
#include "actors/module/codec.h"

#include "actors/catalog/catalog.h"
#include "actors/module/crash_blame.h"
#include "proto/validate.h"

#define ARENA_BLOCK (64u * 1024u)
#define ARENA_LIMIT (16u * 1024u * 1024u)

void ac_codec_init(struct ac_codec *codec, const struct ac_registry *registry)
{
	*codec = (struct ac_codec){.registry = registry};
	rt_arena_init(&codec->arena, ARENA_BLOCK, ARENA_LIMIT);
	codec->allocator = (ProtobufCAllocator){.alloc = rt_arena_alloc_for,
		.free = rt_arena_free_for,
		.allocator_data = &codec->arena};
}

void ac_codec_done(struct ac_codec *codec)
{
	rt_arena_done(&codec->arena);
	ac_out_done(&codec->scratch);
}

/* Runs the chain of upcasters from the stored version, and sets *payload to the result. */
static rt_err codec_upcast(struct ac_codec *codec, const struct troupe_event_type *type,
	const struct ps_event *stored, struct rt_bytes *payload, struct rt_errinfo *info)
{
	const struct troupe_upcast *step = ac_event_upcaster(type, stored->version);
	for (; step != NULL && step->from != NULL; step++) {
		RT_TRY(pr_validate_large(step->from, *payload, info));
		ProtobufCMessage *old = protobuf_c_message_unpack(
			step->from, &codec->allocator, payload->size, payload->data);
		if (old == NULL) {
			return rt_errinfo_set(
				info, RT_E_CORRUPT, "the stored payload cannot be decoded");
		}
		struct troupe_out *out = &codec->scratch;
		ac_out_begin(out, NULL);
		const struct troupe_upcast *next = step + 1;
		out->only = next->from != NULL ? next->from : type->message;
		step->step(old, out);
		if (out->defect[0] != '\0' || out->event_count != 1) {
			return rt_errinfo_set(info, RT_E_INVAL, "upcaster from version %u: %s",
				step->from_version,
				out->defect[0] != '\0' ? out->defect
						       : "an upcaster must emit one event");
		}
		struct rt_bytes newer = ac_out_piece(out, &out->events[0]);
		uint8_t *copy = rt_arena_copy(&codec->arena, newer.data, newer.size);
		if (copy == NULL) {
			return rt_errinfo_set(info, RT_E_NOMEM, "the upcast event is too large");
		}
		*payload = rt_bytes_of(copy, newer.size);
	}
	return RT_OK;
}

rt_err ac_codec_read(struct ac_codec *codec, const struct ac_type *type,
	const struct ps_event *stored, struct troupe_event *out, struct rt_errinfo *info)
{
	int index;
	const struct rt_bytes name = stored->manifest;
	struct rt_bytes id = codec->id;
	codec->id = (struct rt_bytes){0};
	RT_TRY(ac_type_reads(type, stored->manifest, stored->version, &index, info));
	const struct troupe_event_type *event = &ac_type_aggregate(type)->events[index];
	struct rt_bytes payload = stored->payload;
	if (ac_codec_is_json(payload)) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"event %.*s is JSON, as workers write it, but an aggregate in C can only "
			"read protobuf",
			RT_BYTES_ARG(name));
	}
	if (stored->version != event->version) {
		/* The caller may have set a crash context of its own. */
		const char *outer = rt_crash_context.what;
		if (outer == NULL) {
			RT_TRY(ac_blame_upcast(ac_type_aggregate(type), id, stored, info));
		}
		rt_err err = codec_upcast(codec, event, stored, &payload, info);
		rt_crash_context.what = outer;
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "event %.*s", RT_BYTES_ARG(name));
		}
	}
	if (pr_validate_large(event->message, payload, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_CORRUPT, "event %.*s", RT_BYTES_ARG(name));
	}
	out->message = protobuf_c_message_unpack(
		event->message, &codec->allocator, payload.size, payload.data);
	if (out->message == NULL) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "event %.*s cannot be decoded", RT_BYTES_ARG(name));
	}
	out->index = (uint32_t)index;
	return RT_OK;
}

rt_err ac_codec_print(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *out, struct rt_errinfo *info)
{
	const struct rt_bytes id = codec->id;
	codec->id = (struct rt_bytes){0};
	if (ac_codec_is_json(stored->payload)) {
		pr_buffer_add(out, (const char *)stored->payload.data, stored->payload.size);
		return RT_OK;
	}
	const struct ac_type *type = ac_registry_known(codec->registry, type_name);
	if (type == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "aggregate type is not loaded here");
	}
	if (ac_type_declaration(type) == NULL) {
		struct troupe_event event = {0};
		codec->id = id;
		RT_TRY(ac_codec_read(codec, type, stored, &event, info));
		pr_json_print_message(event.message, out);
		return RT_OK;
	}
	const ProtobufCMessageDescriptor *message =
		ac_catalog_message(codec->registry, type_name, stored->manifest, stored->version);
	if (message == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"no worker has declared version %u of event %.*s", stored->version,
			RT_BYTES_ARG(stored->manifest));
	}
	return pr_json_print(message, stored->payload, out, info);
}
