/*
 * buffer.h - a growable byte buffer, with functions that append protobuf fields to it.
 *
 * Memory: a zeroed struct is an empty buffer; free(data) releases it. The process aborts if memory
 *         runs out.
 *
 * Unlike struct pr_buffer, it has no size limit and no failed state, and its functions are inline,
 * because a worker calls them for every field of every turn.
 */
#ifndef CMD_TROUPE_WORK_BUFFER_H
#define CMD_TROUPE_WORK_BUFFER_H

#include "proto/field.h"
#include "runtime/base/array.h"

#define TR_FIELD_HEAD 11u /* the most bytes that a tag and a varint take */

struct tr_buffer {
	uint8_t *data;
	size_t size, cap;
};

static inline struct rt_bytes tr_buffer_bytes(const struct tr_buffer *buffer)
{
	return rt_bytes_of(buffer->data, buffer->size);
}

/* Makes space for `more` bytes at the end and returns a pointer to them. `size` does not change. */
static inline uint8_t *tr_buffer_reserve(struct tr_buffer *buffer, size_t more)
{
	RT_ARRAY_GROW(buffer->data, buffer->cap, buffer->size + more);
	return buffer->data + buffer->size;
}

static inline void tr_buffer_add(struct tr_buffer *buffer, struct rt_bytes bytes)
{
	if (bytes.size > 0) {
		memcpy(tr_buffer_reserve(buffer, bytes.size), bytes.data, bytes.size);
		buffer->size += bytes.size;
	}
}

static inline void tr_buffer_number(struct tr_buffer *buffer, unsigned number, uint64_t value)
{
	uint8_t *at = tr_buffer_reserve(buffer, TR_FIELD_HEAD);
	buffer->size += (size_t)(pr_number_put(at, number, value) - at);
}

/* Appends a length-delimited field, even if `body` is empty. */
static inline void tr_buffer_item(struct tr_buffer *buffer, unsigned number, struct rt_bytes body)
{
	uint8_t *at = tr_buffer_reserve(buffer, TR_FIELD_HEAD + body.size);
	buffer->size += (size_t)(pr_item_put(at, number, body) - at);
}

/* Starts a nested message whose size is not known yet. Pass the result to tr_buffer_end after
 * appending its fields. */
static inline size_t tr_buffer_begin(struct tr_buffer *buffer, unsigned number)
{
	tr_buffer_item(buffer, number, (struct rt_bytes){0});
	return buffer->size;
}

static inline void tr_buffer_end(struct tr_buffer *buffer, size_t begun)
{
	size_t size = buffer->size - begun;
	size_t more = pr_varint_size(size) - 1; /* One byte was left for the length. */
	if (more > 0) {
		(void)tr_buffer_reserve(buffer, more);
		memmove(buffer->data + begun + more, buffer->data + begun, size);
		buffer->size += more;
	}
	pr_varint_put(buffer->data + begun - 1, size);
}

#endif
