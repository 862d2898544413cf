/*
 * json_spans.h - walks JSON text without converting it, so that numbers keep their digits.
 *
 * The text must be well-formed and have no whitespace around it (json_value.h). Other text gives
 * meaningless results, but is read only within its bounds.
 *
 * Threads: any thread.
 * Memory:  results point into the text, or into the arena.
 */
#ifndef PROTO_JSON_SPANS_H
#define PROTO_JSON_SPANS_H

#include "proto/json.h"
#include "runtime/base/arena.h"

/* A cursor over the members of an object or the items of an array. Any other value has none. */
struct pr_json_parts {
	struct rt_bytes key; /* with its quotes and escapes; empty for an item */
	struct rt_bytes value;
	struct rt_bytes rest;
	bool has_keys;
};
struct pr_json_parts pr_json_parts_of(struct rt_bytes value);
/* Sets `key` and `value` to the next part. Returns false at the end. */
bool pr_json_parts_next(struct pr_json_parts *parts);

static inline bool pr_json_begins(struct rt_bytes value, char mark)
{
	return value.size > 0 && value.data[0] == (uint8_t)mark;
}

static inline void pr_buffer_append(struct pr_buffer *out, struct rt_bytes bytes)
{
	pr_buffer_add(out, rt_bytes_chars(bytes), bytes.size);
}

/* Returns the content of a string, and any other value as it is written. */
struct rt_bytes pr_json_plain(struct rt_bytes value, struct rt_arena *arena);
/* Returns the member with this name, or the item with this number. It is empty if there is none. */
struct rt_bytes pr_json_child(struct rt_bytes value, struct rt_bytes name, struct rt_arena *arena);
/* Begins a part of the object or array that `out` ends in: appends a comma unless it is the first,
 * and then the quoted key with a colon, if there is one. */
void pr_json_begin_part(struct pr_buffer *out, struct rt_bytes key);
/* Appends the value, with the members at a path such as "lines.note" renamed to the quoted key
 * `name`, or left out if that is empty. A path passes through arrays, and "*" matches any key.
 * If `name` is empty, an index selects one item of an array. */
void pr_json_rename(struct rt_bytes value, struct rt_bytes path, struct rt_bytes name,
	struct pr_buffer *out, struct rt_arena *arena);
/* Moves the buffer's content into the arena, with a NUL after it. The buffer keeps its memory. */
struct rt_bytes pr_buffer_move(struct pr_buffer *buffer, struct rt_arena *arena);

#endif
