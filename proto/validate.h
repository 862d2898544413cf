/*
 * validate.h - validates untrusted protobuf bytes before protobuf-c unpacks them, because
 * protobuf-c has no limits of its own.
 *
 * The scan follows the message's descriptor. It checks the nesting depth, the number of fields,
 * that each length fits into its parent, the wire types, and that strings are UTF-8 without NUL.
 * Unknown fields are allowed. Bytes that pass can be unpacked with bounded stack and memory.
 *
 * Threads:  any thread may call these functions.
 * Blocking: never. Validation allocates no memory.
 */
#ifndef PROTO_VALIDATE_H
#define PROTO_VALIDATE_H

#include <protobuf-c/protobuf-c.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_DEPTH_MAX  32u
/* Maximum fields in a message, including nested ones. That is enough for a page of 3,000 events. */
#define PR_FIELDS_MAX 32768u
#define PR_FRAME_MAX  (1024u * 1024u) /* maximum size of one nng message */

/* Validates a serialized message. Returns RT_E_PROTO if it is malformed, and RT_E_TOOLARGE if it is
 * nested too deeply or has too many fields. `info`, which may be NULL, gets the field path and the
 * byte position of the error. */
rt_err pr_validate(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes,
	struct rt_errinfo *info);

/* Validates and unpacks a message. Returns NULL if validation fails or memory runs out. If
 * allocator is NULL, the caller frees the result with protobuf_c_message_free_unpacked, which also
 * accepts NULL. */
void *pr_validate_unpack(const ProtobufCMessageDescriptor *descriptor,
	ProtobufCAllocator *allocator, struct rt_bytes bytes);

/* Like pr_validate and pr_validate_unpack, without the limit on the number of fields. Use them for
 * the events, replies and snapshots that an aggregate has serialized: these were in memory before,
 * and whatever was accepted must stay readable. */
rt_err pr_validate_large(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes,
	struct rt_errinfo *info);
void *pr_validate_unpack_large(const ProtobufCMessageDescriptor *descriptor,
	ProtobufCAllocator *allocator, struct rt_bytes bytes);

/* Returns the wire type (enum pr_wire of field.h) of a field of this protobuf type. */
uint32_t pr_wire_type_of(ProtobufCType type);

#endif
