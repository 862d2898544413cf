/*
 * validate.h - looks at bytes before protobuf-c does, which has no limits of its own.
 *
 * A scan driven by the descriptor: depth, number of fields, lengths inside their parent, wire
 * types, UTF-8 of strings (without NUL). Unknown fields pass. What passes can be unpacked in
 * bounded stack and memory.
 *
 * Threads:  any.
 * Blocking: never. The check allocates nothing.
 */
#ifndef PROTO_VALIDATE_H
#define PROTO_VALIDATE_H

#include <protobuf-c/protobuf-c.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_DEPTH_MAX  32u
#define PR_FIELDS_MAX 32768u          /* in all, nested ones included: a page of 3,000 events */
#define PR_FRAME_MAX  (1024u * 1024u) /* one nng message */

/* RT_E_PROTO malformed, RT_E_TOOLARGE depth or field count; the detail (may be NULL) names the
 * field path and the byte position. */
RT_NODISCARD rt_err pr_validate(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes,
	struct rt_errinfo *info);

/* The message in bytes that pass the check; NULL: they do not, or there is no memory. Without an
 * allocator the caller frees it with protobuf_c_message_free_unpacked, which takes NULL too. */
void *pr_validate_unpack(const ProtobufCMessageDescriptor *descriptor,
	ProtobufCAllocator *allocator, struct rt_bytes bytes);

/* The same without the limit on fields, for what an aggregate has packed: events, replies and
 * snapshots were messages in memory once, and what was accepted has to be readable. */
RT_NODISCARD rt_err pr_validate_large(const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes bytes, struct rt_errinfo *info);
void *pr_validate_unpack_large(const ProtobufCMessageDescriptor *descriptor,
	ProtobufCAllocator *allocator, struct rt_bytes bytes);

/* How a field of that type is sent: enum pr_wire of field.h. */
uint32_t pr_wire_type_of(ProtobufCType type);

#endif
