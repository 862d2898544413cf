/* trace.c - parses and prints W3C traceparent values. */
#include "proto/trace.h"

#include "runtime/base/text.h"

#define FLAGS_KNOWN 3u /* sampled, and that the id is random; others must not be passed on */
#define ID_AT       3u
#define PARENT_AT   36u
#define FLAGS_AT    53u

/* Upper case is not valid. */
static int trace_digit(uint8_t c)
{
	return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* -1: not hexadecimal; 0: all zero. */
static int trace_unhex(const uint8_t *text, size_t size, uint8_t *out)
{
	int any = 0;
	for (size_t i = 0; i < size; i++) {
		int high = trace_digit(text[2 * i]);
		int low = trace_digit(text[2 * i + 1]);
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

static void trace_hex(uint8_t *at, const uint8_t *bytes, size_t size)
{
	static const uint8_t digits[] = "0123456789abcdef";
	at[-1] = '-';
	for (size_t i = 0; i < size; i++) {
		at[2 * i] = digits[bytes[i] >> 4];
		at[2 * i + 1] = digits[bytes[i] & 15];
	}
}

void pr_trace_write(const struct pr_trace *trace, uint8_t text[PR_TRACE_CHARS])
{
	text[0] = text[1] = '0';
	trace_hex(text + ID_AT, trace->id, sizeof(trace->id));
	trace_hex(text + PARENT_AT, trace->parent, sizeof(trace->parent));
	trace_hex(text + FLAGS_AT, &trace->flags, 1);
}
