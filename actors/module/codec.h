/*
 * codec.h - decodes stored events into protobuf messages, and upcasts them to their newest version.
 *
 * Threads: not thread-safe; each thread that decodes has its own codec.
 * Memory:  decoded messages live in the codec's arena until the caller resets the arena.
 */
#ifndef ACTORS_MODULE_CODEC_H
#define ACTORS_MODULE_CODEC_H

#include "actors/catalog/registry.h"
#include "actors/module/out.h"
#include "persistence/record.h"
#include "runtime/base/arena.h"

struct ac_codec {
	const struct ac_registry *registry;
	struct rt_arena arena;
	ProtobufCAllocator allocator; /* allocates from `arena` */
	struct troupe_out scratch;    /* collects the event that an upcaster emits */
	/* Borrowed id of the entity whose event is decoded next, for crash reports. */
	struct rt_bytes id;
};

void ac_codec_init(struct ac_codec *codec, const struct ac_registry *registry);
void ac_codec_done(struct ac_codec *codec);
/* Decodes a stored event into a message of its newest version. Returns RT_E_VERSION if the event is
 * newer than this program knows, or if no chain of upcasters leads from its version to the current
 * one. */
rt_err ac_codec_read(struct ac_codec *codec, const struct ac_type *type,
	const struct ps_event *stored, struct troupe_event *out, struct rt_errinfo *info);

/* Returns true if a stored payload is JSON. The first byte is enough to tell: in protobuf a '{'
 * would begin a group, which validation rejects. */
static inline bool ac_codec_is_json(struct rt_bytes payload)
{
	return payload.size > 0 && payload.data[0] == '{';
}
/* Appends a stored event to `out` as JSON. An event of an aggregate in the node is upcast to its
 * newest version; an event of a worker's aggregate keeps its stored version. Returns RT_E_NOTFOUND
 * if neither an aggregate in the node nor the catalog knows the event. */
rt_err ac_codec_print(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *out, struct rt_errinfo *info);

#endif
