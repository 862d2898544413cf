/*
 * buffer_fields.h - appends protobuf fields to a struct pr_buffer, for messages that are built
 * piece by piece. Field numbers go up to 15. As in field.h, zero and empty values are omitted.
 */
#ifndef PROTO_BUFFER_FIELDS_H
#define PROTO_BUFFER_FIELDS_H

#include "proto/field.h"
#include "proto/json.h"
#include "proto/pack.h"

static inline void pr_buffer_varint(struct pr_buffer *text, unsigned number, uint64_t value)
{
	uint8_t field[11] = {0};
	pr_buffer_add(
		text, (const char *)field, (size_t)(pr_number_put(field, number, value) - field));
}

/* Appends the field tag and length of an item. The caller then appends its `size` bytes. */
static inline void pr_buffer_item(struct pr_buffer *text, unsigned number, size_t size)
{
	uint8_t head[11];
	pr_buffer_add(text, (const char *)head, (size_t)(pr_item_begin(head, number, size) - head));
}

static inline void pr_buffer_bytes(struct pr_buffer *text, unsigned number, struct rt_bytes bytes)
{
	if (bytes.size > 0) {
		pr_buffer_item(text, number, bytes.size);
		pr_buffer_add(text, (const char *)bytes.data, bytes.size);
	}
}

/* Appends a message as one item of the field, even if the message is empty. */
static inline void pr_buffer_message(
	struct pr_buffer *text, unsigned number, const ProtobufCMessage *message)
{
	struct rt_bytes packed = pr_pack(message);
	pr_buffer_item(text, number, packed.size);
	pr_buffer_add(text, (const char *)packed.data, packed.size);
	rt_bytes_free(packed);
}

#define PR_FIXED64_SIZE 9u
static inline void pr_buffer_fixed64(struct pr_buffer *text, unsigned number, uint64_t value)
{
	uint8_t field[PR_FIXED64_SIZE] = {(uint8_t)(number << 3 | PR_WIRE_64)};
	rt_put_le(field + 1, value, 8);
	pr_buffer_add(text, (const char *)field, sizeof(field));
}

#endif
