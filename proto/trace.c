/* trace.c - parses and prints W3C traceparent values. */
#include "proto/trace.h"

#include "runtime/base/text.h"

#define FLAGS_KNOWN 3u /* the flags "sampled" and "random id"; others must not be propagated */
#define ID_AT       3u
#define PARENT_AT   36u
#define FLAGS_AT    53u

/* Decodes `size` bytes. Returns -1 if the text is not lower-case hexadecimal, and 0 if all bytes
 * are zero. */
static int trace_unhex(const uint8_t *text, size_t size, uint8_t *out)
{
	int any = 0;
	for (size_t i = 0; i < size; i++) {
		int high = rt_hex_digit(text[2 * i]);
		int low = rt_hex_digit(text[2 * i + 1]);
		if (high < 0 || low < 0) {
			return -1;
		}
		out[i] = (uint8_t)(high << 4 | low);
		any |= out[i];
	}
	return any;
}

bool pr_trace_read(struct rt_bytes text, struct pr_trace *out)
{
	struct pr_trace read = {.given = true, .maker = out->maker};
	uint8_t version = 0;
	*out = (struct pr_trace){.maker = read.maker};
	text = rt_text_trim(text);
	const uint8_t *at = text.data;
	if (text.size < PR_TRACE_CHARS || trace_unhex(at, 1, &version) < 0 || version == 0xff ||
		(text.size > PR_TRACE_CHARS && (version == 0 || at[PR_TRACE_CHARS] != '-')) ||
		at[ID_AT - 1] != '-' || at[PARENT_AT - 1] != '-' || at[FLAGS_AT - 1] != '-' ||
		trace_unhex(at + ID_AT, sizeof(read.id), read.id) <= 0 ||
		trace_unhex(at + PARENT_AT, sizeof(read.parent), read.parent) <= 0 ||
		trace_unhex(at + FLAGS_AT, 1, &read.flags) < 0) {
		return false;
	}
	read.flags &= FLAGS_KNOWN;
	*out = read;
	return true;
}

void pr_trace_write(const struct pr_trace *trace, uint8_t text[PR_TRACE_CHARS])
{
	text[0] = text[1] = '0';
	text[ID_AT - 1] = text[PARENT_AT - 1] = text[FLAGS_AT - 1] = '-';
	rt_put_hex(text + ID_AT, rt_bytes_of(trace->id, sizeof(trace->id)));
	rt_put_hex(text + PARENT_AT, rt_bytes_of(trace->parent, sizeof(trace->parent)));
	rt_put_hex(text + FLAGS_AT, rt_bytes_of(&trace->flags, 1));
}
