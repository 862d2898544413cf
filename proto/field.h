/*
 * field.h - reads or writes one protobuf field. wire.c, event_page.c and validate.c share this
 * code, so that they agree on what a valid field is.
 *
 * The parser is stricter than protobuf requires: it rejects groups, field number 0, tags and
 * lengths of more than five bytes, and varints that do not fit into 64 bits.
 *
 * Memory: a decoded field borrows the input bytes.
 */
#ifndef PROTO_FIELD_H
#define PROTO_FIELD_H

#include "proto/utf8.h"
#include "proto/wire.h"

enum pr_wire {
	PR_WIRE_VARINT = 0,
	PR_WIRE_64 = 1,
	PR_WIRE_BYTES = 2,
	PR_WIRE_32 = 5
};

struct pr_field {
	uint32_t number;
	uint32_t wire;  /* the wire type, a value of enum pr_wire */
	uint64_t value; /* the decoded number, if the wire type is PR_WIRE_VARINT */
	/* For PR_WIRE_BYTES, the content without its length. For other wire types, the raw bytes of
	 * the value. */
	struct rt_bytes bytes;
};

/* Decodes the next field, and advances the cursor past it. Returns 1 for a field, 0 at the end, and
 * -1 if the bytes are malformed. */
static inline int pr_field_next(struct rt_bytes *cursor, struct pr_field *out)
{
	if (cursor->size == 0) {
		return 0;
	}
	const uint8_t *at = cursor->data;
	const uint8_t *end = at + cursor->size;
	uint64_t tag;
	const uint8_t *next = pr_varint_get(at, end, &tag);
	if (next == NULL || next - at > 5 || tag > UINT32_MAX || tag < 8) {
		return -1;
	}
	out->number = (uint32_t)(tag >> 3);
	out->wire = (uint32_t)(tag & 7);
	out->value = 0;
	at = next;
	size_t size;
	uint64_t length;
	switch (out->wire) {
	case PR_WIRE_VARINT:
		next = pr_varint_get(at, end, &out->value);
		if (next == NULL) {
			return -1;
		}
		size = (size_t)(next - at);
		break;
	case PR_WIRE_BYTES:
		next = pr_varint_get(at, end, &length);
		if (next == NULL || next - at > 5 || length > (uint64_t)(end - next)) {
			return -1;
		}
		size = (size_t)length;
		at = next;
		break;
	case PR_WIRE_64:
	case PR_WIRE_32:
		size = out->wire == PR_WIRE_64 ? 8 : 4;
		break;
	default:
		return -1;
	}
	if (size > (size_t)(end - at)) {
		return -1;
	}
	out->bytes = rt_bytes_of(at, size);
	at += size;
	*cursor = rt_bytes_of(at, (size_t)(end - at));
	return 1;
}

/* Iterates over the items of the repeated field `number`, skipping all other fields. *cursor starts
 * as the whole message. Returns 1 for an item, 0 at the end, and -1 if the message is malformed. */
static inline int pr_item_next(struct rt_bytes *cursor, uint32_t number, struct rt_bytes *body)
{
	struct pr_field field;
	int got;
	while ((got = pr_field_next(cursor, &field)) > 0) {
		if (field.number == number) {
			*body = field.bytes;
			return field.wire == PR_WIRE_BYTES ? 1 : -1;
		}
	}
	return got;
}

/* ---- getters for a field's value; each returns false if the field has another type ---- */
static inline bool pr_field_bytes(const struct pr_field *field, struct rt_bytes *out)
{
	*out = field->bytes;
	return field->wire == PR_WIRE_BYTES;
}

static inline bool pr_field_text(const struct pr_field *field, struct rt_bytes *out)
{
	return pr_field_bytes(field, out) && pr_utf8_valid(field->bytes);
}

static inline bool pr_field_u64(const struct pr_field *field, uint64_t *out)
{
	*out = field->value;
	return field->wire == PR_WIRE_VARINT;
}

/* Truncates a larger number to its low 32 bits, as protobuf does. */
static inline bool pr_field_u32(const struct pr_field *field, uint32_t *out)
{
	*out = (uint32_t)field->value;
	return field->wire == PR_WIRE_VARINT;
}

static inline bool pr_field_bool(const struct pr_field *field, bool *out)
{
	*out = field->value != 0;
	return field->wire == PR_WIRE_VARINT;
}

/* ---- encoding, for field numbers up to 15; as in proto3, zero and empty are omitted ---- */
static inline size_t pr_number_size(uint64_t value)
{
	return value == 0 ? 0 : 1 + pr_varint_size(value);
}

static inline size_t pr_bytes_size(struct rt_bytes bytes)
{
	return bytes.size == 0 ? 0 : 1 + pr_varint_size(bytes.size) + bytes.size;
}

static inline uint8_t *pr_number_put(uint8_t *at, unsigned number, uint64_t value)
{
	if (value == 0) {
		return at;
	}
	*at++ = (uint8_t)(number << 3 | PR_WIRE_VARINT);
	return pr_varint_put(at, value);
}

/* Writes the field tag and length that precede an item of `size` bytes, and returns the end. */
static inline uint8_t *pr_item_begin(uint8_t *at, unsigned number, size_t size)
{
	*at++ = (uint8_t)(number << 3 | PR_WIRE_BYTES);
	return pr_varint_put(at, size);
}

/* Writes one item of a repeated field, even if the item is empty, and returns the end. */
static inline uint8_t *pr_item_put(uint8_t *at, unsigned number, struct rt_bytes body)
{
	return rt_bytes_put(pr_item_begin(at, number, body.size), body);
}

static inline uint8_t *pr_bytes_put(uint8_t *at, unsigned number, struct rt_bytes bytes)
{
	return bytes.size == 0 ? at : pr_item_put(at, number, bytes);
}

/* Like pr_bytes_size and pr_bytes_put, for field numbers from 16 to 2,047, whose tags take two
 * bytes. */
static inline size_t pr_wide_bytes_size(struct rt_bytes bytes)
{
	return bytes.size == 0 ? 0 : 2 + pr_varint_size(bytes.size) + bytes.size;
}

static inline size_t pr_wide_number_size(uint64_t value)
{
	return value == 0 ? 0 : 2 + pr_varint_size(value);
}

static inline uint8_t *pr_wide_number_put(uint8_t *at, unsigned number, uint64_t value)
{
	return value == 0 ? at
			  : pr_varint_put(pr_varint_put(at, number << 3 | PR_WIRE_VARINT), value);
}

static inline uint8_t *pr_wide_bytes_put(uint8_t *at, unsigned number, struct rt_bytes bytes)
{
	if (bytes.size == 0) {
		return at;
	}
	at = pr_varint_put(at, number << 3 | PR_WIRE_BYTES);
	return rt_bytes_put(pr_varint_put(at, bytes.size), bytes);
}

#endif
