/*
 * field.h - one protobuf field off the front of a run of bytes, or onto its end; wire.c,
 * event_page.c and validate.c share it, so that they cannot disagree about what a field is.
 *
 * Stricter than protobuf asks: no groups, no field number 0, tags and lengths of at most five
 * bytes, varints that fit 64 bits.
 *
 * Memory: views borrow the bytes.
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
	uint32_t wire;         /* enum pr_wire */
	uint64_t value;        /* PR_WIRE_VARINT */
	struct rt_bytes bytes; /* PR_WIRE_BYTES: the content; else the raw bytes of the value */
};

/* 1: a field, and the cursor stands behind it; 0: the end; -1: malformed. */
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

/* Walks one repeated field and passes over all others: *cursor starts as the whole message. 1: an
 * item; 0: the end; -1: malformed. */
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

/* ---- the value of a field; false: it is not of that type ---- */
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

/* protobuf keeps the low half of a number that is too large. */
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

/* ---- writing: tags that fit one byte; zero and empty are not sent, as proto3 says ---- */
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

/* The tag and the length in front of an item of `size` bytes. */
static inline uint8_t *pr_item_begin(uint8_t *at, unsigned number, size_t size)
{
	*at++ = (uint8_t)(number << 3 | PR_WIRE_BYTES);
	return pr_varint_put(at, size);
}

/* An item of a repeated field is sent even if it is empty. */
static inline uint8_t *pr_item_put(uint8_t *at, unsigned number, struct rt_bytes body)
{
	at = pr_item_begin(at, number, body.size);
	if (body.size > 0) {
		memcpy(at, body.data, body.size);
	}
	return at + body.size;
}

static inline uint8_t *pr_bytes_put(uint8_t *at, unsigned number, struct rt_bytes bytes)
{
	return bytes.size == 0 ? at : pr_item_put(at, number, bytes);
}

#endif
