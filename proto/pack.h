/*
 * pack.h - serializes a protobuf message into newly allocated memory.
 *
 * Memory: the process aborts if memory runs out, so use it only for messages of bounded size.
 */
#ifndef PROTO_PACK_H
#define PROTO_PACK_H

#include <protobuf-c/protobuf-c.h>

#include "runtime/base/assert.h"
#include "runtime/base/bytes.h"

/* Returns the serialized message, which the caller frees with rt_bytes_free. The data is never
 * NULL, even for an empty message. */
static inline struct rt_bytes pr_pack(const ProtobufCMessage *message)
{
	uint8_t *data = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
	return rt_bytes_of(data, protobuf_c_message_pack(message, data));
}

/* Returns a deep copy of the message, from `allocator`, or from malloc if that is NULL. The caller
 * frees it with protobuf_c_message_free_unpacked. */
static inline void *pr_copy(const ProtobufCMessage *message, ProtobufCAllocator *allocator)
{
	struct rt_bytes packed = pr_pack(message);
	void *copy =
		protobuf_c_message_unpack(message->descriptor, allocator, packed.size, packed.data);
	rt_bytes_free(packed);
	return RT_MUST(copy);
}

#endif
