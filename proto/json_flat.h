/*
 * json_flat.h - a fast path for the JSON of most commands: an object of plain strings, integers,
 * booleans and nulls.
 *
 * jansson reads one byte at a time through a callback, which took a tenth of the shard thread's
 * time for a command over HTTP. This parser reports no errors. It declines any text that it cannot
 * handle with certainty, and the caller then uses jansson.
 *
 * Threads: any thread.
 */
#ifndef PROTO_JSON_FLAT_H
#define PROTO_JSON_FLAT_H

#include <jansson.h>

#include "runtime/base/bytes.h"

/* Returns the object that jansson would return for this text. Returns NULL if this fast parser
 * cannot handle the text; the caller then uses jansson. */
json_t *pr_json_flat_load(struct rt_bytes text);

/* Returns true if all eight bytes are ASCII, and none is a control character, quote or backslash. A
 * subtraction sets the high bit of a byte that is below its operand. */
static inline bool pr_json_word_is_plain(const uint8_t *at)
{
	const uint64_t ones = UINT64_MAX / 255;
	uint64_t word;
	memcpy(&word, at, sizeof(word));
	return ((word | (word - ones * ' ') | ((word ^ ones * '"') - ones) |
			((word ^ ones * '\\') - ones)) &
		       ones * 0x80) == 0;
}

#endif
