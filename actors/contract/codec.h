/*
 * codec.h - turns stored events into messages of their newest version.
 *
 * Threads: one at a time; each thread that decodes has a codec of its own.
 * Memory:  messages lie in the codec's arena until the caller resets it.
 */
#ifndef ACTORS_CONTRACT_CODEC_H
#define ACTORS_CONTRACT_CODEC_H

#include "actors/contract/out.h"
#include "actors/contract/registry.h"
#include "persistence/record.h"
#include "runtime/base/arena.h"

struct ac_codec {
	const struct ac_registry *registry;
	struct rt_arena arena;
	ProtobufCAllocator allocator; /* on arena */
	struct troupe_out scratch;    /* what an upcaster emits */
	struct rt_bytes id; /* whose event is read next, for the line of a crash; borrowed */
};

void ac_codec_init(struct ac_codec *codec, const struct ac_registry *registry);
void ac_codec_done(struct ac_codec *codec);
/* The event as a message of its newest version. RT_E_VERSION: it is of a newer version than this
 * program knows, or no upcaster leads from its version to today's. */
RT_NODISCARD rt_err ac_codec_read(struct ac_codec *codec, const struct ac_type *type,
	const struct ps_event *stored, struct troupe_event *out, struct rt_errinfo *info);

/* As protobuf a '{' would begin a group, which pr_validate refuses. */
static inline bool ac_codec_is_json(struct rt_bytes payload)
{
	return payload.size > 0 && payload.data[0] == '{';
}
/* Appends an event as JSON: of an aggregate in the node at its newest version, of workers at the
 * stored one. RT_E_NOTFOUND: neither an aggregate here nor the catalog knows it. */
RT_NODISCARD rt_err ac_codec_print(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *out, struct rt_errinfo *info);

#endif
