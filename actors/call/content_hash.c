/* content_hash.c - hashes a command's payload independently of how it was encoded. */
#include "actors/call/content_hash.h"

#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

/* Returns the sum of the fields' hashes, so that order matters only among fields with the same
 * number. Clears *plain if a field is out of order or has its default value, since packing the
 * message again could then give other bytes. */
static uint64_t sum_of(struct rt_bytes rest, bool *plain)
{
	struct pr_field field = {0};
	uint64_t sum = 0;
	uint32_t last = 0, nth = 0;
	for (const uint8_t *at = rest.data; pr_field_next(&rest, &field) == 1; at = rest.data) {
		*plain = *plain && field.number > last &&
			 (field.wire == PR_WIRE_VARINT
					 ? field.value != 0
					 : field.wire == PR_WIRE_BYTES && field.bytes.size > 0);
		nth = field.number == last ? nth + 1 : 0;
		last = field.number;
		sum += rt_hash_mix(rt_hash(at, (size_t)(rest.data - at)) + nth);
	}
	return sum;
}

/* Returns true if the type has no repeated or message fields, which have several encodings. */
static bool is_flat(const ProtobufCMessageDescriptor *type)
{
	for (unsigned i = 0; i < type->n_fields; i++) {
		if (type->fields[i].label == PROTOBUF_C_LABEL_REPEATED ||
			type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
			return false;
		}
	}
	return true;
}

/* Hashes the message as protobuf-c would serialize it, so that equal messages get equal hashes:
 * known fields are in order, defaults are left out, and unknown fields follow as they arrived.
 * Nearly every client already sends exactly these bytes, which are then hashed directly. */
uint32_t ac_content_of(
	struct rt_arena *arena, const struct pr_call *call, const ProtobufCMessage *message)
{
	bool plain = !call->json && is_flat(message->descriptor);
	uint64_t sum = plain ? sum_of(call->payload, &plain) : 0;
	if (!plain && call->content == 0) {
		size_t size = protobuf_c_message_get_packed_size(message);
		/* Fall back to malloc if the arena is full, as it may be after unpacking many empty
		 * submessages that each have many fields. */
		uint8_t *space = rt_arena_alloc(arena, size);
		uint8_t *packed = space != NULL ? space : RT_MUST(malloc(size + 1));
		size = protobuf_c_message_pack(message, packed);
		sum = sum_of(rt_bytes_of(packed, size), &plain);
		free(space != NULL ? NULL : packed);
	}
	return ac_content_of_hash(call, sum);
}

uint32_t ac_content_of_hash(const struct pr_call *call, uint64_t payload)
{
	if (call->content != 0) {
		return call->content | AC_CONTENT_GIVEN;
	}
	uint64_t sum = payload + rt_hash(call->name.data, call->name.size);
	uint32_t folded = (uint32_t)(sum ^ sum >> 32) & ~AC_CONTENT_GIVEN;
	return folded == 0 ? 2 : folded;
}
