/*
 * buffer_fields.h - protobuf fields at the end of a growing buffer, for messages that are put together
 * piece by piece. Field numbers up to 15; as in field.h, zero and empty are not sent.
 */
#ifndef PROTO_BUFFER_FIELDS_H
#define PROTO_BUFFER_FIELDS_H

#include "proto/field.h"
#include "proto/json.h"

static inline void pr_buffer_varint(struct pr_buffer *text, unsigned number, uint64_t value)
{
	uint8_t field[11] = {0};
	pr_buffer_add(
		text, (const char *)field, (size_t)(pr_number_put(field, number, value) - field));
}

/* The tag and the length of an item whose `size` bytes follow. */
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

#define PR_FIXED64_SIZE 9u
static inline void pr_buffer_fixed64(struct pr_buffer *text, unsigned number, uint64_t value)
{
	uint8_t field[PR_FIXED64_SIZE] = {(uint8_t)(number << 3 | PR_WIRE_64)};
	rt_put_le(field + 1, value, 8);
	pr_buffer_add(text, (const char *)field, sizeof(field));
}

#endif
